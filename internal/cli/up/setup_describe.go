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
		cost := "free"
		if price := fleet.Price(r.Monthly); price.Exceeds(fleet.Price{Net: "0", Currency: price.Currency}) {
			cost = price.Net + " " + price.Currency + " net per month"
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
	for _, note := range production.Notes {
		if !slices.Contains(plain.Notes, note) {
			lines = append(lines, "", term.WrapText(note, term.MaxTextWidth))
		}
	}
	return strings.Join(lines, "\n")
}

// roleWarnings returns what the cluster cannot do with its numbers of control planes and workers.
func (u *upRun) roleWarnings(w upWork) (warnings []string) {
	s := u.flags.Setup
	switch planes := w.countRole(client.ControlPlane); {
	case planes == 2:
		warnings = append(warnings, "Warning: with two control planes, losing either one stops the cluster. Use one or three.")
	case planes == 1 && s.Production:
		warnings = append(warnings, "Warning: with one control plane, the cluster is not highly available. That needs three.")
	case planes >= 3 && w.quote.NewCluster && !s.CreateLoadBalancer:
		warnings = append(warnings, "To start with an API load balancer, add --create-load-balancer to this command.")
	}
	if w.countRole(client.Worker) > 0 || s.ScheduleOnControlPlanes || w.acceptsPods {
		return warnings
	}

	text := "Warning: the cluster has no worker, and by default control planes do not run your pods"
	if u.cluster.ID != "" { // its patches may allow that already
		return append(warnings, text+". The recipe control-plane-workloads changes that.")
	}
	if slices.Contains(s.Addons, client.AddonCloudController) {
		text += ", so load balancers have no targets"
	}
	return append(warnings, text+". To change that, add --schedule-on-control-planes.")
}
