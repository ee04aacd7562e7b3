package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/dhow-project/dhow/api"
)

// ReadyOptions says which services must reach which goal.
type ReadyOptions struct {
	Goal      api.Goal // "": api.GoalHealthy
	Services  []string // empty: all
	AllowIdle bool     // a service that was stopped or paused on purpose counts as ready
}

func (o ReadyOptions) query() url.Values {
	q := url.Values{}
	setText(q, "goal", string(o.Goal))
	setText(q, "services", strings.Join(o.Services, ","))
	set(q, "allowIdle", o.AllowIdle)
	return q
}

// StackReady returns how far a stack is from a goal now.
func (c *Client) StackReady(ctx context.Context, name string, opt ReadyOptions) (api.Readiness, error) {
	var out api.Readiness
	err := c.get(ctx, stackPath(name, "/ready"), opt.query(), &out)
	return out, err
}

// WaitOptions says what WaitStack waits for. The zero value waits until the
// latest revision is rolled out and every service is healthy.
type WaitOptions struct {
	ReadyOptions
	Revision    uint64              // whose rollout must succeed, as in the plan of an apply; 0: the latest
	AnyRevision bool                // wait for the goal alone, whichever revision reaches it
	Timeout     time.Duration       // 0: none
	OnProgress  func(api.Readiness) // optional
}

// WaitError is a wait that ended with a result other than api.WaitReady.
type WaitError struct{ api.WaitEnd }

func (e *WaitError) Error() string { return e.Failed }

// WaitStack returns nil when a stack has reached a goal, and a *WaitError when the
// daemon gives up on it. If the daemon is too old to wait, the error satisfies
// IsUnknownRequest; package rollout does the same work in the caller.
func (c *Client) WaitStack(ctx context.Context, name string, opt WaitOptions) error {
	q := opt.query()
	switch {
	case opt.AnyRevision:
		q.Set("revision", "any")
	case opt.Revision != 0:
		q.Set("revision", strconv.FormatUint(opt.Revision, 10))
	}
	if opt.Timeout != 0 {
		q.Set("timeout", opt.Timeout.String())
	}
	type line struct {
		api.Readiness
		api.WaitEnd
	}
	ready := false
	err := lines(ctx, c, request{method: http.MethodGet, path: stackPath(name, "/wait"), query: q}, func(l line) error {
		switch {
		case l.Result == api.WaitReady:
			ready = true
		case l.Result != "":
			return &WaitError{l.WaitEnd}
		case opt.OnProgress != nil:
			opt.OnProgress(l.Readiness)
		}
		return nil
	})
	if err == nil && !ready {
		return &Cut{Err: io.EOF}
	}
	return err
}
