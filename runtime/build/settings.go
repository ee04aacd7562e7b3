package build

import (
	"path/filepath"
	"strconv"
)

// Settings configure the builder process, which reads them as one line of JSON from
// its standard input. It exits when that input is closed.
type Settings struct {
	DataDir string `json:"dataDir"` // the cache's records
	RunDir  string `json:"runDir"`  // sockets, bundles
	Version string `json:"version"`
	Daemon  int    `json:"daemon"` // its process ID

	Runtime      string `json:"runtime"` // OCI runtime for RUN
	CgroupParent string `json:"cgroupParent"`
	CacheLimit   int64  `json:"room"`    // bytes that the cache may use
	Parallelism  int    `json:"atOnce"`  // steps that run at once
	Content      string `json:"content"` // directory of the blobs, for reading
	HostGateway  string `json:"hostGateway,omitempty"`

	Mirrors            map[string][]string `json:"mirrors,omitempty"`
	InsecureRegistries []string            `json:"insecureRegistries,omitempty"`
	CertsDirs          []string            `json:"certsDirs,omitempty"`
}

// API is the socket on which the program serves HTTP.
func (s Settings) API() string { return filepath.Join(s.RunDir, "build.sock") }

// Images is the socket of the image store, which runtime/image/lend serves.
func (s Settings) Images() string { return filepath.Join(s.RunDir, "images.sock") }

// Networks is the socket on which the daemon makes networks for RUN.
func (s Settings) Networks() string { return filepath.Join(s.RunDir, "networks.sock") }

// Processes is where the builder mounts the daemon's /proc.
func (s Settings) Processes() string { return filepath.Join(s.RunDir, "proc") }

// DaemonPath returns a path into the daemon's mount namespace. Mounts made after the
// builder started, such as network namespaces, are visible only there.
func (s Settings) DaemonPath(path string) string {
	return filepath.Join(s.Processes(), strconv.Itoa(s.Daemon), "root", path)
}

// Sandbox is a network for one RUN.
type Sandbox struct {
	NetNS       string   `json:"netNS"`
	Nameservers []string `json:"nameservers,omitempty"`
}
