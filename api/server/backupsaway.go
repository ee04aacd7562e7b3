package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/moby/moby/api/types/volume"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/volumes"
	"github.com/dhow-project/dhow/volumes/backup"
)

// farVolume is a volume on another node; it implements backup.Away. Content goes
// out by the way of an export, which every release knows.
type farVolume struct {
	s          *server
	node, name string
}

func (s *server) volumeOn(node, name string) farVolume { return farVolume{s, node, name} }

func (v farVolume) path(what string, q url.Values) string {
	return "http://dhow/dhow/v1/volumes/" + url.PathEscape(v.name) + "/" + what + "?" + q.Encode()
}

// backupAway saves a volume of another node into a repository here.
func (s *server) backupAway(ctx context.Context, name, node, repo string, mode backup.Mode) (backup.Info, error) {
	ctx, stop := s.whileUp(ctx, node, false)
	defer stop(nil)
	var v volume.Volume
	if err := s.fetch(ctx, node, "/volumes/"+url.PathEscape(name), &v); err != nil {
		return backup.Info{}, err
	}
	spec := volumes.Spec{Name: name, Driver: v.Driver, Options: v.Options, Labels: v.Labels}
	info, err := s.Backups.BackupAway(ctx, s.volumeOn(node, name), spec, repo, mode)
	return info, s.lost(ctx, node, err)
}

// restoreAway brings a backup here back into a volume of another node.
func (s *server) restoreAway(ctx context.Context, name, node string, req api.RestoreRequest, opt backup.RestoreOptions) (backup.Result, error) {
	ctx, stop := s.whileUp(ctx, node, false)
	defer stop(nil)
	res, err := s.Backups.RestoreAway(ctx, s.volumeOn(node, name), req.From, req.Name, opt)
	return res, s.lost(ctx, node, err)
}

// lost names the node when what went on with it ended because it is down.
func (s *server) lost(ctx context.Context, node string, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), errNodeGone) {
		return fmt.Errorf("%s went down meanwhile, nothing was changed: %w", s.nameOf(node), cluster.ErrUnreachable)
	}
	return err
}

// whileAsked is r until the node that has passed it on is down. A machine that is
// cut off closes no connection, and containers may be paused for what it reads.
func (s *server) whileAsked(w http.ResponseWriter, r *http.Request) (asked *http.Request, stop func()) {
	node, _ := r.Context().Value(forwardedKey{}).(string)
	if node == "" || s.Cluster == nil {
		return r, func() {}
	}
	ctx, cancel := s.whileUp(r.Context(), node, false)
	keep := context.AfterFunc(ctx, func() { // reads and writes under way do not look at ctx
		c := http.NewResponseController(w)
		_ = errors.Join(c.SetReadDeadline(time.Now()), c.SetWriteDeadline(time.Now())) // it is gone already
	})
	return r.WithContext(ctx), func() { keep(); cancel(nil) }
}

// Save fits backup.Away.
func (v farVolume) Save(ctx context.Context, mode backup.Mode) (backup.AwayArchive, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, v.path("export", url.Values{"mode": {string(mode)}}), nil)
	if err != nil {
		return nil, err
	}
	resp, err := v.s.Cluster.Transport(v.node).RoundTrip(req)
	if err != nil {
		return nil, v.s.unanswered(ctx, v.node, false, err)
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close() //nolint:errcheck // it is only read
		return nil, v.s.refusal(v.node, resp)
	}
	return farArchive{resp.Body, resp}, nil
}

// farArchive is the body of an export.
type farArchive struct {
	io.ReadCloser
	resp *http.Response
}

// Warnings fits backup.Archive; an older release tells none.
func (a farArchive) Warnings() []string { return api.Warnings(a.resp.Trailer) }

// Load fits backup.Away.
func (v farVolume) Load(ctx context.Context, in backup.Incoming, tree io.Reader) (backup.Result, error) {
	spec, err := json.Marshal(in.Spec)
	if err != nil {
		return backup.Result{}, err
	}
	q := url.Values{"spec": {string(spec)}, "mode": {string(in.Mode)}}
	if in.New {
		q.Set("new", "1")
	}
	return v.load(ctx, "content", q, tree)
}

// load sends an archive. Nothing of it goes out before the other node has said
// that it takes it: its reason not to would be lost in the broken connection.
func (v farVolume) load(ctx context.Context, what string, q url.Values, tree io.Reader) (backup.Result, error) {
	ctx, stop := v.s.whileUp(ctx, v.node, false)
	defer stop(nil)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, v.path(what, q), io.NopCloser(tree))
	if err != nil {
		return backup.Result{}, err
	}
	req.Header.Set("Expect", "100-continue")
	resp, err := v.s.Cluster.Transport(v.node).RoundTrip(req)
	if err != nil {
		return backup.Result{}, v.s.unanswered(ctx, v.node, false, err)
	}
	defer resp.Body.Close() //nolint:errcheck // it is only read
	if resp.StatusCode != http.StatusOK {
		return backup.Result{}, v.s.refusal(v.node, resp)
	}
	var res api.RestoreResult
	data, err := readAnswer(resp.Body)
	if err == nil {
		err = json.Unmarshal(data, &res)
	}
	if err != nil {
		return backup.Result{}, fmt.Errorf("%s: %w", v.s.nameOf(v.node), err)
	}
	return res, nil
}
