package firewalls

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
)

const namedPublishers = 10 // the others are counted

// PublishedPortWarnings returns a warning for each service or pod that listens on a port of the nodes which no rule opens.
func PublishedPortWarnings(plan Plan) (warnings []client.FirewallWarning) {
	services := slices.Concat(plan.Workers, plan.ControlPlanes)
	closed := map[string][]fleet.PublishedPort{}
	for _, p := range plan.Record.Network.Published {
		if !slices.ContainsFunc(services, func(s firewall.Service) bool { return s.HasPort(p.Protocol, p.Port) }) {
			closed[p.Owner] = append(closed[p.Owner], p)
		}
	}

	taken := map[string]bool{} // an own port replaces one of the same name
	for _, s := range services {
		taken[s.Title] = s.Own
	}
	for i, owner := range slices.Sorted(maps.Keys(closed)) {
		if i == namedPublishers {
			return append(warnings, client.FirewallWarning{Text: fmt.Sprintf("More services and pods with closed ports: %d.", len(closed)-i)})
		}
		warnings = append(warnings, publisherWarning(owner, closed[owner], taken))
	}
	return warnings
}

func publisherWarning(owner string, published []fleet.PublishedPort, taken map[string]bool) (w client.FirewallWarning) {
	var texts []string
	for _, protocol := range []fleet.Protocol{fleet.TCP, fleet.UDP} {
		s := firewall.Service{Protocol: protocol}
		for _, p := range published {
			if p.Protocol == protocol {
				s.Ports = append(s.Ports, fleet.Port(p.Port))
			}
		}
		if s.Ports = firewall.MergePorts(s.Ports); len(s.Ports) > 0 {
			texts, w.Ports = append(texts, s.PortsText()), append(w.Ports, newPortName(owner, taken)+": "+s.PortsText())
		}
	}
	w.Text = fmt.Sprintf("Closed, but published by %s: %s.", owner, strings.Join(texts, " and "))
	return w
}

var portNamePattern = regexp.MustCompile(`[a-z](?:[-a-z0-9]{0,22}[a-z0-9])?`)

// newPortName returns a name such as "nginx" for the owner "service ingress/nginx", and marks it as taken.
func newPortName(owner string, taken map[string]bool) string {
	base := portNamePattern.FindString(owner[strings.LastIndexAny(owner, "/ ")+1:] + ".port")
	name := base
	for n := 2; taken[name]; n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	taken[name] = true
	return name
}

// accessWarnings says who loses access to the APIs of a cluster.
func accessWarnings(plan Plan) (warnings []client.FirewallWarning) {
	s, manager := plan.Record.Settings, managerNetworks(plan.Facts.Manager)
	if !plan.IsOn() || len(manager) == 0 { // both APIs stay open to all
		return nil
	}
	warn := func(format string, args ...any) {
		warnings = append(warnings, client.FirewallWarning{Text: fmt.Sprintf(format, args...)})
	}

	if len(s.Kubernetes) > 0 {
		warn("kubectl will only work from the manager's host and the Kubernetes API CIDRs.")
	}
	if len(s.Talos) > 0 {
		return warnings
	}
	warn("talosctl stops working on users' machines, unless the Talos API CIDRs include them.")
	if len(manager) == 1 && plan.Facts.Manager.Networks[0].IsSingleIP() {
		warn("If the manager loses %s, its only address, the Talos API is unreachable. Add a second Talos API CIDR as a fallback.", manager[0])
	}
	return warnings
}
