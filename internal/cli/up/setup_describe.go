package up

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
)

// planLines is the text of a plan.
type planLines []string

// add appends a titled row, unless it has no values.
func (p *planLines) add(title string, values ...string) {
	const indent = 18
	if text := term.WrapText(strings.Join(values, ", "), term.MaxTextWidth-indent); text != "" {
		text = strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", indent))
		*p = append(*p, fmt.Sprintf("  %-*s%s", indent-2, title, text))
	}
}

func (p *planLines) addResources(q client.Quote) {
	for _, r := range q.Resources {
		cost := resourceplan.FormatPrice(r.Monthly)
		if fleet.IsAmount(r.Monthly.Net) {
			cost += " net per month"
		}
		p.add(strings.ReplaceAll(r.Kind, "-", " "), r.Name, r.Details, cost)
	}
}

func (p *planLines) addSetup(s SetupFlags) {
	p.add("Talos", s.TalosVersion)
	p.add("Kubernetes", s.KubernetesVersion)
	p.add("CNI", s.CNI)
	p.add("add-ons", s.Addons...)
	p.add("patches", lists.Map(s.Patches, func(patch client.Patch) string { return patch.Name })...)
	if s.ScheduleOnControlPlanes {
		p.add("workloads", "run on the control planes. To prevent that, add --schedule-on-control-planes=false")
	}
	if s.Firewall {
		p.add("firewall", "enabled: allows only the Kubernetes API and required manager and node traffic. "+
			"To disable it, add --firewall=false")
	}
}

// describeOffer lists what the production setup adds to the plain quote.
func describeOffer(s SetupFlags, production, plain client.Quote) string {
	var lines planLines
	lines.addResources(production)
	for _, name := range s.Addons {
		builtin, _ := addon.Lookup(name)
		lines.add(name, builtin.Description)
	}
	lines.add("monthly cost", fleet.Price(production.Monthly).String()+" in total", "instead of "+plain.Monthly.Net+" net")
	return strings.Join(lines, "\n")
}

// addRoleWarnings says what the cluster cannot do with its numbers of control planes and workers, and which flag helps.
func (u *upRun) addRoleWarnings(plan *client.ResourcePlan, w upWork) {
	s, planes := u.flags.Setup, w.countRole(client.ControlPlane)
	runsPods := w.countRole(client.Worker) > 0 || s.ScheduleOnControlPlanes || w.acceptsPods
	if isQuoted := w.quote.NewCluster && w.quote.Plan != nil; !isQuoted {
		wantsOne := planes == 1 && !s.Production // and knows what that means
		if wantsOne {
			planes = 0
		}
		plan.Warnings = slices.Concat(plan.Warnings, clusterspec.Warnings(planes, runsPods))
	}

	if planes >= placement.ControlPlanes && w.quote.NewCluster && !s.CreateLoadBalancer {
		plan.Notes = append(plan.Notes, "To start with an API load balancer, add --create-load-balancer to this command.")
	}
	switch {
	case runsPods:
	case u.cluster.ID == "":
		plan.Notes = append(plan.Notes, "To run pods on the control planes, add --schedule-on-control-planes.")
	default:
		plan.Notes = append(plan.Notes, "To run pods on the control planes, apply the recipe control-plane-workloads.")
	}
}
