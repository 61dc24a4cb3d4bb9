package hetzner

import (
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// publicAddresses are the primary IPs of a server.
type publicAddresses struct {
	ipv4 netip.Addr
	ipv6 netip.Prefix
}

// takeAddresses returns the addresses for a new server. Hetzner often reuses those of a server that was just deleted. The
// simulator always does, in any project.
func (cl *Cloud) takeAddresses(id int64) (netip.Addr, netip.Prefix) {
	last := len(cl.freeAddresses) - 1
	if last < 0 {
		return cl.o.Addresses(id)
	}
	free := cl.freeAddresses[last]
	cl.freeAddresses = cl.freeAddresses[:last]
	return free.ipv4, free.ipv6
}

// releaseAddresses frees the addresses of a machine that has left the world.
func (cl *Cloud) releaseAddresses(m *world.Machine) {
	if m.IPv4.IsValid() && m.IPv6Net.IsValid() {
		cl.freeAddresses = append(cl.freeAddresses, publicAddresses{m.IPv4, m.IPv6Net})
	}
}
