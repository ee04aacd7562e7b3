package server

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/internal/wallclock"
)

func (s *server) followRoutes() {
	s.onLoopback("GET /dhow/v1/stacks/{name}/logs", stackLogs)
	s.onLoopback("GET /dhow/v1/events", clusterEvents)
}

// stackLogs streams the output of a stack's containers on all nodes.
func stackLogs(w http.ResponseWriter, r *http.Request, self *client.Client) error {
	opt, err := stackLogOptions(r)
	if err != nil {
		return err
	}
	if _, err := stackWith(r, self, opt.Services); err != nil {
		return err
	}
	out := &jsonStream{w: w}
	if opt.Follow {
		out.begin()
	}
	err = follow.New(self, out.missing).Logs(r.Context(), opt, func(l follow.Line) error { return out.send(toLogLine(l)) })
	return out.finish(r.Context(), err, streamFailure)
}

func stackLogOptions(r *http.Request) (opt follow.LogOptions, err error) {
	opt = follow.LogOptions{Stack: r.PathValue("name"), Services: servicesParam(r), Follow: flag(r, "follow"), UntilStopped: flag(r, "untilStopped")}
	if opt.Since, err = timeParam(r, "since"); err != nil {
		return opt, err
	}
	if opt.Until, err = timeParam(r, "until"); err != nil {
		return opt, err
	}
	if text := r.URL.Query().Get("tail"); text != "" && text != "all" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 0 {
			return opt, invalid("tail: %q is neither a number of lines nor all", text)
		}
		opt.Tail = &n
	}
	switch {
	case opt.Follow && !opt.Until.IsZero():
		return opt, invalid("follow and until exclude each other")
	case opt.UntilStopped && !opt.Follow:
		return opt, invalid("untilStopped needs follow")
	}
	return opt, nil
}

func toLogLine(l follow.Line) api.LogLine {
	ct := l.Container
	out := api.LogLine{
		Time: l.Time, Service: ct.Service(), Container: ct.Name(), ID: ct.ID, Node: ct.Node.Hostname,
		Stream: l.Stream, Text: string(l.Text), Continued: l.Continued,
	}
	if !utf8.Valid(l.Text) {
		out.Data = l.Text
	}
	return out
}

// clusterEvents streams the events of all nodes.
func clusterEvents(w http.ResponseWriter, r *http.Request, self *client.Client) error {
	f, since, until, err := eventParams(r)
	if err != nil {
		return err
	}
	opt := follow.EventOptions{Stack: r.URL.Query().Get("stack"), Services: servicesParam(r), Filters: client.Filters(f), Since: since, Until: until}
	out := &jsonStream{w: w}
	if now := wallclock.Now(); until.IsZero() || until.After(now) {
		if since.IsZero() {
			opt.Since, opt.Unsorted = now, true // the headers go out before the nodes are asked
		}
		opt.CatchUp = !until.IsZero()
		out.begin()
	}
	err = follow.New(self, out.missing).Events(r.Context(), opt, func(e api.EventMessage) error { return out.send(e) })
	if err == nil && until.IsZero() {
		err = errors.New("events were read too slowly: ask again with since")
	}
	return out.finish(r.Context(), err, streamFailure)
}

// servicesParam reads services=a,b. The parameter may be repeated.
func servicesParam(r *http.Request) []string {
	return strings.FieldsFunc(strings.Join(r.URL.Query()["services"], ","), func(c rune) bool { return c == ',' })
}

// stackWith returns the status of the request's stack, which must have the services.
func stackWith(r *http.Request, self *client.Client, services []string) (api.StackStatus, error) {
	st, err := self.Stack(r.Context(), r.PathValue("name"))
	if err != nil {
		return st, err
	}
	for _, name := range services {
		if !slices.ContainsFunc(st.Services, func(s api.ServiceStatus) bool { return s.Name == name }) {
			return st, notFound("stack %s has no service %s", r.PathValue("name"), name)
		}
	}
	return st, nil
}
