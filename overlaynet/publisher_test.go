package overlaynet_test

import (
	"testing"

	"github.com/dhow-project/dhow/stack"
)

func TestAHostBindingNeverWidens(t *testing.T) {
	private := span("private", 2)
	private.DriverOpts = map[string]string{"com.docker.network.bridge.host_binding_ipv4": "127.0.0.1"}
	src, k := newSource(span("front", 1)), newKernel()
	src.cluster(3)
	src.edit("", func(d *stack.Directory) {
		d.Published = []stack.Published{{Service: "shop/web", Ports: []stack.Port{{HostPort: 8080, ContainerPort: 80}}}}
	})
	m := k.manager(t, src)
	must(t, m.Restore(t.Context(), nil))
	want := func(what string, lines ...string) {
		t.Helper()
		must(t, m.Round(t.Context()))
		wantShow(t, k, what, lines...)
	}
	const loopback, everywhere = "port 127.0.0.1:8080", "port 0.0.0.0:8080"

	src.put("", remoteTask("t2", "n2", "private", "shop/web", "10.70.2.22"))
	want("the task arrives before its network", "!"+loopback, "!"+everywhere)
	src.set(private)
	want("the network arrives", loopback, "!"+everywhere)
	src.remove("private")
	src.put("", remoteTask("t3", "n3", "private", "shop/web", "10.70.2.23"))
	want("the network is unknown again", loopback, "!"+everywhere)
	src.put("", remoteTask("t1", "n2", "front", "shop/web", "10.70.1.22"))
	want("one task has moved to an open network", loopback, "!"+everywhere)
	src.take("", "t2")
	src.take("", "t3")
	want("all tasks have moved", "!"+loopback, everywhere)
}
