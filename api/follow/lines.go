package follow

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"github.com/dhow-project/dhow/runtime"
)

// MaxLine is the number of bytes that are buffered while a line has no end.
const MaxLine = 256 << 10

// readLog calls each with the lines of one container. It returns the timestamp of the
// line that began last, which is zero if there was no line. That need not be the
// greatest timestamp, because the node's clock may have been set back.
func (c *Cluster) readLog(ctx context.Context, ct *Container, req runtime.LogOptions, each func(Line) error) (latest time.Time, err error) {
	var order lineOrder
	stdout := &splitter{emit: each, order: &order, line: Line{Container: ct, Stream: "stdout"}}
	stderr := &splitter{emit: each, order: &order, line: Line{Container: ct, Stream: "stderr"}}
	err = c.daemon.Logs(ctx, ct.ID, req, true, stdout, stderr)
	err = cmp.Or(err, stdout.flush(), stderr.flush())
	return order.latest, err
}

// lineOrder numbers the lines of both streams as they begin.
type lineOrder struct {
	begun, emitted int       // the highest numbers so far
	latest         time.Time // of the line numbered emitted
}

// splitter cuts a stream of timestamped output into lines.
type splitter struct {
	emit   func(Line) error
	line   Line // the next line to emit, without its text
	order  *lineOrder
	number int    // of that line
	buf    []byte // the text so far
}

func (s *splitter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		if len(s.buf) == 0 && !s.line.Continued {
			s.order.begun++
			s.number = s.order.begun
		}
		s.buf = append(s.buf, part...)
		ended := part[len(part)-1] == '\n'
		if !ended && len(s.buf) <= MaxLine {
			break
		}
		if err := s.send(); err != nil {
			return 0, err
		}
		s.line.Continued = !ended
	}
	return len(p), nil
}

// flush emits an unfinished last line.
func (s *splitter) flush() error {
	if len(s.buf) == 0 && !s.line.Continued {
		return nil
	}
	s.line.Final = true
	return s.send()
}

// send emits the buffer. Text without a timestamp keeps the previous time.
func (s *splitter) send() error {
	text := s.buf
	s.buf = s.buf[:0]
	s.line.Stamp, s.line.Text = nil, text
	if i := bytes.IndexByte(text, ' '); i > 0 && !s.line.Continued {
		if t, err := time.Parse(time.RFC3339Nano, string(text[:i])); err == nil {
			s.line.Time, s.line.Stamp, s.line.Text = t, text[:i+1], text[i+1:]
		}
	}
	if s.number > s.order.emitted && s.line.Stamp != nil && !s.line.Time.IsZero() {
		s.order.emitted, s.order.latest = s.number, s.line.Time
	}
	return s.emit(s.line)
}
