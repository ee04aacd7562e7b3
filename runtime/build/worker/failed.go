package worker

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	control "github.com/moby/buildkit/api/services/control"
	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/util/bklog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dhow-project/dhow/runtime/build"
)

// releaseTime is how long BuildKit holds a failed step after reporting it.
const releaseTime = time.Second

// afterFailure frees a failed build's disk space, because a full disk may be the
// cause. BuildKit would hold it for up to a minute.
func afterFailure(s build.Settings, w *worker) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		resp, err := next(ctx, req)
		if err == nil || info.FullMethod != control.Control_Solve_FullMethodName {
			return resp, err
		}
		full := strings.Contains(err.Error(), syscall.ENOSPC.Error()) // most come from the daemon, as text
		time.AfterFunc(releaseTime, func() {
			ctx := context.WithoutCancel(ctx)
			var err error
			if full {
				err = pruneContexts(ctx, w)
			} else {
				_, err = w.stores.collect(ctx)
			}
			if err != nil {
				bklog.G(ctx).WithError(err).Warn("free the room of a build that failed")
			}
		})
		if full {
			err = diskFullError{err, filepath.Dir(s.DataDir)}
		}
		return resp, err
	}
}

// buildCache is the part of a worker that pruneContexts uses.
type buildCache interface {
	DiskUsage(context.Context, client.DiskUsageInfo) ([]*client.UsageInfo, error)
	Prune(context.Context, chan client.UsageInfo, ...client.PruneInfo) error
}

// pruneContexts deletes the build contexts that BuildKit keeps for the next transfer.
// A transfer can outlive its build, and nothing collects after it. So this repeats
// while a context is in use, for at most a minute.
func pruneContexts(ctx context.Context, cache buildCache) error {
	contexts := []string{"type==source.local"}
	for end := time.Now().Add(time.Minute); ; time.Sleep(releaseTime) {
		records, err := cache.DiskUsage(ctx, client.DiskUsageInfo{Filter: contexts})
		err = errors.Join(err, cache.Prune(ctx, nil, client.PruneInfo{Filter: contexts}))
		inUse := slices.ContainsFunc(records, func(r *client.UsageInfo) bool { return r.InUse })
		if err == nil && !inUse || time.Now().After(end) {
			return err
		}
	}
}

// diskFullError replaces a deeply wrapped ENOSPC with a short message.
type diskFullError struct {
	error
	dir string
}

func (e diskFullError) Error() string {
	return fmt.Sprintf("no space left in %s; free some with `dhow system prune`", e.dir)
}

func (e diskFullError) Unwrap() error { return e.error }

// GRPCStatus keeps gRPC from sending the wrapped error's message instead.
func (e diskFullError) GRPCStatus() *status.Status {
	return status.New(codes.ResourceExhausted, e.Error())
}
