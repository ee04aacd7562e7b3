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
		"class/dmi/id/product_uuid":        {Data: []byte("AB\n")},
		"class/net/eth0/device":            {},
		"class/net/eth0/address":           {Data: []byte("02:00:00:00:00:01\n")},
		"class/net/eth0/addr_assign_type":  {Data: []byte("0\n")},
		"class/net/wlan0/device":           {},
		"class/net/wlan0/address":          {Data: []byte("02:00:00:00:00:06\n")},
		"class/net/wlan0/addr_assign_type": {Data: []byte("3\n")},
		"class/net/bond0/address":          {Data: []byte("02:00:00:00:00:07\n")},
		"class/net/bond0/ifindex":          {Data: []byte("7\n")},
		"class/net/bond0/iflink":           {Data: []byte("7\n")},
		"class/net/host0/address":          {Data: []byte("02:00:00:00:00:08\n")},
		"class/net/host0/ifindex":          {Data: []byte("2\n")},
		"class/net/host0/iflink":           {Data: []byte("8\n")},
		"class/net/usb0/device":            {},
		"class/net/usb0/address":           {Data: []byte("02:00:00:00:00:02\n")},
		"class/net/usb0/addr_assign_type":  {Data: []byte("1\n")},
	}
	for _, c := range []struct {
		what  string
		links []net.Interface
		want  string
	}{
		{"a card and a VPN", []net.Interface{{Name: "lo"}, link("eth0", 1), link("tap0", 3)}, "02:00:00:00:00:01"},
		{"a card with a random address", []net.Interface{link("usb0", 2), link("tap0", 3)}, ""},
		{"Wi-Fi privacy", []net.Interface{link("wlan0", 6)}, ""},
		{"the card is not there yet", []net.Interface{link("bond0", 7)}, ""},
		{"a system container", []net.Interface{link("host0", 8)}, "02:00:00:00:00:08"},
		{"a network namespace", []net.Interface{link("eth0", 4), link("docker0", 5)}, "02:00:00:00:00:04"},
	} {
		if got := hardware(sys, c.links); got.UUID != "ab" || strings.Join(got.MACs, " ") != c.want {
			t.Errorf("%s: %+v", c.what, got)
		}
	}
}

func TestABoardIsKnownByItsSerialNumber(t *testing.T) {
	sys := fstest.MapFS{"firmware/devicetree/base/serial-number": {Data: []byte("10c4\x00")}}
	if got := hardware(sys, nil); got.UUID != "10c4" {
		t.Errorf("%+v", got)
	}
}
