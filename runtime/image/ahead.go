package image

import (
	"io"
	"sync"
)

const (
	aheadChunk  = 256 << 10
	aheadChunks = 8
)

// aheadReader reads from its source in a goroutine of its own, so that a layer is
// decompressed while its files are written.
type aheadReader struct {
	n int64 // bytes that have been handed out

	full, empty chan []byte
	rest        []byte // of the chunk that is being read
	chunk       []byte
	err         error // of the source; set before full is closed
	stop        chan struct{}
	reader      sync.WaitGroup
}

// readAhead begins to read r. Close ends it, after which r is not read any more.
func readAhead(r io.Reader) *aheadReader {
	a := &aheadReader{full: make(chan []byte, aheadChunks), empty: make(chan []byte, aheadChunks), stop: make(chan struct{})}
	for range aheadChunks {
		a.empty <- make([]byte, aheadChunk)
	}
	a.reader.Go(func() {
		defer close(a.full)
		for a.err == nil {
			select {
			case <-a.stop:
				return
			case buf := <-a.empty:
				n := 0
				for n < len(buf) && a.err == nil {
					var m int
					m, a.err = r.Read(buf[n:])
					n += m
				}
				a.full <- buf[:n]
			}
		}
	})
	return a
}

func (a *aheadReader) Read(p []byte) (int, error) {
	for len(a.rest) == 0 {
		if a.chunk != nil {
			a.empty <- a.chunk[:aheadChunk]
			a.chunk = nil
		}
		buf, ok := <-a.full
		if !ok {
			return 0, a.err
		}
		a.chunk, a.rest = buf, buf
	}
	n := copy(p, a.rest)
	a.rest = a.rest[n:]
	a.n += int64(n)
	return n, nil
}

func (a *aheadReader) close() {
	close(a.stop)
	a.reader.Wait()
}
