package manage

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// SetPolicy sets a cluster's automatic upgrade policy. It resets the policy's progress, including any failure that had stopped it.
func (m *Manager) SetPolicy(ctx context.Context, actor, cluster string, settings client.Policy) (p fleet.Policy, err error) {
	c, err := m.Store.Cluster(ctx, cluster)
	if err != nil {
		return p, err
	}
	current, err := m.Store.Policy(ctx, c.ID)
	if err != nil {
		return p, err
	}
	// The caller was not shown a canary cluster outside their scope, and must not drop it by saving what they saw.
	keepCanary := settings.CanaryCluster == "" && settings.Channel != "" && !rights.ScopeOf(ctx).Contains(current.CanaryCluster)
	if keepCanary {
		settings.CanaryCluster = current.CanaryCluster
	}

	if p, err = NewPolicy(settings); err != nil {
		return p, err
	}
	if err := m.Store.CheckUnambiguous(ctx, c.ID, p.Canary); err != nil {
		return p, err
	}
	if p.CanaryCluster != "" && !keepCanary {
		canary, err := m.Store.Cluster(ctx, p.CanaryCluster)
		if err != nil {
			return p, err
		}
		if p.CanaryCluster = canary.ID; canary.ID == c.ID {
			return p, OwnCanaryError(c)
		}
	}
	for saved := false; !saved; {
		old, err := m.Store.Policy(ctx, c.ID)
		if err != nil {
			return p, err
		}
		p.ClusterID, p.Revision, p.Progress = c.ID, old.Revision, fleet.PolicyProgress{}
		if saved, err = m.Store.SavePolicy(ctx, p); err != nil {
			return p, err
		}
	}
	return p, m.Store.Audit(ctx, actor, "policy.set", "cluster", c.ID, "policy of "+c.Name+": "+p.Summary())
}

// NewPolicy converts and validates settings. CanaryCluster is still a name.
func NewPolicy(settings client.Policy) (p fleet.Policy, err error) {
	field.Copy(&p, settings)
	if p.Soak, err = fleet.ParseDuration(settings.Soak); err != nil {
		return p, err
	}
	return p, p.Validate()
}

func OwnCanaryError(c fleet.Cluster) error {
	return fleet.Errorf(fleet.Invalid, "cluster %s cannot wait for itself", c.Name).WithHint("specify another cluster, or canary nodes")
}

// PolicySettings converts p back to the settings that SetPolicy takes.
func PolicySettings(p fleet.Policy) client.Policy {
	settings := field.Convert[client.Policy](p)
	if p.Soak > 0 {
		settings.Soak = p.Soak.String()
	}
	return settings
}
