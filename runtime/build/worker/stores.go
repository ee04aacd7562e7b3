package worker

import (
	"context"
	"fmt"
	"sync"

	contentapi "github.com/containerd/containerd/api/services/content/v1"
	imagesapi "github.com/containerd/containerd/api/services/images/v1"
	leasesapi "github.com/containerd/containerd/api/services/leases/v1"
	snapshotsapi "github.com/containerd/containerd/api/services/snapshots/v1"
	containerd "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	contentproxy "github.com/containerd/containerd/v2/core/content/proxy"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	leasesproxy "github.com/containerd/containerd/v2/core/leases/proxy"
	"github.com/containerd/containerd/v2/core/snapshots"
	snapshotsproxy "github.com/containerd/containerd/v2/core/snapshots/proxy"
	"github.com/containerd/containerd/v2/pkg/gc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/dhow-project/dhow/runtime/image/lend"
)

// namespace of the image store.
const namespace = "dhow"

// stores holds gRPC proxies for the daemon's stores.
type stores struct {
	conn    *grpc.ClientConn
	content content.Store
	layers  snapshots.Snapshotter
	leases  layerLeases
	images  images.Store
}

func openStores(socket string) (*stores, error) {
	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(lend.MaxMessage), grpc.MaxCallSendMsgSize(lend.MaxMessage)))
	if err != nil {
		return nil, fmt.Errorf("image store: %w", err)
	}
	return &stores{
		conn:    conn,
		content: contentproxy.NewContentStore(contentapi.NewContentClient(conn)),
		layers:  layers{snapshotsproxy.NewSnapshotter(snapshotsapi.NewSnapshotsClient(conn), lend.Snapshotter)},
		leases:  layerLeases{leasesproxy.NewLeaseManager(leasesapi.NewLeasesClient(conn)), new(sync.WaitGroup)},
		images:  containerd.NewImageStoreFromClient(imagesapi.NewImagesClient(conn)),
	}, nil
}

// collect lets the daemon's collector free what nothing holds any more.
func (s *stores) collect(ctx context.Context) (gc.Stats, error) {
	l, err := s.leases.Create(ctx, leases.WithRandomID())
	if err != nil {
		return nil, err
	}
	return nil, s.leases.Delete(ctx, l, leases.SynchronousDelete)
}
