package up

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
)

// readFiles takes the cluster's name from the files, before a manager is started for files that are wrong.
func (u *upRun) readFiles(ctx context.Context) error {
	if u.flags.Files == nil {
		return nil
	}
	docs, err := fleetfile.Read(ctx, u.flags.Files)
	if err != nil {
		return err
	}
	u.filesHaveAccount = len(docs.Accounts) > 0
	names := lists.Map(docs.Clusters, func(c fleetfile.Cluster) string { return c.Name })
	switch {
	case slices.Contains(names, u.cluster.Name):
	case len(names) == 1 && u.cluster.Name == "":
		u.cluster.Name = names[0]
	case len(names) == 0:
		return &term.UsageError{Text: "up: the files have no Cluster", Hint: "to save them anyway, use apply -f"}
	default:
		return &term.UsageError{
			Text: "up: specify one of the clusters in the files: " + term.SummarizeNames(names),
			Hint: "up -f FILE " + names[0],
		}
	}
	return nil
}

// applyFiles saves the files. The rest of the run then finds the cluster's orders, as after an interruption.
func (u *upRun) applyFiles(ctx context.Context) error {
	if !u.manager.ClusterSpec {
		return fleet.Errorf(fleet.Refused, "the manager at %s is too old for up -f", u.client.URL()).
			WithHint("upgrade it to this version")
	}
	if !u.filesHaveAccount {
		if err := u.findGivenAccount(ctx); err != nil {
			return err
		}
		if err := u.ensureAccount(ctx); err != nil {
			return err
		}
	}
	before, err := u.client.Cluster(ctx, u.cluster.Name)
	if err != nil && !clierr.HasKind(err, client.NotFound) {
		return err
	}
	if err := u.ApplyFiles(ctx, u.client, u.flags, !before.BootstrappedAt.IsZero()); err != nil || u.flags.DryRun {
		return err
	}

	if u.cluster, err = u.client.Cluster(ctx, u.cluster.Name); err != nil {
		return err
	}
	w, err := u.findWork(ctx)
	if err != nil || w.size() > 0 {
		return err
	}
	hint := "follow the warning above"
	if u.cluster.Spec == nil {
		hint = "add the field cloud, or Server documents"
	}
	return fleet.Errorf(fleet.Refused, "the files are saved, but cluster %s has no servers", u.cluster.Name).WithHint("%s", hint)
}

// printFile prints the documents that give the same cluster as the flags.
func (u *upRun) printFile() error {
	f, s := u.flags.Cloud, u.flags.Setup
	if !f.isSet() {
		return &term.UsageError{
			Text: "up: --print-file needs --type, --location and --count",
			Hint: "for example: --type cpx32 --location fsn1 --count 5",
		}
	}
	planes := clusterspec.ControlPlanesOf(f.Count)
	c := fleetfile.Cluster{
		Header: fleetfile.Header{Name: cmp.Or(u.cluster.Name, defaultClusterName)},
		Cloud: &client.ClusterSpec{
			Account: f.Account, ControlPlanes: client.ControlPlaneSpec{Type: f.ServerType, Locations: f.Locations, Count: planes},
			CreateNetwork: s.CreateNetwork, CreateLoadBalancer: s.CreateLoadBalancer,
		},
		TalosVersion: s.TalosVersion, KubernetesVersion: s.KubernetesVersion, DiskPolicy: u.flags.DiskPolicy,
	}
	if s.Firewall {
		c.Firewall = &client.FirewallSettings{On: true}
	}
	addons, err := addon.ForSetup(s.ClusterSetup)
	if err != nil {
		return err
	}
	c.Addons = lists.Map(addons, func(name string) fleetfile.Addon { return fleetfile.Addon{Name: name} })

	// A file without a pool runs workloads on its control planes. Anything else must be spelled out.
	workers, patches := f.Count-planes, s.Patches
	hasPool := workers > 0 || s.has("schedule-on-control-planes") && !s.ScheduleOnControlPlanes
	if hasPool && s.ScheduleOnControlPlanes {
		version := fleet.ReleaseTag(cmp.Or(s.TalosVersion, machineconfig.NewestTalos()))
		recipe, err := manage.RecipePatches(version, client.ClusterSetup{ScheduleOnControlPlanes: true})
		if err != nil {
			return err
		}
		patches = append(lists.Map(recipe, func(p fleet.Patch) client.Patch { return field.Convert[client.Patch](p) }), patches...)
	}
	for _, p := range patches {
		c.Patches = append(c.Patches, fleetfile.Patch{Name: p.Name, Role: p.Role, Patch: fleetfile.YAML(p.Text)})
	}

	docs := fleetfile.Fleet{Clusters: []fleetfile.Cluster{c}}
	if hasPool {
		header := fleetfile.Header{Kind: fleetfile.NodePool, Name: c.Name + "/" + fleet.DefaultGroup}
		docs.WorkerGroups = []fleetfile.WorkerGroup{{Header: header, Type: f.ServerType, Locations: f.Locations, Count: workers}}
	}
	_, err = u.Out.Write(fleetfile.Write(docs))
	return err
}
