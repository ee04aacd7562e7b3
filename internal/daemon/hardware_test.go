package daemon

import (
	"net"
	"strings"
	"testing"
	"testing/fstest"
)

func TestHardwareUsesStableAddresses(t *testing.T) {
	link := func(name string, last byte) net.Interface {
		return net.Interface{Name: name, HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, last}}
	}
	sys := fstest.MapFS{
		"class/dmi/id/product_uuid":       {Data: []byte("AB\n")},
		"class/net/eth0/device":           {},
		"class/net/eth0/address":          {Data: []byte("02:00:00:00:00:01\n")},
		"class/net/usb0/device":           {},
		"class/net/usb0/address":          {Data: []byte("02:00:00:00:00:02\n")},
		"class/net/usb0/addr_assign_type": {Data: []byte("1\n")},
	}
	for _, c := range []struct {
		what  string
		links []net.Interface
		want  string
	}{
		{"a card and a VPN", []net.Interface{{Name: "lo"}, link("eth0", 1), link("tap0", 3)}, "02:00:00:00:00:01"},
		{"a card with a random address", []net.Interface{link("usb0", 2), link("tap0", 3)}, ""},
		{"a system container", []net.Interface{link("eth0", 4), link("docker0", 5)}, "02:00:00:00:00:04"},
	} {
		if got := hardware(sys, c.links); got.UUID != "ab" || strings.Join(got.MACs, " ") != c.want {
			t.Errorf("%s: %+v", c.what, got)
		}
	}
}
