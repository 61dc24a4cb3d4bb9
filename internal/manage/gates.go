package manage

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/expression"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

// SetGate stores a gate for a cluster's roll-outs, replacing any gate of the same name.
func (m *Manager) SetGate(ctx context.Context, actor, cluster string, g fleet.Gate) (fleet.Gate, error) {
	c, err := m.Store.Cluster(ctx, cluster)
	if err != nil {
		return g, err
	}
	g.ClusterID = c.ID
	if g, err = normalizeGate(g); err != nil {
		return g, err
	}
	if err := m.Store.SetGate(ctx, g); err != nil {
		return g, err
	}
	return g, m.Store.Audit(ctx, actor, "gate.set", "cluster", c.ID, DescribeGate(c, g))
}

// NewGate converts and validates the settings of a gate.
func NewGate(name string, settings client.NewGate) (g fleet.Gate, err error) {
	field.Copy(&g, settings)
	g.Name = name
	if g.StableFor, err = fleet.ParseDuration(settings.For); err != nil {
		return g, err
	}
	if g.Timeout, err = fleet.ParseDuration(settings.Within); err != nil {
		return g, err
	}
	return normalizeGate(g)
}

func normalizeGate(g fleet.Gate) (fleet.Gate, error) {
	if err := g.Normalize(); err != nil {
		return g, err
	}
	if g.Check == fleet.GateObject {
		if _, err := expression.Compile(g.Expression); err != nil {
			return g, err
		}
		if _, err := labels.Parse(g.Selector); err != nil {
			return g, fleet.Errorf(fleet.Invalid, "gate %s: selector %q: %w", g.Name, g.Selector, err).WithHint("use kubectl syntax: app=web,tier!=test")
		}
	}
	return g, nil
}

func DescribeGate(c fleet.Cluster, g fleet.Gate) string {
	return fmt.Sprintf("rollouts of %s wait until %s", c.Name, g.Description())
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
	return m.Store.Audit(ctx, actor, "gate.remove", "cluster", c.ID, DescribeGateRemoval(c, name))
}

func DescribeGateRemoval(c fleet.Cluster, name string) string {
	return fmt.Sprintf("rollouts of %s no longer wait for %s", c.Name, name)
}
