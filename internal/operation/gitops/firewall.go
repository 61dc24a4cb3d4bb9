package gitops

import (
	"context"
	"reflect"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/store"
)

// stageFirewall only saves the settings. The reconciler starts the update, which stops if they do not fit the running cluster.
func (a *applier) stageFirewall(c fleet.Cluster, doc *client.FirewallSettings) (err error) {
	old := a.before.firewalls[c.ID]
	var s fleet.FirewallSettings
	if doc != nil {
		a.claimPart(c.ID, "firewall", false)
		if s, err = normalizeFirewall(fleet.FirewallSettings(*doc)); err != nil {
			return err
		}
	}
	if reflect.DeepEqual(s, old) || doc == nil && a.keepsPart(c.ID, c.Name, "firewall") {
		return nil
	}

	a.after.firewalls[c.ID] = s
	if warning := firewallWarning(c, old, s); warning != "" {
		a.warn("firewall", fleet.Errorf(fleet.Invalid, "the firewall of %s %s", c.Name, warning))
	}
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.SetFirewallSettings(ctx, c.ID, s) })
	a.addEvent("firewall.set", "cluster", c.ID, "firewall of "+c.Name+": "+firewall.Summary(s))
	return nil
}

// normalizeFirewall is like firewall.Normalize, and names the field of a mistake.
func normalizeFirewall(s fleet.FirewallSettings) (fleet.FirewallSettings, error) {
	if name, err := firewall.CheckFields(s); err != nil {
		return s, fleetfile.AtField("firewall."+name, err)
	}
	s, err := firewall.Normalize(s)
	return s, fleetfile.AtField("firewall", err)
}

// firewallWarning returns what a change of the settings does beyond the records, or "".
func firewallWarning(c fleet.Cluster, old, s fleet.FirewallSettings) string {
	switch {
	case !s.On && old.On:
		return "is disabled immediately: an update opens all ports of its nodes"
	case !s.On && !reflect.ValueOf(s).IsZero():
		return `stays disabled because it lacks "on: true"`
	case !s.On || c.BootstrappedAt.IsZero():
		return ""
	}
	return "changes immediately: an update closes every port of its nodes that these settings do not open, and that the cluster does not need"
}
