package firewalls

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
)

const namedNodes = 5 // in a sentence about a group of nodes

// The values of client.FirewallService.On.
const (
	onControlPlanes = "control planes"
	onWorkers       = "workers"
	onAllNodes      = "all nodes"
)

// Report describes a cluster's firewall. Without unsaved settings it reads only records. With them it looks at the cluster,
// and reports what they would do. Settings that are refused are no error: the report has the reason.
func (o *Operations) Report(ctx context.Context, clusterRef string, unsaved *client.FirewallSettings) (client.Firewall, error) {
	c, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return client.Firewall{}, err
	}
	plan, refusal := o.planForReport(ctx, c, unsaved)
	if refusal != nil && fleet.KindOf(refusal) != fleet.Refused {
		return client.Firewall{}, refusal
	}

	r := client.Firewall{Cluster: c.Name, Settings: client.FirewallSettings(plan.Record.Settings), State: client.FirewallOff}
	if r.Settings.On {
		r.State = client.FirewallOn
	}
	r.Summary = r.State
	if plan.IsOn() {
		r.Services, r.Manager, r.Notes = firewallServices(plan.Plan), managerNetworks(plan.Facts.Manager), PlanNotes(plan)
		r.Nodes, r.Warnings = UnfilteredNodes(plan), PublishedPortWarnings(plan)
	}
	var providers []ProviderFirewall
	if refusal == nil {
		if providers, refusal = o.ProviderFirewalls(ctx, plan); refusal != nil && fleet.KindOf(refusal) != fleet.Refused {
			return r, refusal
		}
		r.Providers = groupProviderFirewalls(providers)
	}
	if refusal != nil {
		r.State, r.Summary = client.FirewallRefused, "refused"
		r.Problem = &client.Problem{Text: refusal.Error(), Hint: fleet.HintOf(refusal), Kind: client.Kind(fleet.Refused)}
	}

	if unsaved != nil {
		r.Warnings = append(r.Warnings, accessWarnings(plan)...)
		return r, nil
	}
	err = o.addFirewallProgress(ctx, &r, plan, providers)
	addLockout(&r, plan)
	return r, err
}

// Settings returns a report with at least the saved settings and their warnings. It reads the nodes' records only if
// there can be a warning.
func (o *Operations) Settings(ctx context.Context, c fleet.Cluster) (client.Firewall, error) {
	record, err := o.Store.Firewall(ctx, c.ID)
	if err == nil && record.Settings.On && len(record.Network.Published) > 0 {
		return o.Report(ctx, c.ID, nil)
	}
	return client.Firewall{Settings: client.FirewallSettings(record.Settings)}, err
}

// addLockout corrects the report of a manager that is locked out: the plan's rules for the Talos API are not in effect.
func addLockout(r *client.Firewall, plan Plan) {
	address := plan.Lockout()
	if !address.IsValid() {
		return
	}
	err := lockoutError(address)
	r.Summary, r.Manager, r.Notes = "the manager is locked out", []string{address.String()}, nil
	r.Problem = &client.Problem{Text: err.Error(), Hint: fleet.HintOf(err), Kind: client.Kind(fleet.Refused)}
	if r.Operation == "" {
		r.State = client.FirewallPending
	}

	var admitted []netip.Prefix
	for _, m := range plan.Members {
		admitted = append(admitted, m.Running.TalosFrom...)
	}
	for i, s := range r.Services {
		if s.Name == firewall.TalosAPITitle {
			r.Services[i].From = cmp.Or(firewall.FormatNetworks(firewall.Merge(admitted)), client.CheckUnknown)
		}
	}
}

// planForReport returns a plan that has the settings also if they are refused.
func (o *Operations) planForReport(ctx context.Context, c fleet.Cluster, unsaved *client.FirewallSettings) (Plan, error) {
	if unsaved == nil {
		plan, err := o.LoadPlan(ctx, c.ID)
		if err != nil || !plan.IsOn() {
			return plan, err
		}
		return plan, o.CheckPlan(ctx, plan)
	}

	settings, err := firewall.Normalize(fleet.FirewallSettings(*unsaved))
	if err != nil {
		return Plan{}, err
	}
	plan, err := o.Preview(ctx, c.ID, settings)
	plan.Record.Settings = settings
	return plan, err
}

