package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/containerd/v2/core/diff/apply"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/containerd/v2/plugins/diff/walking"
	"github.com/containerd/platforms"
	"github.com/moby/buildkit/cache/metadata"
	"github.com/moby/buildkit/cache/remotecache"
	"github.com/moby/buildkit/cache/remotecache/azblob"
	"github.com/moby/buildkit/cache/remotecache/gha"
	inlineremotecache "github.com/moby/buildkit/cache/remotecache/inline"
	localremotecache "github.com/moby/buildkit/cache/remotecache/local"
	registryremotecache "github.com/moby/buildkit/cache/remotecache/registry"
	s3remotecache "github.com/moby/buildkit/cache/remotecache/s3"
	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/control"
	"github.com/moby/buildkit/executor/oci"
	"github.com/moby/buildkit/executor/resources"
	"github.com/moby/buildkit/executor/runcexecutor"
	"github.com/moby/buildkit/frontend"
	"github.com/moby/buildkit/frontend/gateway"
	"github.com/moby/buildkit/frontend/gateway/forwarder"
	"github.com/moby/buildkit/session"
	containerdsnapshot "github.com/moby/buildkit/snapshot/containerd"
	"github.com/moby/buildkit/solver"
	"github.com/moby/buildkit/solver/bboltcachestorage"
	"github.com/moby/buildkit/util/db/boltutil"
	"github.com/moby/buildkit/util/entitlements"
	"github.com/moby/buildkit/util/leaseutil"
	"github.com/moby/buildkit/version"
	bkworker "github.com/moby/buildkit/worker"
	"github.com/moby/buildkit/worker/base"
	"github.com/moby/buildkit/worker/label"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	bolt "go.etcd.io/bbolt"
	"golang.org/x/sync/semaphore"

	"github.com/dhow-project/dhow/runtime/build"
	dockerfile "github.com/dhow-project/dhow/runtime/build/frontend"
	"github.com/dhow-project/dhow/runtime/build/hostgateway"
	"github.com/dhow-project/dhow/runtime/image"
	"github.com/dhow-project/dhow/runtime/image/lend"
)

// newWorker wires BuildKit's worker to the daemon's stores.
func newWorker(ctx context.Context, s build.Settings, st *stores, hosts docker.RegistryHosts) (*worker, error) {
	monitor, err := resources.NewMonitor()
	if err != nil {
		return nil, err
	}
	nets := networks(s)
	exec, err := runcexecutor.New(runcexecutor.Opt{
		Root: filepath.Join(s.RunDir, "run"), CommandCandidates: []string{s.Runtime},
		ProcessMode: oci.ProcessSandbox, DefaultCgroupParent: s.CgroupParent, ResourceMonitor: monitor,
	}, nets)
	if err != nil {
		return nil, err
	}
	md, err := metadata.NewStore(filepath.Join(s.DataDir, recordsFile))
	if err != nil {
		return nil, err
	}
	if err := removeOrphans(ctx, md, st.leases); err != nil {
		return nil, errors.Join(err, md.Close())
	}
	id, err := base.ID(s.DataDir)
	if err != nil {
		return nil, err
	}
	hostname, err := os.Hostname()
	if err != nil {
		hostname = "unknown"
	}
	content := containerdsnapshot.NewContentStore(st.content, namespace)
	w, err := base.NewWorker(ctx, base.WorkerOpt{
		ID: id, Root: s.DataDir, MetadataStore: md,
		Labels: map[string]string{
			label.Executor: "oci", label.Snapshotter: lend.Snapshotter, label.Hostname: hostname,
			label.Network: "dhow", label.OCIProcessMode: oci.ProcessSandbox.String(),
			hostgateway.Label: s.HostGateway,
		},
		Platforms:        []ocispec.Platform{platforms.Normalize(platforms.DefaultSpec())},
		GCPolicy:         gcPolicy(s.CacheLimit),
		BuildkitVersion:  client.BuildkitVersion{Package: version.Package, Version: version.Version, Revision: version.Revision},
		NetworkProviders: nets,
		Executor:         exec,
		Snapshotter:      containerdsnapshot.NewSnapshotter(lend.Snapshotter, st.layers, namespace, nil),
		ContentStore:     content,
		Applier:          apply.NewFileSystemApplier(content),
		Differ:           walking.NewWalkingDiff(content),
		ImageStore:       st.images,
		RegistryHosts:    hosts,
		LeaseManager:     leaseutil.WithNamespace(st.leases, namespace),
		GarbageCollect:   st.collect,
		ParallelismSem:   semaphore.NewWeighted(int64(max(1, s.Parallelism))),
		MountPoolRoot:    filepath.Join(s.RunDir, "mounts"),
		ResourceMonitor:  monitor,
	})
	if err != nil {
		return nil, errors.Join(err, md.Close())
	}
	if err := removeLeftovers(ctx, md, w.CacheMgr); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return &worker{w, st}, nil
}

