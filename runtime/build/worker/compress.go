package worker

import (
	"context"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/moby/buildkit/cache"
	"github.com/moby/buildkit/cache/config"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/util/compression"
	"github.com/moby/buildkit/util/leaseutil"
	"github.com/moby/buildkit/util/progress"
)

// gzipLevel applies to new layers, whose compression dominates the end of a build.
// Compared with BuildKit's level it takes a third of the time and adds a few
// percent.
const gzipLevel = 3

// fastGzip replaces BuildKit's gzip with a faster, compatible library.
type fastGzip struct{ compression.Type }

func (fastGzip) Compress(context.Context, compression.Config) (compression.Compressor, compression.Finalizer) {
	return func(w io.Writer, _ string) (io.WriteCloser, error) { return gzip.NewWriterLevel(w, gzipLevel) }, nil
}

// compress creates the blobs of new layers for the exporter, unless the client asked
// for non-default compression.
func (w worker) compress(ctx context.Context, refs []cache.ImmutableRef, c compression.Config, sessionID string) error {
	if c.Type != compression.Gzip || c.Level != nil || c.Force {
		return nil
	}
	ctx, done, err := leaseutil.WithLease(ctx, w.LeaseManager(), leaseutil.MakeTemporary)
	if err != nil {
		return err
	}
	defer done(context.WithoutCancel(ctx)) //nolint:errcheck // a temporary lease ends with the builder at the latest
	finish := progress.OneOff(ctx, "compressing layers")
	for _, r := range refs {
		cfg := config.RefConfig{Compression: compression.New(fastGzip{compression.Gzip})}
		if _, err := r.GetRemotes(ctx, true, cfg, false, session.NewGroup(sessionID)); err != nil {
			return finish(err)
		}
	}
	return finish(nil)
}
