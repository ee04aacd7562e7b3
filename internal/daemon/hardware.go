package daemon

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"slices"
	"strings"

	member "github.com/dhow-project/dhow/cluster/node"
	"github.com/dhow-project/dhow/internal/durable"
)

// permanentMAC is NET_ADDR_PERM in an interface's addr_assign_type. Any other address
// comes from the kernel's random numbers or from a program, as with Wi-Fi privacy.
const permanentMAC = "0"

// hardware identifies this computer from sysfs and its interfaces.
//
// Virtual interfaces count only where there is no network card, as in a system
// container. Bridges, bonds and VPNs never count: they may exist before a card does,
// and their addresses are random or derived from files on the disk.
func hardware(sys fs.FS, interfaces []net.Interface) member.Hardware {
	read := func(elem ...string) string {
		data, _ := fs.ReadFile(sys, path.Join(elem...)) // many machines lack these files
		return strings.Trim(string(data), " \n\x00")
	}
	var macs, virtual []string
	hasCard := false
	for _, i := range interfaces {
		mac, dir := i.HardwareAddr.String(), path.Join("class/net", i.Name)
		if len(i.HardwareAddr) != 6 || isContainerInterface(i.Name) {
			continue
		}
		_, err := fs.Stat(sys, path.Join(dir, "device"))
		switch {
		case read(dir, "address") != mac: // sysfs shows another network namespace
			virtual = append(virtual, mac)
		case err == nil:
			hasCard = true
			if read(dir, "addr_assign_type") == permanentMAC {
				macs = append(macs, mac)
			}
		case read(dir, "iflink") != read(dir, "ifindex"): // it has a peer or a parent, like veth and macvlan
			virtual = append(virtual, mac)
		}
	}
	if !hasCard {
		macs = virtual
	}
	slices.Sort(macs)
	uuid := cmp.Or(read("class/dmi/id/product_uuid"), read("firmware/devicetree/base/serial-number"))
	return member.Hardware{UUID: strings.ToLower(uuid), MACs: slices.Compact(macs)}
}

// bootID identifies the running system whose containers share one lease file. It
// survives a restart of the daemon. System containers share the kernel's boot ID,
// so their network namespace is part of it.
func bootID(runDir string) string {
	namespace, _ := os.Readlink("/proc/thread-self/ns/net") // the rest suffices on a real machine
	sum := sha256.Sum256(fmt.Appendln(nil, durable.Boot(), namespace, runDir))
	return fmt.Sprintf("%x", sum[:12])
}
