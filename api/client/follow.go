package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/dhow-project/dhow/api"
)

// StackLogOptions selects the output for StackLogs. The zero value selects all past output.
type StackLogOptions struct {
	Services     []string          // empty: all
	Since, Until time.Time         // zero: no bound
	Tail         *int              // number of past lines of each container; nil: all
	Follow       bool              // continue until the stack is removed; excludes Until
	UntilStopped bool              // with Follow: also end when nothing runs any more
	OnMissing    func(api.Missing) // optional; called once for each outage of a node
}

// StackLogs calls each with the output of a stack's containers on all nodes. The
// daemon merges the logs. If it is too old for that, the error satisfies
// IsUnknownRequest; package follow does the same work in the caller.
func (c *Client) StackLogs(ctx context.Context, name string, opt StackLogOptions, each func(api.LogLine) error) error {
	q := url.Values{}
	setText(q, "services", strings.Join(opt.Services, ","))
	setTime(q, "since", opt.Since)
	setTime(q, "until", opt.Until)
	set(q, "follow", opt.Follow)
	set(q, "untilStopped", opt.UntilStopped)
	if opt.Tail != nil {
		q.Set("tail", strconv.Itoa(*opt.Tail))
	}
	type line struct {
		api.LogLine
		api.StreamStatus
	}
	return lines(ctx, c, request{method: http.MethodGet, path: stackPath(name, "/logs"), query: q}, func(l line) error {
		if l.StreamStatus != (api.StreamStatus{}) {
			return handleStatus(l.StreamStatus, opt.OnMissing)
		}
		return each(l.LogLine)
	})
}

// EventOptions selects events for EventsEverywhere. The zero value selects all future events.
type EventOptions struct {
	Stack     string            // only events of this stack's containers
	Services  []string          // only events of these services' containers
	Filters   Filters           // as for Events
	Since     time.Time         // zero: now
	Until     time.Time         // zero: no end
	OnMissing func(api.Missing) // optional; called once for each outage of a node
}

// EventsEverywhere is Events for all nodes. If the cluster has several, the
// attribute "node" of an event holds the hostname.
func (c *Client) EventsEverywhere(ctx context.Context, opt EventOptions, each func(api.EventMessage) error) error {
	q := url.Values{}
	setText(q, "stack", opt.Stack)
	setText(q, "services", strings.Join(opt.Services, ","))
	setTime(q, "since", opt.Since)
	setTime(q, "until", opt.Until)
	opt.Filters.add(q)
	type line struct {
		api.EventMessage
		api.StreamStatus
	}
	return lines(ctx, c, request{method: http.MethodGet, path: "/dhow/v1/events", query: q}, func(l line) error {
		if l.StreamStatus != (api.StreamStatus{}) {
			return handleStatus(l.StreamStatus, opt.OnMissing)
		}
		return each(l.EventMessage)
	})
}

func handleStatus(s api.StreamStatus, onMissing func(api.Missing)) error {
	if s.Failed != "" {
		return &Error{Status: http.StatusServiceUnavailable, Message: s.Failed}
	}
	if onMissing != nil {
		onMissing(*s.Missing)
	}
	return nil
}
