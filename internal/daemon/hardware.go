package daemon

import (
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

// randomMAC is NET_ADDR_RANDOM in an interface's addr_assign_type.
const randomMAC = "1"

// hardware identifies this computer from sysfs and its interfaces.
//
// Virtual interfaces count only where there is no network card, as in a system
// container: bridges and VPNs often derive their addresses from files on the disk.
func hardware(sys fs.FS, interfaces []net.Interface) member.Hardware {
	read := func(elem ...string) string {
		data, _ := fs.ReadFile(sys, path.Join(elem...)) // many machines lack these files
		return strings.TrimSpace(string(data))
	}
	var macs, virtual []string
	hasCard := false
	for _, i := range interfaces {
		mac, dir := i.HardwareAddr.String(), path.Join("class/net", i.Name)
		if len(i.HardwareAddr) != 6 || isContainerInterface(i.Name) {
			continue
		}
		// The address differs if sysfs shows another network namespace.
		if _, err := fs.Stat(sys, path.Join(dir, "device")); err != nil || read(dir, "address") != mac {
			virtual = append(virtual, mac)
			continue
		}
		hasCard = true
		if read(dir, "addr_assign_type") != randomMAC {
			macs = append(macs, mac)
		}
	}
	if !hasCard {
		macs = virtual
	}
	slices.Sort(macs)
	return member.Hardware{UUID: strings.ToLower(read("class/dmi/id/product_uuid")), MACs: slices.Compact(macs)}
}

// bootID identifies the running system whose containers share one lease file. It
// survives a restart of the daemon. System containers share the kernel's boot ID,
// so their network namespace is part of it.
func bootID(runDir string) string {
	namespace, _ := os.Readlink("/proc/thread-self/ns/net") // the rest suffices on a real machine
	sum := sha256.Sum256(fmt.Appendln(nil, durable.Boot(), namespace, runDir))
	return fmt.Sprintf("%x", sum[:12])
}
