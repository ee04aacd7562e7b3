package develop

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// report is printed when all containers of a service have received a change.
type report struct {
	service          string
	order            Order
	begun            time.Time
	containers, left int // that have it, that are to get it
}

// acknowledge records that a container has received the reported changes, or is gone.
func (s *Session) acknowledge(ctx context.Context, reports []*report, has bool) {
	for _, r := range reports {
		if has {
			r.containers++
		}
		r.left--
		if r.left > 0 || r.containers == 0 {
			continue
		}
		s.Say(r.service, r.text(s.names(r.order.Files), time.Since(r.begun)))
		if r.order.Restart {
			s.tasks.Go(func() {
				if err := s.Daemon.Restarted(ctx, r.service); err != nil && ctx.Err() == nil {
					s.Say(r.service, "restart of what depends on it: "+err.Error())
				}
			})
		}
	}
}

func (r report) text(files string, took time.Duration) string {
	var did []string
	if files != "" {
		did = append(did, files+" synced")
	}
	if r.order.Restart {
		did = append(did, "restarted")
	}
	for _, h := range r.order.Exec {
		did = append(did, "ran "+strings.Join(h.Command, " "))
	}
	text := strings.Join(did, ", ")
	if r.containers > 1 {
		text += fmt.Sprintf(" in %d containers", r.containers)
	}
	return fmt.Sprintf("%s (%d ms)", text, took.Milliseconds())
}

// names is how people are told of files: by name when there are few. A directory
// is named when nothing in it is.
func (s *Session) names(files []File) string {
	filled := map[string]bool{}
	for _, f := range files {
		filled[path.Dir(f.Target)] = true
	}
	files = slices.DeleteFunc(slices.Clone(files), func(f File) bool { return filled[f.Target] })
	if len(files) > 3 {
		return fmt.Sprintf("%d files", len(files))
	}
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = s.Name(f.Host)
	}
	return strings.Join(names, ", ")
}
