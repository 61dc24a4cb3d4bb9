package firewalls

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Set saves the settings of a cluster's firewall, and returns the update that puts them into effect. It saves nothing if
// they are refused.
func (o *Operations) Set(ctx context.Context, actor, clusterRef string, settings fleet.FirewallSettings) (fleet.Operation, error) {
	plan, err := o.Preview(ctx, clusterRef, settings)
	if err != nil {
		return fleet.Operation{}, err
	}
	c, settings := plan.Cluster, plan.Record.Settings
	if err := o.Store.Edit(ctx, "set the firewall of "+c.Name, nil, func(e *store.Edit) error { return e.SetFirewallSettings(ctx, c.ID, settings) }); err != nil {
		return fleet.Operation{}, err
	}
	if err := o.Audit(ctx, actor, "firewall.set", "cluster", c.ID, "firewall of "+c.Name+": "+firewall.Summary(settings)); err != nil {
		return fleet.Operation{}, err
	}
	return o.StartUpdate(ctx, actor, c.ID)
}

// Preview returns the plan for unsaved settings, from a fresh look at the cluster. To switch it off needs no such look.
func (o *Operations) Preview(ctx context.Context, clusterRef string, settings fleet.FirewallSettings) (Plan, error) {
	c, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return Plan{}, err
	}
	record, err := o.Store.Firewall(ctx, c.ID)
	if err != nil {
		return Plan{}, err
	}
	wasOn := record.Ingress.ControlPlanes.Hash != ""
	if record.Settings, err = firewall.Normalize(settings); err != nil {
		return Plan{}, err
	}

	var publishedErr error
	if settings.On {
		if err := o.MeasureManager(ctx, c); err != nil {
			return Plan{}, err
		}
		if network, err := o.ObserveClusterNetwork(ctx, c, record); err == nil {
			record.Network = network
			record.Network.Published, publishedErr = o.publishedPorts(ctx, c)
		} else if !wasOn { // with a firewall, the change may be what brings Kubernetes back
			return Plan{}, unknownNetworkError(c, err)
		}
	}
	plan, err := o.PlanFor(ctx, c, record)
	if err != nil {
		return plan, err
	}
	if publishedErr != nil {
		plan.Notes = append(plan.Notes, "Kubernetes did not list its services and pods, so ports that they publish may be closed without a warning.")
	}
	if err := o.CheckPlan(ctx, plan); err != nil {
		return plan, err
	}
	err = o.previewRobotFirewalls(ctx, &plan)
	return plan, err
}

// unknownNetworkError returns the refusal to switch a firewall on without knowing the cluster's CNI and nodes.
func unknownNetworkError(c fleet.Cluster, err error) error {
	return fleet.Errorf(fleet.Refused, "Kubernetes did not report the CNI and nodes of %s, so the firewall could cut them off: %w", c.Name, err).
		WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).WithHint("check the nodes: %s", fleet.Command("cluster health", c.Name))
}

// CheckPlan refuses a plan that would shut the manager out, or that a provider cannot hold.
func (o *Operations) CheckPlan(ctx context.Context, plan Plan) error {
	addresses, err := o.Store.ManagerAddresses(ctx, plan.Cluster.ID)
	if err != nil {
		return err
	}
	for _, a := range firewall.AddressesInUse(addresses, o.Now()) {
		switch {
		case !a.Seen.IsValid() || plan.Allows(fleet.Worker, fleet.TCP, firewall.TalosPort, a.Seen):
		case a.Host == o.Host && a.Seen == a.Local:
			return shutOutError(plan.Cluster, a.Seen.String())
		default: // another replica, or the manager before a move
			expiry := a.LastAt.Add(firewall.AddressInUseFor).UTC().Format("15:04 MST")
			return shutOutError(plan.Cluster, fmt.Sprintf("%s (if it no longer uses that address, it expires at %s)", a.Seen, expiry))
		}
	}
	return o.checkProviderFirewalls(ctx, plan)
}

// shutOutError returns the refusal of settings that do not name an address of the manager.
func shutOutError(c fleet.Cluster, address string) error {
	return fleet.Errorf(fleet.Refused, "the manager would lock itself out of %s: nodes see it at %s, which is outside the manager CIDRs", c.Name, address).
		WithHint("add that address to them, or detect it automatically: %s", fleet.Command("cluster firewall", c.Name, "on", "--manager-cidr", "measured"))
}
