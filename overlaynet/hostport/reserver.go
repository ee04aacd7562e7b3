package hostport

import (
	"cmp"
	"fmt"
	"io"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/runtime"
)

// Reserver binds host ports. Package lb implements it.
type Reserver interface {
	// Reserve keeps other processes from binding f until the reservation is
	// closed. It returns a *TakenError if the port is in use.
	Reserve(f desired.Frontend) (Reservation, error)
	// Ephemeral returns the range that free ports are chosen from.
	Ephemeral() (first, last uint16)
}

// Reservation is the socket that holds one host port.
type Reservation interface {
	io.Closer
	// Forward sets the backends for connections that reach the socket because
	// the kernel cannot translate them: those to ::1, and those over IPv6 to a
	// container that has only IPv4.
	Forward(to []desired.Backend)
}

// TakenError reports that a container or a process has a host port. It wraps
// runtime.ErrConflict.
type TakenError struct {
	Frontend desired.Frontend
	Holder   string // "container shop-web-1", "process nginx (pid 812)"; "": not known
}

func (e *TakenError) Error() string {
	return fmt.Sprintf("port %s is in use by %s", e.Frontend, cmp.Or(e.Holder, "another process"))
}

func (e *TakenError) Unwrap() error { return runtime.ErrConflict }
