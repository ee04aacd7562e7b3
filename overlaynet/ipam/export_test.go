package ipam

// Used returns how many addresses are taken, the gateways and reserved ones included.
func (n *Network) Used() int {
	sum := 0
	for _, s := range n.subnets {
		sum += len(s.used)
	}
	return sum
}