// addFirewallProgress says how far the saved settings are in effect.
func (o *Operations) addFirewallProgress(ctx context.Context, r *client.Firewall, plan Plan, providers []ProviderFirewall) error {
	last, err := o.LastUpdate(ctx, plan.Cluster.ID)
	if err != nil {
		return err
	}
	if r.State == client.FirewallRefused {
		r.Summary = "on, but the settings are invalid, so the nodes keep their current rules"
		return nil
	}

	var behind, inherited []string
	for _, f := range providers { // one for each member
		switch isManaged := last.ID != "" || plan.IsOn(); {
		case isManaged && (plan.IsBehind(f.Member) || !f.InEffect):
			behind = append(behind, f.Member.Name)
		case !isManaged && f.Member.Running.Ingress != "":
			inherited = append(inherited, f.Member.Name)
		}
	}
	if len(inherited) > 0 {
		r.Nodes = append(r.Nodes, client.FirewallNodes{Servers: inherited, Says: "A previous manager's rules are still active on " +
			fleet.JoinTruncated(inherited, namedNodes) + ", and block new nodes. Enable the firewall to replace them."})
	}
	if len(behind) > 0 {
		r.Nodes = append(r.Nodes, client.FirewallNodes{Servers: behind, Says: "Not updated yet: " + fleet.JoinTruncated(behind, namedNodes) + "."})
	}

	switch {
	case last.ID != "" && !last.State.IsFinal():
		r.State, r.Summary, r.Operation = client.FirewallUpdating, r.State+", being updated", last.ID
	case last.ID != "" && last.State != fleet.Succeeded:
		r.State, r.Summary, r.Operation = client.FirewallStopped, r.State+", but its update has stopped", last.ID
		r.Problem = &client.Problem{Text: cmp.Or(last.Error, "the update was cancelled"), Hint: last.Hint, Kind: client.Kind(fleet.Refused)}
	case len(behind) > 0 || !plan.IsStored():
		r.State, r.Summary = client.FirewallPending, r.State+", but not in effect everywhere yet"
	}
	return nil
}

// firewallServices returns a row for each service, and one for all other ports. A service of both roles has one row.
func firewallServices(plan firewall.Plan) (rows []client.FirewallService) {
	row := func(s firewall.Service, on string) client.FirewallService {
		return client.FirewallService{Name: s.Title, On: on, Ports: s.PortsText(), From: s.Who, Own: s.Own}
	}
	for _, s := range plan.ControlPlanes {
		rows = append(rows, row(s, onControlPlanes))
	}
	for _, s := range plan.Workers {
		if i := slices.Index(rows, row(s, onControlPlanes)); i >= 0 {
			rows[i].On = onAllNodes
		} else {
			rows = append(rows, row(s, onWorkers))
		}
	}
	return append(rows, client.FirewallService{Name: "SSH and all else", On: onAllNodes, From: "closed"})
}

func managerNetworks(m firewall.Manager) (all []string) {
	if m.Unknown != "" {
		return nil
	}
	for _, p := range m.Networks {
		all = append(all, firewall.FormatNetwork(p))
	}
	return all
}

// UnfilteredNodes groups the nodes that get none of Talos' rules by the reason.
func UnfilteredNodes(plan Plan) (groups []client.FirewallNodes) {
	byReason := map[string][]string{}
	for _, m := range plan.Members {
		if reason := plan.Misfit(m); reason != "" {
			byReason[reason] = append(byReason[reason], m.Name)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		says := fmt.Sprintf("Talos does not filter traffic on %s: %s.", fleet.JoinTruncated(byReason[reason], namedNodes), reason)
		groups = append(groups, client.FirewallNodes{Servers: byReason[reason], Unfiltered: true, Reason: reason, Says: says})
	}
	return groups
}

// PlanNotes returns the notes of a plan, and names the nodes on which more may be open than it says.
func PlanNotes(plan Plan) []string {
	var foreign, patched []string
	for _, m := range plan.Members {
		if m.IsUnadopted() {
			foreign = append(foreign, m.Name)
		} else if m.Running.OtherRules > 0 && plan.Misfit(m) == "" {
			patched = append(patched, m.Name)
		}
	}
	for _, n := range plan.Record.Network.Strangers {
		foreign = append(foreign, n.Name)
	}

	notes := slices.Clone(plan.Notes)
	if plan.IsOn() && len(foreign) > 0 {
		notes = append(notes, "Nodes that are not adopted are allowed in, but get no Talos rules: "+fleet.JoinTruncated(foreign, namedNodes)+".")
	}
	if plan.IsOn() && len(patched) > 0 {
		notes = append(notes, "Patches add custom rules, which may open more ports, on "+fleet.JoinTruncated(patched, namedNodes)+".")
	}
	return notes
}

// groupProviderFirewalls returns each set of rules once, with its servers.
func groupProviderFirewalls(all []ProviderFirewall) (groups []client.ProviderFirewall) {
	providers := map[fleet.Provider]string{fleet.HetznerRobot: "Robot firewall", fleet.HetznerCloud: "Cloud firewall"}
	roles := map[fleet.Role]string{fleet.ControlPlane: onControlPlanes, fleet.Worker: onWorkers}
	for _, f := range all {
		if !f.IsOn() {
			continue
		}
		g := client.ProviderFirewall{Title: providers[f.Member.Provider] + " on " + roles[f.Member.Assignment.Role], Notes: f.Notes}
		for _, rule := range f.Rules {
			g.Rules = append(g.Rules, rule.Name+": "+rule.String())
		}
		i := slices.IndexFunc(groups, func(other client.ProviderFirewall) bool {
			return other.Title == g.Title && slices.Equal(other.Rules, g.Rules) && slices.Equal(other.Notes, g.Notes)
		})
		if i < 0 {
			i, groups = len(groups), append(groups, g)
		}
		groups[i].Servers = append(groups[i].Servers, f.Member.Name)
	}
	slices.SortStableFunc(groups, func(a, b client.ProviderFirewall) int { // Robot before Cloud, then by role
		return cmp.Or(cmp.Compare(b.Title[0], a.Title[0]), cmp.Compare(a.Title, b.Title))
	})
	return groups
}
