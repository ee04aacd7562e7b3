package logs

import (
	"context"
	"time"

	"github.com/dhow-project/dhow/runtime/shim/logs/record"
)

// position is a place in one of a reader's files.
type position struct {
	file   int
	offset int64
}

// seek skips the records before Since.
//
// A client resumes with the time of its last line plus a nanosecond. If the log has
// that line, everything after it is new, whatever its time: the clock may have been
// set back.
func (r *reader) seek(ctx context.Context) error {
	s := search{resume: r.opt.Since.Add(-time.Nanosecond)}
	for i, f := range r.files {
		if err := s.scan(ctx, i, newScanner(f, 0)); err != nil {
			return err
		}
	}
	r.closeFiles(r.files[:s.start.file])
	r.files, r.start = r.files[s.start.file:], s.start.offset
	if s.resumed {
		r.opt.Since = time.Time{}
	}
	return nil
}

// search finds where the records after a time begin.
type search struct {
	resume  time.Time
	start   position
	later   bool    // a record after that time was seen
	resumed bool    // a record of exactly that time was seen
	open    [2]bool // by stream: the line of that record continues
}

func (s *search) scan(ctx context.Context, file int, sc *scanner) error {
	for ctx.Err() == nil {
		rec, _, ok, err := sc.next()
		if err != nil || !ok {
			return err
		}
		if s.skips(rec) {
			s.start = position{file, sc.offset()}
		}
	}
	return ctx.Err()
}

// skips reports whether the reading starts after rec at the earliest.
func (s *search) skips(rec record.Record) bool {
	if rec.Time.Equal(s.resume) || s.open[rec.Stream] { // a line has the time of its first record
		s.resumed, s.open[rec.Stream] = true, rec.Tag == record.Partial && len(rec.Content) == record.MaxContent
		return true
	}
	s.open = [2]bool{}
	s.later = s.later || rec.Time.After(s.resume)
	return !s.later && !s.resumed
}
