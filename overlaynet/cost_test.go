package overlaynet_test

import (
	"fmt"
	"testing"

	"github.com/dhow-project/dhow/overlaynet"
	"github.com/dhow-project/dhow/stack"
)

// oneNetwork returns a Manager on fake drivers with one network. Every service in
// it has five remote tasks, and one local task while there are any to place.
func oneNetwork(t testing.TB, services, local int) (*source, *overlaynet.Manager) {
	def := span("front", 1)
	def.Subnets, def.Virtual = []stack.Subnet{{CIDR: "10.70.0.0/16"}}, []string{"10.71.0.0/16"}
	src := newSource(def)
	src.cluster(10)
	src.edit("front", func(d *stack.Directory) {
		for i := range services {
			d.Services = append(d.Services, stack.ServiceAddress{Service: fmt.Sprint("shop/s", i), IPv4: fmt.Sprintf("10.71.%d.%d", i/250, 1+i%250)})
		}
		for i := range 5 * services {
			d.Endpoints = append(d.Endpoints, remoteTask(fmt.Sprint("t", i), fmt.Sprint("n", 2+i%9), "front", fmt.Sprint("shop/s", i/5), fmt.Sprintf("10.70.%d.%d", 10+i/250, 1+i%250)))
		}
	})
	m := newKernel().manager(t, src)
	must(t, m.Restore(t.Context(), nil))
	for i := range local {
		sb := task(fmt.Sprint("c", i), fmt.Sprint("10.70.1.", 1+i))
		sb.PortGroup, sb.Ports = fmt.Sprint("shop/s", i), nil
		_, err := m.Connect(t.Context(), sb)
		must(t, err)
	}
	return src, m
}

func startAndStop(t testing.TB, m *overlaynet.Manager) {
	sb := task("new", "10.70.2.1")
	sb.PortGroup = "shop/s0"
	_, err := m.Connect(t.Context(), sb)
	must(t, err)
	m.SetReady(sb.ID, true)
	must(t, m.Disconnect(t.Context(), sb.ID))
}

// Starting a container allocates no more often in a large network than in a small one.
func TestStartsCostTheSame(t *testing.T) {
	allocs := func(services, local int) float64 {
		_, m := oneNetwork(t, services, local)
		return testing.AllocsPerRun(20, func() { startAndStop(t, m) })
	}
	if small, large := allocs(1, 1), allocs(1000, 100); large > 1.2*small {
		t.Errorf("%.0f allocations beside 5,100 tasks, %.0f beside six", large, small)
	}
}

// BenchmarkDecide measures the Manager without a kernel.
func BenchmarkDecide(b *testing.B) {
	for _, size := range []struct{ services, local int }{{5, 5}, {1000, 100}} {
		src, m := oneNetwork(b, size.services, size.local)
		base := src.dirs["front"]
		alternate := func(change func(*stack.Directory)) func(*testing.B) {
			return func(b *testing.B) {
				src.dirs["front"] = base
				src.edit("front", change)
				dirs := []*stack.Directory{src.dirs["front"], base}
				for i := 0; b.Loop(); i++ {
					src.dirs["front"] = dirs[i%2]
					must(b, m.RoundOnly(b.Context()))
				}
			}
		}
		b.Run(fmt.Sprint("local-start-stop/", size.services), func(b *testing.B) {
			for b.Loop() {
				startAndStop(b, m)
			}
		})
		b.Run(fmt.Sprint("remote-start-stop/", size.services), alternate(func(d *stack.Directory) { d.Endpoints = d.Endpoints[1:] }))
		b.Run(fmt.Sprint("remote-health/", size.services), alternate(func(d *stack.Directory) { d.Endpoints[0].Ready = false }))
	}
}