// gcPolicy keeps the cache within limit. It evicts records that are cheap to rebuild
// first, then the least recently used.
func gcPolicy(limit int64) []client.PruneInfo {
	return []client.PruneInfo{
		{Filter: []string{"type==source.local,type==exec.cachemount,type==source.git.checkout"}, KeepDuration: 48 * time.Hour, MaxUsedSpace: limit / 2},
		{MaxUsedSpace: limit},
		{All: true, MaxUsedSpace: limit},
	}
}

// service is BuildKit, ready for clients.
type service struct {
	*control.Controller
	sessions *session.Manager
	worker   *worker
}

// Close waits for pending lease deletions to reach the daemon.
func (c *service) Close() error {
	defer c.worker.stores.leases.ending.Wait()
	return c.Controller.Close()
}

func newService(ctx context.Context, s build.Settings) (*service, error) {
	st, err := openStores(s.Images())
	if err != nil {
		return nil, err
	}
	fresh, err := resetIfCorrupt(s.DataDir)
	if err != nil {
		return nil, fmt.Errorf("begin the cache anew: %w", err)
	}
	if fresh {
		if err := deleteLeases(ctx, st.leases); err != nil {
			return nil, fmt.Errorf("begin the cache anew: %w", err)
		}
	}
	hosts := image.RegistryHosts(image.Config{Mirrors: s.Mirrors, InsecureRegistries: s.InsecureRegistries, CertsDirs: s.CertsDirs})
	w, err := newWorker(ctx, s, st, hosts)
	if err != nil {
		return nil, err
	}
	var workers bkworker.Controller
	if err := workers.Add(w); err != nil {
		return nil, err
	}
	records, err := bboltcachestorage.NewStore(filepath.Join(s.DataDir, linksFile))
	if err != nil {
		return nil, err
	}
	history, err := boltutil.SafeOpen(filepath.Join(s.DataDir, historyFile), 0o600, &bolt.Options{FreelistType: bolt.FreelistMapType, NoFreelistSync: true})
	if err != nil {
		return nil, err
	}
	sessions, err := session.NewManager()
	if err != nil {
		return nil, err
	}
	gw, err := gateway.NewGatewayFrontend(workers.Infos(), nil)
	if err != nil {
		return nil, err
	}
	c, err := control.NewController(control.Opt{
		SessionManager: sessions, WorkerController: &workers,
		Frontends: map[string]frontend.Frontend{
			"dockerfile.v0": forwarder.NewGatewayForwarder(workers.Infos(), dockerfile.Build),
			"gateway.v0":    gw,
		},
		CacheManager: solver.NewCacheManager(ctx, "local", records, bkworker.NewCacheResultStorage(&workers)),
		ResolveCacheExporterFuncs: map[string]remotecache.ResolveCacheExporterFunc{
			"registry": registryremotecache.ResolveCacheExporterFunc(sessions, hosts),
			"local":    localremotecache.ResolveCacheExporterFunc(sessions),
			"inline":   inlineremotecache.ResolveCacheExporterFunc(),
			"gha":      gha.ResolveCacheExporterFunc(nil, nil),
			"s3":       s3remotecache.ResolveCacheExporterFunc(),
			"azblob":   azblob.ResolveCacheExporterFunc(),
		},
		ResolveCacheImporterFuncs: map[string]remotecache.ResolveCacheImporterFunc{
			"registry": registryremotecache.ResolveCacheImporterFunc(sessions, w.ContentStore(), hosts),
			"local":    localremotecache.ResolveCacheImporterFunc(sessions),
			"gha":      gha.ResolveCacheImporterFunc(nil, nil),
			"s3":       s3remotecache.ResolveCacheImporterFunc(),
			"azblob":   azblob.ResolveCacheImporterFunc(),
		},
		Entitlements:   []string{string(entitlements.EntitlementNetworkHost), string(entitlements.EntitlementSecurityInsecure)},
		HistoryDB:      history,
		CacheStore:     records,
		LeaseManager:   w.LeaseManager(),
		ContentStore:   w.ContentStore(),
		GarbageCollect: w.GarbageCollect,
		GracefulStop:   ctx.Done(),
	})
	if err != nil {
		return nil, err
	}
	return &service{c, sessions, w}, nil
}
