package probe

import (
	"context"
	"errors"
)

// measureMTU returns the size of the largest tunnel packet that passes between this
// node and peer in both directions. The size t.MTU is known to fail.
func (p *Prober) measureMTU(ctx context.Context, t Targets, peer Node, guess int) (int, error) {
	return largest(minSize, t.MTU, guess, func(size int) (bool, error) {
		got, err := p.exchange(ctx, Request{From: t.Self, To: peer, Checks: []Check{Tunnel, TunnelMTU}, Size: size, Thorough: true})
		if err != nil {
			return false, err
		}
		in, out := got.in[TunnelMTU], got.out[TunnelMTU]
		if in == "" && out == "" {
			return false, errors.New("the tunnel carries no packets")
		}
		return !in.failed() && !out.failed(), nil
	})
}

// largest bisects between a size that fits and one that does not. A correct guess is
// confirmed in two steps.
func largest(good, bad, guess int, fits func(size int) (bool, error)) (int, error) {
	for bad-good > 1 {
		size := (good + bad) / 2
		if good <= guess && guess < bad {
			size = max(guess, good+1)
		}
		ok, err := fits(size)
		switch {
		case err != nil:
			return 0, err
		case ok:
			good = size
		default:
			bad = size
		}
	}
	return good, nil
}
