package daemon

import (
	"context"
	"path/filepath"
	goruntime "runtime"

	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/overlaynet"
	"github.com/dhow-project/dhow/overlaynet/ipam"
	"github.com/dhow-project/dhow/runtime/build"
	"github.com/dhow-project/dhow/stack"
)

// maxBuildCache caps the build cache, which may otherwise use a tenth of the disk.
const maxBuildCache = 10 << 30

func (n *node) openBuilder(context.Context) error {
	n.builder = build.New(build.Config{
		Program: func() (string, error) { return Program("dhow-build") },
		Lend:    n.images.Lend, Lent: n.images.Lent, Networks: buildNetworks{n.network}, Gateway: n.buildGateway, Log: n.cfg.Log.With("part", "build"),
		Settings: build.Settings{
			DataDir: filepath.Join(n.cfg.DataDir, "build"), RunDir: filepath.Join(n.cfg.RunDir, "build"), Version: n.cfg.Version,
			Runtime: n.runtimePath(), CgroupParent: "/" + overlaynet.Mark(n.cfg.RunDir) + "-build",
			CacheLimit: buildCacheLimit(n.cfg.DataDir), Parallelism: goruntime.NumCPU(), Content: filepath.Join(n.cfg.DataDir, "images", "content"),
			Mirrors: n.cfg.Mirrors, InsecureRegistries: n.cfg.InsecureRegistries, CertsDirs: n.cfg.CertsDirs,
		},
	})
	n.closers = append(n.closers, n.builder.Close)
	n.builder.Resume()
	return nil
}

// buildGateway is the address of the default network's bridge.
func (n *node) buildGateway() string {
	def, ok := source{n.cluster}.Network(cluster.DefaultNetwork)
	if !ok {
		return ""
	}
	pool, err := ipam.NewNetwork(def.Name, def.Subnets)
	if err != nil || len(pool.Gateways()) == 0 {
		return ""
	}
	return pool.Gateways()[0].Addr().String()
}

// runtimePath returns the path of the default OCI runtime.
func (n *node) runtimePath() string {
	name := n.cfg.DefaultRuntime
	if name == "" {
		name = "runc"
	}
	if path := n.cfg.Runtimes[name]; path != "" {
		return path
	}
	return name
}

func buildCacheLimit(dir string) int64 {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return maxBuildCache
	}
	return min(maxBuildCache, int64(fs.Blocks)*fs.Bsize/10) //nolint:gosec // no disk has so many blocks
}

// buildNetworks attaches each RUN step to the default network, which gives it DNS
// and outbound access.
type buildNetworks struct{ network *overlaynet.Manager }

func (b buildNetworks) Open(ctx context.Context, id string) (build.Sandbox, error) {
	c, err := b.network.Connect(ctx, overlaynet.Sandbox{ID: id, Name: id, Attachments: []stack.Attachment{{Network: cluster.DefaultNetwork}}})
	if err != nil {
		return build.Sandbox{}, err
	}
	return build.Sandbox{NetNS: c.NetNS, Nameservers: c.Nameservers}, nil
}

func (b buildNetworks) Close(ctx context.Context, id string) error {
	return b.network.Disconnect(ctx, id)
}
