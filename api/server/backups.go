package server

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/volumes/backup"
)

func (s *server) backupRoutes() {
	s.onBackups("POST /dhow/v1/volumes/{name}/backup", s.backupVolume)
	s.onVolume("GET /dhow/v1/volumes/{name}/export", s.withBackups(s.exportVolume))
	s.onVolume("POST /dhow/v1/volumes/{name}/import", s.withBackups(s.importVolume))
	s.onBackups("POST /dhow/v1/volumes/{name}/content", s.receiveVolume)
	s.onBackups("GET /dhow/v1/backups", s.listBackups)
	s.onBackups("POST /dhow/v1/backups/verify", s.verifyBackup)
	s.onBackups("POST /dhow/v1/backups/restore", s.restoreBackup)
}

func (s *server) onBackups(pattern string, h handler) { s.handle(pattern, s.withBackups(h)) }

func (s *server) withBackups(h handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if s.Backups == nil {
			return notYet("backups")
		}
		return h(w, r)
	}
}

func backupMode(m api.BackupMode) (backup.Mode, error) {
	switch m {
	case "", api.BackupLive, api.BackupPause, api.BackupStop:
		return m, nil
	}
	return "", invalid("mode: %q is none of live, pause and stop", m)
}

func (s *server) backupVolume(w http.ResponseWriter, r *http.Request) error {
	var req api.BackupRequest
	if err := readJSON(w, r, &req); err != nil {
		return err
	}
	mode, err := backupMode(req.Mode)
	if err != nil {
		return err
	}
	if req.To == "" {
		return invalid("to: a repository is required")
	}
	name := r.PathValue("name")
	at, err := s.volumeSite(r, name, req.Node)
	if err == nil {
		err = at.must(name)
	}
	if err != nil {
		return err
	}
	var info backup.Info
	if at.node == "" {
		info, err = s.Backups.Backup(r.Context(), name, req.To, mode)
	} else {
		info, err = s.backupAway(r.Context(), name, at.node, req.To, mode)
	}
	if err != nil {
		return err
	}
	info.Node = s.otherHost(at)
	return ok(w, info)
}

func (s *server) listBackups(w http.ResponseWriter, r *http.Request) error {
	from := r.URL.Query().Get("from")
	if from == "" {
		return invalid("from: a repository is required")
	}
	infos, err := s.Backups.List(r.Context(), from, r.URL.Query().Get("volume"))
	if err != nil {
		return err
	}
	return ok(w, list(infos))
}

func (s *server) verifyBackup(w http.ResponseWriter, r *http.Request) error {
	var req api.VerifyRequest
	if err := readJSON(w, r, &req); err != nil {
		return err
	}
	checks, err := s.Backups.Verify(r.Context(), req.From, req.Name)
	if err != nil {
		return err
	}
	return ok(w, list(checks))
}

func (s *server) restoreBackup(w http.ResponseWriter, r *http.Request) error {
	var req api.RestoreRequest
	if err := readJSON(w, r, &req); err != nil {
		return err
	}
	mode, err := backupMode(req.Mode)
	if err != nil {
		return err
	}
	opt := backup.RestoreOptions{As: req.As, Mode: mode}
	name, _, _ := strings.Cut(req.Name, "@")
	name = first(req.As, name)
	at, err := s.volumeSite(r, name, req.Node)
	if err == nil {
		err = at.mayMake(name)
	}
	if err != nil {
		return err
	}
	var res backup.Result
	if at.node == "" {
		res, err = s.Backups.Restore(r.Context(), req.From, req.Name, opt)
	} else {
		res, err = s.restoreAway(r.Context(), name, at.node, req, opt)
	}
	return s.filled(w, r, at, res, err)
}

// filled answers when a volume has got its content, which the managers know by then.
func (s *server) filled(w http.ResponseWriter, r *http.Request, at site, res backup.Result, err error) error {
	if err != nil {
		return err
	}
	if !forwarded(r) {
		warnings, err := s.bind(r.Context(), res.Volume, at)
		if err != nil {
			return err
		}
		res.Warnings = append(res.Warnings, warnings...)
	}
	res.Node = s.otherHost(at)
	return ok(w, res)
}

// otherHost names the node of a site that is not here.
func (s *server) otherHost(at site) string {
	if at.node == "" {
		return ""
	}
	return strings.TrimPrefix(s.nameOf(at.node), "node ")
}

// receiveVolume makes an archive of another node's repository the content of a
// volume here.
func (s *server) receiveVolume(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	mode, err := backupMode(api.BackupMode(q.Get("mode")))
	if err != nil {
		return err
	}
	in := backup.Incoming{New: flag(r, "new"), Mode: mode}
	if err := json.Unmarshal([]byte(q.Get("spec")), &in.Spec); err != nil {
		return invalid("spec: %v", err)
	}
	in.Spec.Name = r.PathValue("name")
	r, stop := s.whileAsked(w, r)
	defer stop()
	res, err := s.Backups.Receive(r.Context(), in, r.Body)
	if err != nil {
		return err
	}
	return ok(w, res)
}

// transferParams returns the site and mode of an export or import. The site must pass check.
func (s *server) transferParams(r *http.Request, name string, check func(site, string) error) (site, backup.Mode, error) {
	mode, err := backupMode(api.BackupMode(r.URL.Query().Get("mode")))
	if err != nil {
		return site{}, mode, err
	}
	at, err := s.volumeSite(r, name, r.Header.Get(api.NodeHeader))
	if err != nil {
		return at, mode, err
	}
	return at, mode, check(at, name)
}

// exportVolume streams tar and zstd, and what could not be kept as it was after
// that. What fails before the first byte is a plain error; later the connection
// is cut, which clients see as a short body.
func (s *server) exportVolume(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	at, mode, err := s.transferParams(r, name, site.must)
	if err != nil {
		return err
	}
	if at.node != "" {
		return s.pass(w, r, at.node, passing{})
	}
	r, stop := s.whileAsked(w, r)
	defer stop()
	w.Header().Set("Content-Type", "application/zstd")
	w.Header().Set("Trailer", api.WarningsHeader)
	warnings, err := s.Backups.Send(r.Context(), name, onlyWriter{w}, mode)
	if err != nil {
		w.Header().Del("Content-Type")
		w.Header().Del("Trailer")
		return err
	}
	api.SetWarnings(w.Header(), warnings)
	return nil
}

func (s *server) importVolume(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	at, mode, err := s.transferParams(r, name, site.mayMake)
	if err != nil {
		return err
	}
	var res backup.Result
	if at.node == "" {
		r, stop := s.whileAsked(w, r)
		defer stop()
		res, err = s.Backups.Import(r.Context(), name, r.Body, mode)
	} else {
		res, err = s.volumeOn(at.node, name).load(r.Context(), "import", url.Values{"mode": {string(mode)}}, r.Body)
	}
	if err == nil {
		_, _ = io.Copy(io.Discard, r.Body) // what follows the archive is nobody's
	}
	return s.filled(w, r, at, res, err)
}
