package server

import (
	"net/http"
	"regexp"

	"github.com/moby/moby/api/types/swarm"

	"github.com/dhow-project/dhow/stack"
)

var fileName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,63}$`)

// maxFileData is Docker's limit for a secret.
const maxFileData = 500 << 10

func (s *server) createFile(configs bool) managerHandler {
	return func(w http.ResponseWriter, r *http.Request, m Manager) error {
		var req swarm.SecretSpec // a config's has the same fields but for Driver
		if err := readJSON(w, r, &req); err != nil {
			return err
		}
		kind := kindOf(configs)
		switch {
		case req.Driver != nil || req.Templating != nil:
			return invalid("%s %s: drivers and templates are not honoured", kind, req.Name)
		case !fileName.MatchString(req.Name):
			return invalid("%s %.80q: a name has letters, digits, _, . and -, at most 64, and starts with a letter or a digit", kind, req.Name)
		case len(req.Data) > maxFileData:
			return invalid("%s %s is larger than %d KiB", kind, req.Name, maxFileData>>10)
		}
		if err := m.CreateFile(r.Context(), kind, stack.Secret{Name: req.Name, Data: req.Data, Labels: req.Labels}); err != nil {
			return err
		}
		writeJSON(w, http.StatusCreated, map[string]string{"ID": objectID(kind, req.Name)})
		return nil
	}
}

func (s *server) removeFile(configs bool) managerHandler {
	return func(w http.ResponseWriter, r *http.Request, m Manager) error {
		name := r.PathValue("id")
		for _, one := range secretsOf(m, configs) {
			if one.ID == name {
				name = one.Spec.Name
			}
		}
		if err := m.RemoveFile(r.Context(), kindOf(configs), name); err != nil {
			return err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
}

// fillFiles gives a container that is no task the content of the external
// secrets and configs that it names.
func (s *server) fillFiles(c *stack.ContainerSpec) error {
	for kind, refs := range map[string][]stack.FileRef{"secret": c.Secrets, "config": c.Configs} {
		for i, ref := range refs {
			if ref.Data != nil || ref.Name == "" {
				continue
			}
			m, err := s.Node.Manager()
			if err != nil {
				return err
			}
			data, err := m.FileContent(kind, ref.Name)
			if err != nil {
				return err
			}
			refs[i].Data = data
		}
	}
	return nil
}
