package manage

import (
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Proposal is a suggested node name and private address for a server.
type Proposal struct {
	Hostname  string // unique in the cluster
	PrivateIP string // free in the cluster's private network; "" if there is no network or it is full
}

// ProposeAssignments suggests an unused node name and private address for each server in a cluster with the given members.
// A member keeps its own. Nothing is validated or stored: Assign does that.
func ProposeAssignments(c fleet.Cluster, members, servers []fleet.Server) []Proposal {
	names, addresses := map[string]bool{}, map[netip.Addr]bool{}
	take := func(hostname, address string) {
		names[hostname] = true
		if ip, err := netip.ParseAddr(address); err == nil {
			addresses[ip] = true
		}
	}
	for _, s := range members {
		take(s.Hostname(), s.Assignment.PrivateIP)
	}

	all := make([]Proposal, len(servers))
	for i, s := range servers {
		if a := s.Assignment; a.Assigned() && a.ClusterID == c.ID {
			all[i] = Proposal{Hostname: s.Hostname(), PrivateIP: a.PrivateIP}
		} else {
			all[i] = Proposal{Hostname: fleet.FreeNodeName(names, s.Name), PrivateIP: freeAddress(c.PrivateNetwork, addresses)}
		}
		take(all[i].Hostname, all[i].PrivateIP)
	}
	return all
}

// freeAddress returns the address after the highest taken one, or else the lowest free one. It skips the network's first
// address, which is the gateway when Hetzner couples a vSwitch to a Cloud network.
func freeAddress(network string, taken map[netip.Addr]bool) string {
	p, err := netip.ParsePrefix(network)
	if err != nil {
		return ""
	}
	highest := p.Masked().Addr().Next()
	for ip := range taken {
		if p.Contains(ip) && highest.Less(ip) {
			highest = ip
		}
	}
	if ip := highest.Next(); isUsableAddress(p, ip) {
		return ip.String()
	}
	for ip := p.Masked().Addr().Next().Next(); isUsableAddress(p, ip); ip = ip.Next() {
		if !taken[ip] {
			return ip.String()
		}
	}
	return ""
}

// isUsableAddress reports whether ip is in p and is not its IPv4 broadcast address.
func isUsableAddress(p netip.Prefix, ip netip.Addr) bool {
	return p.Contains(ip) && (ip.Is6() || p.Contains(ip.Next()))
}
