package firewall

import (
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// AdmitsManager reports whether the rules in a cluster's machine configs let an address reach Talos' API.
func AdmitsManager(ingress fleet.ClusterIngress, from netip.Addr) bool {
	admits := func(role fleet.Ingress) bool {
		return len(role.Rules) == 0 || slices.ContainsFunc(role.Rules, func(r fleet.IngressRule) bool {
			return Service{Protocol: r.Protocol, Ports: r.Ports}.HasPort(fleet.TCP, TalosPort) && Contains(r.From, from)
		})
	}
	return admits(ingress.ControlPlanes) && admits(ingress.Workers)
}
