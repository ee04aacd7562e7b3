package dispatch

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"sort"
	"strings"

	"github.com/dhow-project/dhow/stack"
)

// recordType relates a sorted list, as the package's callers see it, to
// records. The key of a record is the prefix followed by the element's name.
type recordType[T any] struct {
	prefix string
	name   func(*T) string
}

var (
	nodeRecords      = recordType[Node]{"node/", func(n *Node) string { return n.ID }}
	networkRecords   = recordType[stack.Network]{"network/", func(n *stack.Network) string { return n.Name }}
	endpointRecords  = recordType[stack.Endpoint]{stack.EndpointKey(""), func(e *stack.Endpoint) string { return e.ID }}
	serviceRecords   = recordType[stack.ServiceAddress]{stack.ServiceKey(""), func(s *stack.ServiceAddress) string { return s.Service }}
	publishedRecords = recordType[stack.Published]{stack.PublishedKey(""), func(p *stack.Published) string { return p.Service }}
)

// settingsKey names the record that holds a View without its nodes and networks.
const settingsKey = "cluster"

// splitView returns the records of the cluster table, without checksums.
func splitView(v View) table {
	t := make(table, len(v.Nodes)+len(v.Networks)+1)
	nodeRecords.split(t, v.Nodes)
	networkRecords.split(t, v.Networks)
	v.Nodes, v.Networks = nil, nil
	t[settingsKey] = record{value: v}
	return t
}

// patchView returns old with the changed keys read from t.
func patchView(old View, t table, changed []string) View {
	v, _ := t[settingsKey].value.(View)
	v.Nodes, v.Networks = old.Nodes, old.Networks
	nodeRecords.patch(&v.Nodes, t, changed)
	networkRecords.patch(&v.Networks, t, changed)
	return v
}

// splitDirectory returns the records of a directory, without checksums.
func splitDirectory(d *stack.Directory) table {
	t := table{}
	if d != nil {
		endpointRecords.split(t, d.Endpoints)
		serviceRecords.split(t, d.Services)
		publishedRecords.split(t, d.Published)
	}
	return t
}

// patchDirectory returns old with the changed keys read from t. It returns old
// itself if the content is the same, because readers compare pointers.
func patchDirectory(old *stack.Directory, t table, changed []string) *stack.Directory {
	if old == nil {
		old = &stack.Directory{}
	}
	d := *old
	endpoints := endpointRecords.patch(&d.Endpoints, t, changed)
	services := serviceRecords.patch(&d.Services, t, changed)
	published := publishedRecords.patch(&d.Published, t, changed)
	if endpoints || services || published {
		return &d
	}
	return old
}

// decodeValue decodes a record of the cluster table or of a directory. A type
// from a newer leader decodes to nil; its record still counts in the digest.
func decodeValue(key string, data []byte) (any, error) {
	if key == settingsKey {
		return unmarshal[View](data)
	}
	switch key[:strings.IndexByte(key, '/')+1] {
	case nodeRecords.prefix:
		return nodeRecords.decode(key, data)
	case networkRecords.prefix:
		return networkRecords.decode(key, data)
	case endpointRecords.prefix:
		return endpointRecords.decode(key, data)
	case serviceRecords.prefix:
		return serviceRecords.decode(key, data)
	case publishedRecords.prefix:
		return publishedRecords.decode(key, data)
	}
	return nil, nil
}

func unmarshal[T any](data []byte) (v T, err error) {
	if string(data) == "null" {
		return v, fmt.Errorf("null instead of a %T", v)
	}
	err = json.Unmarshal(data, &v)
	return v, err
}

func (rt recordType[T]) decode(key string, data []byte) (T, error) {
	v, err := unmarshal[T](data)
	if name := rt.name(&v); err == nil && (name == "" || rt.prefix+name != key) {
		err = fmt.Errorf("its value is named %q", name)
	}
	return v, err
}

func (rt recordType[T]) split(into table, list []T) {
	for i := range list {
		into[rt.prefix+rt.name(&list[i])] = record{value: list[i]}
	}
}

// patch brings a list up to date with the changed keys of t, which are sorted,
// and reports whether it differs. It copies the list, which readers may hold.
func (rt recordType[T]) patch(list *[]T, t table, changed []string) bool {
	return rt.patchFunc(list, changed, func(key string) (T, bool) {
		v, ok := t[key].value.(T)
		return v, ok
	})
}

// patchFunc is like patch, but gets the new values from lookup.
func (rt recordType[T]) patchFunc(list *[]T, changed []string, lookup func(key string) (T, bool)) bool {
	var out []T
	rest := *list
	for _, key := range changed {
		name, ok := strings.CutPrefix(key, rt.prefix)
		if !ok {
			continue
		}
		i, had := rt.find(rest, name)
		v, has := lookup(key)
		if had == has && (!has || reflect.DeepEqual(rest[i], v)) {
			continue
		}
		if out == nil {
			out = make([]T, 0, len(rest)+len(changed))
		}
		out, rest = append(out, rest[:i]...), rest[i:]
		if had {
			rest = rest[1:]
		}
		if has {
			out = append(out, v)
		}
	}
	if out == nil {
		return false
	}
	*list = slices.Clip(append(out, rest...))
	if len(*list) == 0 {
		*list = nil
	}
	return true
}

func (rt recordType[T]) find(list []T, name string) (int, bool) {
	return sort.Find(len(list), func(i int) int { return strings.Compare(name, rt.name(&list[i])) })
}
