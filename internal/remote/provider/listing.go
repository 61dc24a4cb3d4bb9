package provider

import (
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Records returns the listed servers as records without IDs. Their VSwitchID is the provider's.
func (l Listing) Records(p fleet.Provider) []fleet.Server {
	out := make([]fleet.Server, 0, len(l.Servers))
	for _, s := range l.Servers {
		out = append(out, fleet.Server{
			Provider: p, ProviderID: s.ProviderID, Name: s.Name, Product: s.Product, Location: s.Location,
			Architecture: s.Architecture, Status: s.Status, Power: s.Power, Locked: s.Locked, Cancelled: s.Cancelled,
			IPv4: s.IPv4, IPv6: hostAddress(p, s.IPv6Net), IPv6Net: s.IPv6Net, VSwitchID: s.VSwitch, InNetwork: s.InNetwork, CreatedAt: s.CreatedAt,
		})
	}
	return out
}

// hostAddress returns a server's address in its /64: ::1 in the Cloud, and ::2 in Robot's rescue system and Robot's own installations.
func hostAddress(p fleet.Provider, network string) string {
	prefix, err := netip.ParsePrefix(network)
	if err != nil {
		return ""
	}
	host := prefix.Masked().Addr().Next()
	if p == fleet.HetznerRobot {
		host = host.Next()
	}
	return host.String()
}
