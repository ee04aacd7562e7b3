package logins

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/docker/cli/cli/config"
	"github.com/docker/cli/cli/config/configfile"

	"github.com/dhow-project/dhow/stack"
)

// hubKey is docker.io in config.json, for historical reasons.
const hubKey = "https://index.docker.io/v1/"

// Path is where docker has its config.json: $DOCKER_CONFIG or ~/.docker. It is
// "" for an account without a home, which has no logins.
func Path() string {
	dir := os.Getenv("DOCKER_CONFIG")
	if dir == "" {
		home := homeDir()
		if home == "" {
			return ""
		}
		dir = filepath.Join(home, ".docker")
	}
	return filepath.Join(dir, "config.json")
}

// homeDir is $HOME, or the account's where a service has none in its environment.
func homeDir() string {
	if home, err := os.UserHomeDir(); err == nil {
		return home
	}
	u, err := user.Current()
	if err != nil {
		return ""
	}
	return u.HomeDir
}

// Get returns the login for a registry's host; ok is false when there is none,
// also when path is "" or not there.
func Get(path, host string) (a stack.RegistryAuth, ok bool, err error) {
	cf, err := load(path)
	if cf == nil || err != nil {
		return a, false, err
	}
	return get(cf, path, host)
}

func load(path string) (*configfile.ConfigFile, error) {
	if path == "" {
		return nil, nil
	}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	data = bytes.TrimPrefix(data, []byte("\xef\xbb\xbf")) // editors of Windows write it
	cf, err := config.LoadFromReader(bytes.NewReader(data))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, fault(data, err))
	}
	return cf, nil
}

// fault says where a config.json is damaged.
func fault(data []byte, err error) error {
	var syntax *json.SyntaxError
	if errors.As(err, &syntax) {
		return fmt.Errorf("line %d: %w", 1+bytes.Count(data[:min(int(syntax.Offset), len(data))], []byte("\n")), err)
	}
	var file struct {
		Auths map[string]struct{ Auth string }
	}
	if json.Unmarshal(data, &file) != nil {
		return err
	}
	for _, host := range slices.Sorted(maps.Keys(file.Auths)) {
		plain, bad := base64.StdEncoding.DecodeString(file.Auths[host].Auth)
		if bad != nil || len(plain) > 0 && !bytes.Contains(plain, []byte(":")) {
			return fmt.Errorf("auth of %s is not USER:PASSWORD in base64: log in again with `dhow login %s`", host, host)
		}
	}
	return err
}

// keyOf is a registry's host in config.json.
func keyOf(host string) string {
	if stack.RegistryHost(host) == stack.DefaultRegistry {
		return hubKey
	}
	return host
}

func get(cf *configfile.ConfigFile, path, host string) (a stack.RegistryAuth, ok bool, err error) {
	key := keyOf(host)
	auth, err := cf.GetAuthConfig(key)
	if missing := (*exec.Error)(nil); errors.As(err, &missing) || err != nil && strings.Contains(err.Error(), exec.ErrNotFound.Error()) {
		return a, false, fmt.Errorf("%s: credentials of %s: it names a program that is not installed, docker-credential-%s (credsStore or credHelpers)", path, host, helperOf(cf, key))
	}
	if err != nil {
		return a, false, fmt.Errorf("%s: credentials of %s: %w", path, host, err)
	}
	a = stack.RegistryAuth{Username: auth.Username, Password: auth.Password, IdentityToken: auth.IdentityToken, RegistryToken: auth.RegistryToken}
	return a, a.Username != "" || a.IdentityToken != "" || a.RegistryToken != "", nil
}

// helperOf is the last part of the name of the program that keeps a login.
func helperOf(cf *configfile.ConfigFile, key string) string {
	if h := cf.CredentialHelpers[key]; h != "" {
		return h
	}
	return cf.CredentialsStore
}

// For returns the logins for the registries of images, by host; helpers are
// asked side by side. The error is of those that could not be read.
func For(path string, images []string) (map[string]stack.RegistryAuth, error) {
	cf, err := load(path)
	if cf == nil || err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	var errs []error
	out, seen := map[string]stack.RegistryAuth{}, map[string]bool{"": true}
	for _, image := range images {
		host := stack.RegistryOf(image)
		if seen[host] {
			continue
		}
		seen[host] = true
		wg.Go(func() {
			a, ok, err := get(cf, path, host)
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, err)
			if ok {
				out[host] = a
			}
		})
	}
	wg.Wait()
	return out, errors.Join(errs...)
}
