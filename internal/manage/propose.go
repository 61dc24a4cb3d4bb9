package manage

import (
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Proposal is a suggested assignment for a server.
type Proposal struct {
	Role      fleet.Role
	Hostname  string // unique in the cluster
	PrivateIP string // free in the cluster's private network; "" if there is no network or it is full
}

// ProposeAssignments suggests an assignment for each server in a cluster with the given members. A server already in the cluster
// keeps its assignment. The others get the role that their name suggests, a free hostname and a free address; one becomes a
// control plane if the cluster has none. Nothing is validated or stored: Assign does that.
func ProposeAssignments(c fleet.Cluster, members, servers []fleet.Server) []Proposal {
	names, addresses, planes := map[string]bool{}, map[netip.Addr]bool{}, 0
	take := func(hostname, address string, role fleet.Role) {
		names[hostname] = true
		if ip, err := netip.ParseAddr(address); err == nil {
			addresses[ip] = true
		}
		if role == fleet.ControlPlane {
			planes++
		}
	}
	for _, s := range members {
		take(s.Hostname(), s.Assignment.PrivateIP, s.Assignment.Role)
	}

	all := make([]Proposal, len(servers))
	for i, s := range servers {
		a := s.Assignment
		if a.ClusterID == c.ID {
			all[i] = Proposal{Role: a.Role, Hostname: s.Hostname(), PrivateIP: a.PrivateIP}
		} else {
			all[i] = Proposal{Role: fleet.GuessRole(s.Name), Hostname: fleet.FreeNodeName(names, s.Name), PrivateIP: freeAddress(c.PrivateNetwork, addresses)}
		}
		take(all[i].Hostname, all[i].PrivateIP, all[i].Role)
	}

	for i, s := range servers {
		if planes == 0 && s.Assignment.ClusterID != c.ID {
			all[i].Role = fleet.ControlPlane
			break
		}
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
