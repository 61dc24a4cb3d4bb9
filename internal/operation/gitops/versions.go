package gitops

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

// changeVersions sets the versions and the form. Left out, they stay: their defaults would start an upgrade.
func (a *applier) changeVersions(ctx context.Context, old fleet.Cluster, doc fleetfile.Cluster) (c fleet.Cluster, err error) {
	policy := a.after.policies[old.ID]
	var change client.ClusterChange
	path, form := "", fleet.ReleaseTag(doc.ConfigForm)
	if form != "" && !fleet.SameMinor(form, old.ConfigFormVersion()) {
		change.ConfigForm, path = &form, "configForm"
	}
	if v := kubernetesVersion(doc.KubernetesVersion, old.NextKubernetes()); v != old.NextKubernetes() {
		change.KubernetesVersion, path = &v, "kubernetesVersion"
	}
	if v := a.talosVersion(ctx, doc.TalosVersion, old.NextTalos(), policy.Upgrades()); v != old.NextTalos() {
		change.TalosVersion, path = &v, "talosVersion"
		if form != "" && old.BootstrappedAt.IsZero() { // or else the form would follow the version
			change.ConfigForm = &form
		}
	}
	if path == "" {
		return old, nil
	}

	if c, err = manage.ApplyClusterChange(a.after.Records, old, change); err != nil {
		return c, fleetfile.AtField(path, err)
	}
	if err := a.checkTargets(ctx, old, c); err != nil {
		return c, err
	}
	if c.WantedTalos != old.WantedTalos && c.WantedTalos != "" {
		a.warn("talosVersion", fleet.Errorf(fleet.Invalid, "the nodes of cluster %s keep Talos %s until they are upgraded", c.Name, c.TalosVersion).
			WithHint("after the apply, run: %s", fleet.Command("cluster upgrade", c.Name)))
	}
	if c.WantedKubernetes != old.WantedKubernetes && c.WantedKubernetes != "" {
		a.warn("kubernetesVersion", fleet.Errorf(fleet.Invalid, "cluster %s keeps Kubernetes %s until it is upgraded", c.Name, c.KubernetesVersion).
			WithHint("after the apply, run: %s", fleet.Command("cluster kubernetes", c.Name)))
	}
	if c.TalosVersion != old.TalosVersion || c.KubernetesVersion != old.KubernetesVersion || c.WantedTalos != old.WantedTalos {
		err = a.m.CheckVersionsChangeable(ctx, old)
	}
	return c, fleetfile.AtField(path, err)
}

// checkTargets keeps a file that is out of date from taking nodes back, and from changing the target of an upgrade that runs.
func (a *applier) checkTargets(ctx context.Context, old, c fleet.Cluster) error {
	for _, v := range []struct{ path, part, runs, oldTarget, target string }{
		{"talosVersion", "Talos", c.TalosVersion, old.NextTalos(), c.NextTalos()},
		{"kubernetesVersion", "Kubernetes", c.KubernetesVersion, old.NextKubernetes(), c.NextKubernetes()},
	} {
		if v.target == v.oldTarget {
			continue
		}
		active, err := a.m.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, WholeCluster: true, Active: true})
		if err != nil {
			return err
		}

		var refusal *fleet.Error
		switch {
		case slices.ContainsFunc(active, func(o fleet.Operation) bool { return verb.ByKind(o.Kind).Part == v.part }):
			refusal = fleet.Errorf(fleet.Conflict, "cluster %s is being upgraded to %s", c.Name, v.oldTarget)
		case fleet.IsOlder(v.target, v.runs):
			refusal = fleet.Errorf(fleet.Refused, "cluster %s already runs %s, and files cannot downgrade nodes", c.Name, v.runs)
		default:
			continue
		}
		return fleetfile.AtField(v.path, refusal.WithHint("set %s: %s, or only its minor version", v.path, v.oldTarget))
	}
	return nil
}

// talosVersion returns current if it meets the wanted version, which may be a minor version or empty. Otherwise it returns the
// newest release that does. If least is set, later versions meet it, too.
func (a *applier) talosVersion(ctx context.Context, wanted, current string, least bool) string {
	if manage.MeetsVersion(current, wanted) || least && fleet.IsOlder(wanted, current) {
		return current
	}
	return a.m.Renderer.TalosRelease(ctx, wanted)
}

// kubernetesVersion is like talosVersion. For a minor version, it takes the release that Talos ships.
func kubernetesVersion(wanted, current string) string {
	if manage.MeetsVersion(current, wanted) {
		return current
	}
	return machineconfig.KubernetesRelease(wanted)
}
