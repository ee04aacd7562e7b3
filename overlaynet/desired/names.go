package desired

import (
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"net/netip"
	"strings"
)

var lower32 = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

func digest(n int, parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return lower32.EncodeToString(sum[:])[:n]
}

// Mark returns the six characters that identify the links and tables of the
// daemon with this run directory.
//
// A link's name has to fit IFNAMSIZ. It consists of the mark, one letter for the
// kind and eight characters (40 bits) of hash. A new daemon finds the links of
// its predecessor by these names, so they must never change.
func Mark(runDir string) string { return "dh" + digest(4, runDir) }

func bridgeName(mark, network string) string { return mark + "b" + digest(8, network) }

func tunnelName(mark, network string) string { return mark + "x" + digest(8, network) }

// VethName returns the name of the host's end of a sandbox's link to a network.
func VethName(mark, sandbox, network string) string {
	return mark + "v" + digest(8, sandbox, network)
}

// MeshDevice returns the name of the routing mesh's VXLAN device.
func MeshDevice(mark string) string { return mark + "mesh" }

// MAC derives a hardware address from an IP address. A reused IP address then
// has the MAC that its neighbours may still have cached.
func MAC(a netip.Addr) string {
	const hexDigits = "0123456789abcdef"
	b := []byte{0x02, 0x42, 0, 0, 0, 0}
	if a.Is4() {
		v := a.As4()
		copy(b[2:], v[:])
	} else {
		sum := sha256.Sum256(a.AsSlice())
		copy(b[2:], sum[:4])
	}
	out := make([]byte, 0, 17)
	for i, c := range b {
		if i > 0 {
			out = append(out, ':')
		}
		out = append(out, hexDigits[c>>4], hexDigits[c&15])
	}
	return string(out)
}

// CheckInterfaceName follows dev_valid_name of the kernel.
func CheckInterfaceName(v string) error {
	if v == "" || len(v) > 15 || v == "." || v == ".." || strings.ContainsAny(v, "/: \t\n\v\f\r%") {
		return fmt.Errorf("%q is not an interface name: want 1 to 15 characters without spaces, slashes and colons", v)
	}
	return nil
}
