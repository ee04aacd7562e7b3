package vault

import (
	"encoding/json"
	"fmt"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// Logins are registry credentials by host, such as "docker.io".
type Logins map[string]stack.RegistryAuth

// For returns the credentials for an image's registry, or nil.
func (l Logins) For(image string) *stack.RegistryAuth {
	if a, ok := l[stack.RegistryOf(image)]; ok {
		return &a
	}
	return nil
}

// SealLogins returns the value for state.Stack.Logins; nil if l is empty.
func (vt *Vault) SealLogins(stackName string, l Logins) ([]byte, error) {
	if len(l) == 0 {
		return nil, nil
	}
	data, err := json.Marshal(l)
	if err != nil {
		return nil, err
	}
	sealed, err := vt.keys.Seal(data, AboutLogins(stackName))
	if err != nil {
		return nil, fmt.Errorf("seal registry logins: %w", err)
	}
	return sealed, nil
}

// OpenLogins returns the credentials of a stack. The caller must not modify them.
func (vt *Vault) OpenLogins(rec *state.Stack) (Logins, error) {
	if len(rec.Logins) == 0 {
		return nil, nil
	}
	if l, ok := vt.logins.get(rec); ok {
		return l, nil
	}
	data, err := vt.keys.Open(rec.Logins, AboutLogins(rec.Name))
	if err != nil {
		return nil, fmt.Errorf("open registry logins: %w", err)
	}
	var l Logins
	if err := json.Unmarshal(data, &l); err != nil {
		return nil, fmt.Errorf("registry logins: %w", err)
	}
	vt.logins.put(rec, l)
	return l, nil
}

// Login returns the credentials that a node needs to pull a service's image, or nil.
func (vt *Vault) Login(rec *state.Stack, sv *stack.Service) *stack.RegistryAuth {
	l, err := vt.OpenLogins(rec)
	if err != nil {
		vt.log.Warn("a task goes without registry login", "stack", rec.Name, "service", sv.Name, "error", err)
		return nil
	}
	return l.For(sv.Container.Image)
}
