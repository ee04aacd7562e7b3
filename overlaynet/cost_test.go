package overlaynet_test

import (
	"fmt"
	"runtime"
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

// A start and a stop allocate the same, however many services and remote tasks the
// network has. They copy lists of its local endpoints, so the bytes are linear in
// those. A walk that allocates nothing shows only in BenchmarkDecide.
func TestStartsCostTheSame(t *testing.T) {
	cost := func(services, local int) (allocs, bytes float64) {
		const runs = 20
		_, m := oneNetwork(t, services, local)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		allocs = testing.AllocsPerRun(runs, func() { startAndStop(t, m) })
		runtime.ReadMemStats(&after)
		return allocs, float64(after.TotalAlloc-before.TotalAlloc) / (runs + 1) // AllocsPerRun warms up once
	}
	const perLocal = 64 // bytes: three states with two lists of pointers each, rounded up
	fewAllocs, fewBytes := cost(1, 1)
	for _, local := range []int{1, 100} {
		if allocs, bytes := cost(1000, local); allocs > 1.2*fewAllocs || bytes > 1.2*fewBytes+float64(perLocal*local) {
			t.Errorf("%.0f allocations and %.0f bytes beside 5,000 remote and %d local tasks; %.0f and %.0f beside six", allocs, bytes, local, fewAllocs, fewBytes)
		}
	}
}

// BenchmarkDecide measures the Manager without a kernel.
func BenchmarkDecide(b *testing.B) {
	for _, size := range []struct{ services, local int }{{5, 5}, {1000, 5}, {1000, 100}} {
		name := fmt.Sprintf("/services=%d/local=%d", size.services, size.local)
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
		b.Run("local-start-stop"+name, func(b *testing.B) {
			for b.Loop() {
				startAndStop(b, m)
			}
		})
		b.Run("local-start-stop-reap"+name, func(b *testing.B) {
			for b.Loop() {
				startAndStop(b, m)
				must(b, m.Round(b.Context()))
			}
		})
		b.Run("remote-start-stop"+name, alternate(func(d *stack.Directory) { d.Endpoints = d.Endpoints[1:] }))
		b.Run("remote-health"+name, alternate(func(d *stack.Directory) { d.Endpoints[0].Ready = false }))
	}
}
