package client

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	bk "github.com/moby/buildkit/client"
	"github.com/tonistiigi/go-csvvalue"
)

// caches reads entries such as "type=registry,ref=NAME"; a mere name is an image.
func caches(entries []string) ([]bk.CacheOptionsEntry, error) {
	var out []bk.CacheOptionsEntry
	for _, text := range entries {
		if !strings.Contains(text, "=") {
			out = append(out, bk.CacheOptionsEntry{Type: "registry", Attrs: map[string]string{"ref": text}})
			continue
		}
		fields, err := csvvalue.Fields(text, nil)
		if err != nil {
			return nil, fmt.Errorf("cache %s: %w", text, err)
		}
		e := bk.CacheOptionsEntry{Attrs: map[string]string{}}
		for _, f := range fields {
			key, value, found := strings.Cut(f, "=")
			switch {
			case !found:
				return nil, fmt.Errorf("cache %s: %q is not KEY=VALUE", text, f)
			case strings.EqualFold(key, "type"):
				e.Type = value
			default:
				e.Attrs[strings.ToLower(key)] = value
			}
		}
		if e.Type == "" {
			return nil, fmt.Errorf("cache %s: say what it is: type=registry, local, inline, gha, s3 or azblob", text)
		}
		fromEnvironment(e)
		out = append(out, e)
	}
	return out, nil
}

// existingCaches leaves out local caches that are not there yet, as at a first build,
// and names their directories.
func existingCaches(from []bk.CacheOptionsEntry) (there []bk.CacheOptionsEntry, missing []string) {
	for _, e := range from {
		if dir := e.Attrs["src"]; e.Type == "local" && dir != "" {
			if _, err := os.Stat(filepath.Join(dir, "index.json")); err != nil {
				missing = append(missing, dir)
				continue
			}
		}
		there = append(there, e)
	}
	return there, missing
}

// cacheEnv says where the programs of each service keep their login.
var cacheEnv = map[string]map[string]string{
	"gha": {"token": "ACTIONS_RUNTIME_TOKEN", "url": "ACTIONS_CACHE_URL", "url_v2": "ACTIONS_RESULTS_URL"},
	"s3":  {"access_key_id": "AWS_ACCESS_KEY_ID", "secret_access_key": "AWS_SECRET_ACCESS_KEY", "session_token": "AWS_SESSION_TOKEN"},
}

func fromEnvironment(e bk.CacheOptionsEntry) {
	for key, name := range cacheEnv[e.Type] {
		if value := os.Getenv(name); value != "" && e.Attrs[key] == "" {
			e.Attrs[key] = value
		}
	}
}
