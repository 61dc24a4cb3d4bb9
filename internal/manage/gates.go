package manage

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/talos-manager/talos-manager/internal/expression"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetGate stores a gate for a cluster's roll-outs, replacing any gate of the same name.
func (m *Manager) SetGate(ctx context.Context, actor, cluster string, g fleet.Gate) (fleet.Gate, error) {
	c, err := m.Store.Cluster(ctx, cluster)
	if err != nil {
		return g, err
	}
	g.ClusterID = c.ID
	if err := g.Normalize(); err != nil {
		return g, err
	}
	if g.Check == fleet.GateObject {
		if _, err := expression.Compile(g.Expression); err != nil {
			return g, err
		}
		if _, err := labels.Parse(g.Selector); err != nil {
			return g, fleet.Errorf(fleet.Invalid, "gate %s: selector %q: %w", g.Name, g.Selector, err).WithHint("write it as for kubectl: app=web,tier!=test")
		}
	}
	if err := m.Store.SetGate(ctx, g); err != nil {
		return g, err
	}
	return g, m.Store.Audit(ctx, actor, "gate.set", "cluster", c.ID, fmt.Sprintf("roll-outs of %s wait until %s", c.Name, g.Description()))
}

// RemoveGate deletes a gate, so that roll-outs no longer wait for it.
func (m *Manager) RemoveGate(ctx context.Context, actor, cluster, name string) error {
	c, err := m.Store.Cluster(ctx, cluster)
	if err != nil {
		return err
	}
	if err := m.Store.RemoveGate(ctx, c.ID, name); err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, "gate.remove", "cluster", c.ID, fmt.Sprintf("roll-outs of %s do not wait for %s any more", c.Name, name))
}
