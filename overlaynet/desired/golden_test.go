package desired_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/stack"
)

var update = flag.Bool("update", false, "rewrite the expectations in testdata")

// goldenCase is the input section of a file in testdata. A case with a Network
// prints that network. One without prints the mesh and the ports of shop/web.
type goldenCase struct {
	Fabric    desired.Fabric // its fields override those of threeNodes
	Directory *stack.Directory
	Network   *stack.Network
	Local     []*desired.Local
	Reserved  []desired.HostPort
	Targets   map[string]desired.Target
}

// threeNodes is a cluster of n1, n2 and n3, as n1 sees it.
func threeNodes() desired.Fabric {
	f := desired.Fabric{Known: true, Node: "n1", MTU: 1450, Peers: map[string]desired.Peer{}}
	f.Mesh = &stack.Network{VNI: 4096, Subnets: []stack.Subnet{{CIDR: "10.255.0.0/16"}}}
	for i := byte(1); i <= 3; i++ {
		f.Peers[fmt.Sprint("n", i)] = desired.Peer{Addr: netip.AddrFrom4([4]byte{192, 0, 2, i}), Number: uint16(i)}
	}
	return f
}

func (c goldenCase) state(view *desired.View) string {
	if c.Network == nil {
		return desired.ForIngress(view).String() + desired.ForPorts(view, "shop/web", c.Reserved, c.Targets).String()
	}
	spec, err := desired.Parse(*c.Network)
	if err != nil {
		return err.Error() + "\n"
	}
	return desired.ForNetwork(desired.Input{Spec: spec, View: view, Forward: c.Network.Forward, UplinkMTU: 1500}, c.Local).String()
}

func TestGolden(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.txt")
	if len(files) == 0 {
		t.Fatal("no cases")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			head, want, _ := strings.Cut(string(text), "-- state --\n")
			_, input, _ := strings.Cut(head, "-- input --\n")
			c, dec := goldenCase{Fabric: threeNodes()}, json.NewDecoder(strings.NewReader(input))
			dec.DisallowUnknownFields()
			if err := dec.Decode(&c); err != nil {
				t.Fatal(err)
			}
			got := c.state(desired.Resolve(desired.NewNode(desired.Mark("/run/dhow"), c.Fabric), c.Directory, nil))
			if *update {
				if err := os.WriteFile(file, []byte(head+"-- state --\n"+got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != want {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
}
