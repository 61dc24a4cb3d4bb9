package firewalls

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
)

// KeepRulesOnOldTalos leaves the ports of optional features closed if opening them would cost a node all its rules,
// because its Talos loads only a few. No user confirms those ports. It never closes one that is open already.
func (p *Plan) KeepRulesOnOldTalos() {
	losesRules := func(m Member) bool { return m.Running.Ingress != "" && p.Misfit(m) != "" }
	if !slices.ContainsFunc(p.Members, losesRules) {
		return
	}
	lean := *p
	lean.Facts.HostDNS, lean.Facts.ControlPlaneListeners, lean.Facts.WorkerListeners = false, nil, nil
	lean.Plan, _ = firewall.NewPlan(p.Record.Settings, lean.Facts) // these facts cause no refusal
	lean.Ingress = lean.Plan.Ingress()
	i := slices.IndexFunc(p.Members, func(m Member) bool { return losesRules(m) && lean.Misfit(m) == "" })
	if i < 0 {
		return
	}
	node := p.Members[i]

	var closed []string
	for role, services := range map[fleet.Role][]firewall.Service{fleet.ControlPlane: p.ControlPlanes, fleet.Worker: p.Workers} {
		for _, s := range services {
			switch {
			case opensPortOf(lean.Ingress.Of(role), s) || !opensPortOf(p.Ingress.Of(role), s):
			case opensPortOf(p.Record.Ingress.Of(role), s):
				return
			default:
				closed = append(closed, s.Title)
			}
		}
	}
	slices.Sort(closed)
	lean.Notes = append(lean.Notes, "The ports of optional features ("+strings.Join(slices.Compact(closed), ", ")+
		") stay closed until you upgrade "+node.Name+": "+p.Misfit(node)+".")
	*p = lean
}

func opensPortOf(ingress fleet.Ingress, s firewall.Service) bool {
	return slices.ContainsFunc(ingress.Rules, func(r fleet.IngressRule) bool {
		open := firewall.Service{Protocol: r.Protocol, Ports: r.Ports}
		return slices.ContainsFunc(s.Ports, func(p fleet.PortRange) bool { return open.HasPort(s.Protocol, p.First) })
	})
}
