package hostgateway

import (
	"context"

	"github.com/moby/buildkit/client"
)

const (
	// Name stands for the host's address as a RUN step sees it.
	Name = "host-gateway"
	// Label is the worker label that holds the address. Docker uses the same one.
	Label = "org.mobyproject.buildkit.worker.moby.host-gateway-ip"
)

// Lookup asks the builder for the address. It returns "" if the builder has none.
func Lookup(ctx context.Context, c *client.Client) (string, error) {
	workers, err := c.ListWorkers(ctx)
	if err != nil {
		return "", err
	}
	for _, w := range workers {
		if ip := w.Labels[Label]; ip != "" {
			return ip, nil
		}
	}
	return "", nil
}
