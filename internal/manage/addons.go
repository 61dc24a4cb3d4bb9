package manage

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Addons lists a cluster's add-ons with their problems, and the built-in ones that it can install.
func (m *Manager) Addons(ctx context.Context, clusterRef string) (list []client.Addon, err error) {
	c, err := m.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return nil, err
	}
	all, err := m.Store.AllAddons(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(a fleet.Addon) bool { return a.State == fleet.AddonRemoved })
	for _, b := range addon.Builtins() {
		isListed := slices.ContainsFunc(all, func(a fleet.Addon) bool { return a.Name == b.Name })
		if !isListed && (!b.IsCNI || c.BootstrappedAt.IsZero()) {
			available := fleet.Addon{Name: b.Name}
			available.AddonSource = fleet.AddonSource(b.Source)
			all = append(all, available)
		}
	}
	SortAddons(all)

	problems, checkErr := m.Hooks.AddonProblems(ctx, c)
	for _, a := range all {
		out := describeAddon(ctx, a)
		if a.State == fleet.AddonDetached { // its new owner may run another version or token
			out.Recommended, out.Warnings, out.Problems = "", nil, nil
			list = append(list, out)
			continue
		}
		if a.State == fleet.AddonInstalled {
			out.Problems = problems[a.Name]
			if checkErr != nil {
				out.Problems = []string{"cannot check its pods: " + checkErr.Error()}
			}
		}
		if m.hasOutdatedToken(ctx, a) {
			out.Warnings = append(out.Warnings, "the account's token was rotated: upgrade the add-on to use the new one")
		}
		out.Warnings = slices.Concat(out.Warnings, m.firewallWarnings(ctx, c, a), kubernetesWarnings(c, a))
		list = append(list, out)
	}
	return list, nil
}

func kubernetesWarnings(c fleet.Cluster, a fleet.Addon) []string {
	if b, _ := addon.Lookup(a.Name); a.IsManaged() {
		return b.KubernetesWarnings(a.Version, c.KubernetesVersion)
	}
	return nil
}

// firewallWarnings warns if the cloud controller's load balancers cannot reach the nodes.
func (m *Manager) firewallWarnings(ctx context.Context, c fleet.Cluster, a fleet.Addon) []string {
	if a.Name != client.AddonCloudController || !IsWanted(a) || c.BootstrappedAt.IsZero() {
		return nil
	}
	record, firewallErr := m.Store.Firewall(ctx, c.ID)
	layer, layerErr := m.Store.Layer(ctx, fleet.ScopeCluster, c.ID)
	if err := cmp.Or(firewallErr, layerErr); err != nil {
		return []string{"cannot check the firewall: " + err.Error()}
	}
	if layer.NodeNetwork().IsValid() || !firewall.ClosesNodePorts(record.Settings) {
		return nil
	}
	return []string{nodePortsWarning(c.Name)}
}

func nodePortsWarning(cluster string) string {
	return fleet.Advicef(
		"Without a private network, the firewall blocks the load balancers of Services. To open the node ports: %s",
		fleet.Command("firewall enable", cluster, "--port", "nodeports")).Text
}

// SortAddons puts the built-in add-ons first, in install order.
func SortAddons(all []fleet.Addon) {
	builtins := addon.Builtins()
	rank := func(a fleet.Addon) int {
		if i := slices.IndexFunc(builtins, func(b addon.Builtin) bool { return b.Name == a.Name }); i >= 0 {
			return i
		}
		return len(builtins)
	}
	slices.SortStableFunc(all, func(a, b fleet.Addon) int { return rank(a) - rank(b) })
}

func describeAddon(ctx context.Context, a fleet.Addon) client.Addon {
	b, _ := addon.Lookup(a.Name)
	out := client.Addon{
		Name: a.Name, AddonSource: client.AddonSource(a.AddonSource), Description: b.Description,
		State: client.AddonAvailable, HoldsToken: b.HoldsToken,
		Recommended: b.Recommended(a.Version), Warnings: b.Warnings(a.Version),
	}
	if a.IsManaged() || a.State == fleet.AddonDetached {
		out.State = string(a.State)
	}
	if a.Error != "" {
		out.Problems = []string{a.Error}
	}
	if rights.May(ctx, rights.Level{Role: rights.Reader, Secrets: true}, a.ClusterID) {
		out.Values = a.Values
	}
	return out
}

// CheckMayChangeAddon returns an error unless the caller may preview, change or retry an add-on.
func CheckMayChangeAddon(ctx context.Context, clusterID string, holdsToken bool) error {
	if holdsToken {
		clusterID = rights.Everywhere
	}
	return rights.CheckAction(ctx, "change-addon", clusterID)
}

// PlanAddon returns what ChangeAddon would do.
func (m *Manager) PlanAddon(
	ctx context.Context, clusterRef, name string, change client.AddonChange,
) (client.AddonPlan, error) {
	edit, err := m.prepareAddon(ctx, clusterRef, AddonRequest{name, change})
	if err != nil {
		return client.AddonPlan{}, err
	}
	return edit.Plans[0], nil
}

// ChangeAddon saves a change, and starts the operation that applies it. That is zero if nothing is applied now.
func (m *Manager) ChangeAddon(
	ctx context.Context, actor, clusterRef, name string, change client.AddonChange,
) (plan client.AddonPlan, op fleet.Operation, err error) {
	edit, err := m.prepareAddon(ctx, clusterRef, AddonRequest{name, change})
	if err != nil {
		return plan, op, err
	}
	if plan = edit.Plans[0]; change.Plan != "" && change.Plan != plan.ID {
		return plan, op, fleet.Errorf(fleet.Conflict, "the plan for add-on %s has changed since you reviewed it", name).
			WithHint("review it again")
	}
	if err := edit.Authorize(ctx); err != nil || plan.Unchanged {
		return plan, op, err
	}

	clusterID := edit.target.Cluster.ID
	err = m.Store.Edit(ctx, "save add-on "+name, nil, func(e *store.Edit) error {
		return edit.Save(ctx, e, actor, clusterID)
	})
	if err == nil && change.Action != client.AddonDetach {
		op, err = m.Hooks.StartAddons(ctx, actor, clusterID)
	}
	return plan, op, err
}

func (m *Manager) prepareAddon(ctx context.Context, clusterRef string, req AddonRequest) (*AddonEdit, error) {
	c, err := m.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return nil, err
	}
	return m.PrepareAddons(ctx, AddonTarget{Cluster: c}, req)
}

// IsWanted reports whether an add-on belongs in the files.
func IsWanted(a fleet.Addon) bool { return a.IsManaged() && a.State != fleet.AddonRemoving }
