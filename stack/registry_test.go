package stack

import "testing"

func TestRegistryHost(t *testing.T) {
	for address, want := range map[string]string{
		"registry.example:5000":                     "registry.example:5000",
		"http://registry.example/v2/":               "registry.example",
		"https://index." + DefaultRegistry + "/v1/": DefaultRegistry,
		"registry-1." + DefaultRegistry:             DefaultRegistry,
	} {
		if got := RegistryHost(address); got != want {
			t.Errorf("RegistryHost(%q) = %q, want %q", address, got, want)
		}
	}
}
