package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/dhow-project/dhow/internal/marker"
	"github.com/dhow-project/dhow/overlaynet/ipam"
	"github.com/dhow-project/dhow/stack"
)

// Defaults of Config.
const (
	DefaultDataDir = "/var/lib/dhow"
	DefaultRunDir  = "/run/dhow"
)

// Config configures a daemon.
type Config struct {
	DataDir string // survives a reboot: state, containers, images, volumes
	RunDir  string // sockets, bundles, namespaces: may be lost at a reboot
	Socket  string // "": RunDir/dhow.sock

	Markers marker.Dir // remembers that DataDir was in use; required

	Shim           string            // path of dhow-shim; "": beside this program, then PATH
	Runtimes       map[string]string // OCI runtimes by name: path
	DefaultRuntime string            // "": runc
	CgroupParent   string

	Mirrors            map[string][]string // registry host -> base URLs asked first
	InsecureRegistries []string
	CertsDirs          []string // directories with a HOST/ca.crt per registry; nil: the defaults
	AddressPools       []string // "10.100.0.0/16,24": base and size of each subnet
	DNSForward         []string // "corp.example=10.0.0.53,10.0.0.54": resolvers that know a domain's names

	Labels     map[string]string // engine labels, for placement
	Generic    map[string]int64  // generic resources by kind, such as gpu or license
	GossipPort int               // 0: the default

	Version string
	Log     *slog.Logger
	Ready   func() // called once the socket accepts requests; may be nil
}

func (c Config) withDefaults() (Config, error) {
	set := func(p *string, v string) {
		if *p == "" {
			*p = v
		}
	}
	set(&c.DataDir, DefaultDataDir)
	set(&c.RunDir, DefaultRunDir)
	for _, p := range []*string{&c.DataDir, &c.RunDir} {
		abs, err := filepath.Abs(*p)
		if err != nil {
			return c, err
		}
		*p = abs
	}
	set(&c.Socket, filepath.Join(c.RunDir, "dhow.sock"))
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Shim == "" {
		path, err := Program("dhow-shim")
		if err != nil {
			return c, fmt.Errorf("%w, or name it with --shim", err)
		}
		c.Shim = path
	}
	if os.Geteuid() != 0 {
		return c, errors.New("the daemon needs root: it makes containers, networks and mounts")
	}
	return c, nil
}

// Program finds one of dhow's programs: next to this one, or else in PATH.
func Program(name string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	if beside := filepath.Join(filepath.Dir(self), name); executable(beside) {
		return beside, nil
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("%s is neither beside %s nor in PATH: install dhow's programs together", name, self)
	}
	return path, nil
}

func executable(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.Mode().IsRegular() && st.Mode()&0o111 != 0
}

// forward parses DNSForward. Repeating a domain adds resolvers to it.
func (c Config) forward() (map[string][]string, error) {
	out := map[string][]string{}
	for _, text := range c.DNSForward {
		domain, list, ok := strings.Cut(text, "=")
		if !ok {
			return nil, fmt.Errorf("forward names: %s: use DOMAIN=ADDRESS such as corp.example=10.0.0.53", text)
		}
		domain = strings.ToLower(strings.TrimSuffix(domain, "."))
		servers := strings.Split(list, ",")
		if err := stack.CheckForward(domain, servers); err != nil {
			return nil, fmt.Errorf("forward names: %s: %w", text, err)
		}
		out[domain] = append(out[domain], servers...)
	}
	return out, nil
}

// pools parses AddressPools, or returns the default pools if it is empty.
func (c Config) pools() ([]ipam.Pool, error) {
	if len(c.AddressPools) == 0 {
		return ipam.DefaultPools(), nil
	}
	var out []ipam.Pool
	for _, s := range c.AddressPools {
		p, err := ipam.ParsePool(s)
		if err != nil {
			return nil, err
		}
		out = append(out, p)
	}
	return out, nil
}
