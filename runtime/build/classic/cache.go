package classic

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/buildkit/client"
	"github.com/moby/moby/api/types/build"
)

// cache answers with the records of the build cache, for GET /system/df.
func (b *builder) cache(w http.ResponseWriter, r *http.Request) {
	c, err := b.connect(r.Context())
	if err != nil {
		writeError(w, err)
		return
	}
	defer c.Close() //nolint:errcheck // what it answered is here
	usage, err := c.DiskUsage(r.Context())
	if err != nil {
		writeError(w, err)
		return
	}
	out := make([]build.CacheRecord, 0, len(usage))
	for _, u := range usage {
		out = append(out, build.CacheRecord{ID: u.ID, Parents: u.Parents, Type: string(u.RecordType), Description: u.Description,
			InUse: u.InUse, Shared: u.Shared, Size: u.Size, CreatedAt: u.CreatedAt, LastUsedAt: u.LastUsedAt, UsageCount: u.UsageCount})
	}
	answer(w, out)
}

// prune removes what is not used from the build cache.
func (b *builder) prune(w http.ResponseWriter, r *http.Request) {
	opt, err := readPrune(r.URL.Query())
	if err != nil {
		writeError(w, err)
		return
	}
	c, err := b.connect(r.Context())
	if err != nil {
		writeError(w, err)
		return
	}
	defer c.Close() //nolint:errcheck // as above
	report := build.CachePruneReport{CachesDeleted: []string{}}
	gone := make(chan client.UsageInfo)
	counted := make(chan struct{})
	go func() {
		defer close(counted)
		for u := range gone {
			report.CachesDeleted = append(report.CachesDeleted, u.ID)
			report.SpaceReclaimed += uint64(max(0, u.Size))
		}
	}()
	err = c.Prune(r.Context(), gone, opt)
	close(gone)
	<-counted
	if err != nil {
		writeError(w, err)
		return
	}
	answer(w, report)
}

func answer(w http.ResponseWriter, out any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(out) // a client that went away
}

// pruning is what a prune may remove.
type pruning client.PruneInfo

// SetPruneOption passes it to BuildKit's client.
func (p *pruning) SetPruneOption(to *client.PruneInfo) { *to = client.PruneInfo(*p) }

// Filters that a record must equal, and those that it has or has not.
var (
	cacheTexts = []string{"parent", "type", "description"}
	cacheMarks = []string{"inuse", "shared", "private"}
)

// readPrune reads the query of POST /build/prune.
func readPrune(q url.Values) (*pruning, error) {
	p := &pruning{All: isSet(q, "all")}
	for key, into := range map[string]*int64{"keep-storage": &p.ReservedSpace, "max-used-space": &p.MaxUsedSpace, "min-free-space": &p.MinFreeSpace} {
		if err := bytesOf(q, key, into); err != nil {
			return nil, err
		}
	}
	if err := bytesOf(q, "reserved-space", &p.ReservedSpace); err != nil { // the new name of keep-storage
		return nil, err
	}
	filters, err := readFilters(q.Get("filters"))
	if err != nil {
		return nil, err
	}
	var all []string
	for _, key := range slices.Sorted(maps.Keys(filters)) {
		values := filters[key]
		if len(values) > 1 {
			return nil, badRequest("filter %s: want one value, not %d", key, len(values))
		}
		value := strings.Join(values, "")
		switch {
		case key == "until" || key == "unused-for":
			if p.KeepDuration, err = age(value, time.Now()); err != nil {
				return nil, badRequest("filter %s=%s: %w", key, value, err)
			}
		case key == "id":
			all = append(all, key+"~="+strconv.Quote(value))
		case slices.Contains(cacheTexts, key):
			all = append(all, key+"=="+strconv.Quote(value))
		case slices.Contains(cacheMarks, key):
			if on, err := strconv.ParseBool(cmp.Or(value, "true")); err != nil || !on {
				return nil, badRequest("filter %s=%s: want %s=true", key, value, key)
			}
			all = append(all, key)
		default:
			return nil, badRequest("invalid filter %q: there are until, id, %s, %s", key, strings.Join(cacheTexts, ", "), strings.Join(cacheMarks, ", "))
		}
	}
	if len(all) > 0 {
		p.Filter = []string{strings.Join(all, ",")} // all of them must hold
	}
	return p, nil
}

// age reads how long ago something must have been used: "24h", or a time.
func age(value string, now time.Time) (time.Duration, error) {
	if d, err := time.ParseDuration(value); err == nil {
		return d, nil
	}
	if seconds, err := strconv.ParseInt(value, 10, 64); err == nil {
		return now.Sub(time.Unix(seconds, 0)), nil
	}
	at, err := time.Parse(time.RFC3339, value)
	if err != nil {
		return 0, errors.New("want a duration, as 24h, or a time")
	}
	return now.Sub(at), nil
}

func bytesOf(q url.Values, key string, into *int64) error {
	v := q.Get(key)
	if v == "" {
		return nil
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < 0 {
		return badRequest("%s is in bytes and expects an integer, got %s", key, v)
	}
	if n > 0 {
		*into = n
	}
	return nil
}

// readFilters reads both forms that clients send: {"id":{"x":true}} and {"id":["x"]}.
func readFilters(text string) (map[string][]string, error) {
	out := map[string][]string{}
	if text == "" {
		return out, nil
	}
	if json.Unmarshal([]byte(text), &out) == nil {
		return out, nil
	}
	var sets map[string]map[string]bool
	if err := json.Unmarshal([]byte(text), &sets); err != nil {
		return nil, badRequest("read filters: %w", err)
	}
	out = map[string][]string{}
	for key, set := range sets {
		out[key] = nil
		for v, on := range set {
			if on {
				out[key] = append(out[key], v)
			}
		}
	}
	return out, nil
}
