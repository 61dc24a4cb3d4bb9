package manage

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// UpdateCluster changes a cluster's record after checking the change against each of its servers. It does not touch any machine.
// For a running cluster, new versions become the wanted versions: an upgrade applies them, and later installs use the wanted
// Talos.
func (m *Manager) UpdateCluster(ctx context.Context, actor, ref string, change client.ClusterChange) (c fleet.Cluster, err error) {
	if change, err = m.resolveVersions(ctx, ref, change); err != nil {
		return c, err
	}
	if err := m.checkClusterBuildable(ctx, ref, change); err != nil { // calls the image factory, so do it before taking locks
		return c, err
	}
	return m.SaveClusterChange(ctx, actor, ref, change)
}

// SaveClusterChange is UpdateCluster without the image factory. It records what nodes run, whatever the factory can build.
func (m *Manager) SaveClusterChange(ctx context.Context, actor, ref string, change client.ClusterChange) (c fleet.Cluster, err error) {
	setLinks, err := m.lookUpLinks(ctx, ref, change)
	if err != nil {
		return c, err
	}
	err = m.CheckAndWrite(ctx, func(t *patches.Trial) (*patches.PendingWrite, error) {
		if c, err = m.checkClusterChange(ctx, t, ref, change, setLinks); err != nil {
			return nil, err
		}
		records := t.Records()
		summary := DescribeClusterChange(records, records.Clusters[c.ID], c)
		if why := t.RedactLine(change.Why); why != "" {
			summary += " (" + why + ")"
		}
		return &patches.PendingWrite{Action: "change cluster " + c.Name, Write: func(e *store.Edit) error {
			if err := e.UpdateCluster(ctx, c); err != nil {
				return err
			}
			if err := t.WriteMigratedLayers(ctx, e, actor, "migrated to config version "+c.ConfigFormVersion()); err != nil {
				return err
			}
			return e.Audit(ctx, actor, "cluster.update", "cluster", c.ID, c.Name+": "+summary)
		}}, nil
	})
	if err == nil && (change.Schematic != nil || change.Config != nil) {
		m.RecordImageDrift(ctx, store.ServerFilter{ClusterID: c.ID})
	}
	return c, patches.SuggestNextInstall(err)
}

// PreviewClusterChange returns the cluster as it would be after the change, for a plan. It writes nothing.
func (m *Manager) PreviewClusterChange(ctx context.Context, ref string, change client.ClusterChange) (*fleet.Cluster, error) {
	records, err := m.Renderer.Records(ctx)
	if err != nil {
		return nil, err
	}
	c, err := records.FindCluster(ref)
	if err != nil {
		return nil, err
	}
	if change, err = m.resolveVersions(ctx, c.ID, change); err != nil {
		return nil, err
	}
	if err := m.LinkCloud(ctx, &c, change.LoadBalancer, change.CloudNetwork); err != nil {
		return nil, err
	}
	c, err = ApplyClusterChange(records, c, change)
	return &c, err
}

func (m *Manager) checkClusterChange(ctx context.Context, t *patches.Trial, ref string, change client.ClusterChange, setLinks func(*fleet.Cluster)) (fleet.Cluster, error) {
	old, err := t.Records().FindCluster(ref)
	if err != nil {
		return old, err
	}
	setLinks(&old)
	c, err := ApplyClusterChange(t.Records(), old, change)
	if err != nil {
		return c, err
	}

	if c.TalosVersion != old.TalosVersion || c.KubernetesVersion != old.KubernetesVersion || c.WantedTalos != old.WantedTalos {
		if err := m.CheckVersionsChangeable(ctx, old); err != nil {
			return c, err
		}
	}

	t.SetNextInstall(change.NextInstall)
	servers, err := t.StageCluster(ctx, c, "this change of cluster "+c.Name)
	if err != nil {
		return c, err
	}
	for _, s := range servers {
		if err := CheckPrivateIP(*s, s.Assignment.PrivateIP, c); err != nil {
			return c, err
		}
	}
	return c, t.Check(ctx)
}

func ApplyClusterChange(records *store.Records, c fleet.Cluster, change client.ClusterChange) (fleet.Cluster, error) {
	if change.KubernetesVersion != nil {
		if err := checkKubernetesTarget(c, cmp.Or(fleet.ReleaseTag(*change.KubernetesVersion), c.KubernetesVersion)); err != nil {
			return c, err
		}
	}

	plain := change
	plain.TalosVersion, plain.KubernetesVersion = nil, nil // a running cluster gets them as wanted versions, below
	plain.LoadBalancer, plain.CloudNetwork = nil, nil      // see LinkCloud
	field.Copy(&c, plain)
	c.PrivateNetwork = strings.TrimSpace(c.PrivateNetwork)

	talos, kubernetes := &c.TalosVersion, &c.KubernetesVersion
	if !c.BootstrappedAt.IsZero() {
		talos, kubernetes = &c.WantedTalos, &c.WantedKubernetes
	}
	for _, f := range []struct{ to, from *string }{{talos, change.TalosVersion}, {kubernetes, change.KubernetesVersion}} {
		if f.from != nil {
			*f.to = fleet.ReleaseTag(*f.from)
		}
	}
	if change.ConfigForm != nil {
		c.ConfigForm = fleet.NormalizeVersion(*change.ConfigForm)
	}
	if c.WantedTalos == c.TalosVersion {
		c.WantedTalos = ""
	}
	if c.WantedKubernetes == c.KubernetesVersion {
		c.WantedKubernetes = ""
	}
	c.KubernetesUpgrade = c.WantedKubernetesUpgrade()
	if c.ConfigForm == c.TalosVersion {
		c.ConfigForm = ""
	}

	if change.Config != nil {
		config, err := records.FindConfig(*change.Config)
		if err != nil {
			return c, err
		}
		c.ConfigID = config.ID
	}

	if change.Schematic != nil {
		schematic, err := records.FindSchematic(*change.Schematic)
		if err != nil {
			return c, err
		}
		c.SchematicID = schematic.ID
	}

	if change.VSwitch != nil {
		if _, known := records.VSwitches[*change.VSwitch]; !known && *change.VSwitch != "" {
			return c, fleet.Errorf(fleet.NotFound, "no vSwitch %q", *change.VSwitch).WithHint("list them with `%s`", fleet.Command("vswitch list", ""))
		}
		c.VSwitchID = *change.VSwitch
	}
	return c, CheckCluster(c)
}

// checkKubernetesTarget rejects a new target version while a Kubernetes upgrade is half done. Within a minor release, choosing
// the running version abandons the upgrade.
func checkKubernetesTarget(c fleet.Cluster, version string) error {
	inProgress := c.KubernetesUpgrade.Version
	if inProgress == "" || version == inProgress || version == c.NextKubernetes() {
		return nil
	}
	if err := machineconfig.CheckKubernetesRollback(c, version); err != nil {
		return err
	}
	if version == c.KubernetesVersion {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "Kubernetes of %s is %s: only an upgrade can change the target", c.Name, c.KubernetesProgress(nil)).
		WithHint("%s", fleet.Command("cluster kubernetes", c.Name, "--kubernetes-version="+version))
}

// CheckVersionsChangeable fails for a cluster that is being set up or is installing a node. A node's image and machine config
// must have the same version.
func (m *Manager) CheckVersionsChangeable(ctx context.Context, c fleet.Cluster) error {
	if c.BootstrappedAt.IsZero() {
		reason, err := m.InUseReason(ctx, c)
		if err != nil || reason == "" {
			return err
		}
		return fleet.Errorf(fleet.Refused, "cluster %s: %s", c.Name, reason).WithHint("wait until it is running, then upgrade its nodes")
	}

	installing, err := m.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, States: []fleet.State{fleet.Installing}, IncludeMissing: true, WithoutFacts: true})
	if err != nil || len(installing) == 0 {
		return err
	}
	return fleet.Errorf(fleet.Refused, "cluster %s: Talos %s is being installed on server %s", c.Name, c.NextTalos(), installing[0].Name).
		WithHint("wait for that install, or cancel it")
}

// InUseReason returns why the cluster counts as in use, or "" if nothing of it is on any machine yet.
func (m *Manager) InUseReason(ctx context.Context, c fleet.Cluster) (reason string, err error) {
	if !c.BootstrappedAt.IsZero() {
		return "it is already running", nil
	}
	if c.BootstrapServerID != "" {
		return "its first control plane is already selected", nil
	}
	servers, err := m.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	for _, s := range servers {
		if s.IsNode() || s.State == fleet.Installing {
			return fmt.Sprintf("server %s is %s", s.Name, s.State), err
		}
	}
	return "", err
}

const NothingChanged = "nothing changed"

func DescribeClusterChange(records *store.Records, old, c fleet.Cluster) string {
	type change struct{ name, was, is string }
	changes := []change{
		{"endpoint", old.Endpoint, c.Endpoint},
		{"issuer", old.Issuer, c.Issuer},
		{"Talos", old.TalosVersion, c.TalosVersion},
		{"Kubernetes", old.KubernetesVersion, c.KubernetesVersion},
		{"config version", old.ConfigForm, c.ConfigForm},
		{"target Talos", old.WantedTalos, c.WantedTalos},
		{"target Kubernetes", old.WantedKubernetes, c.WantedKubernetes},
		{"config", records.Configs[old.ConfigID].Name, records.Configs[c.ConfigID].Name},
		{"schematic", records.Schematics[old.SchematicID].Name, records.Schematics[c.SchematicID].Name},
		{"vSwitch", records.VSwitches[old.VSwitchID].Name, records.VSwitches[c.VSwitchID].Name},
	}
	before := field.Labelled(field.Convert[client.ClusterChange](old))
	for i, f := range field.Labelled(field.Convert[client.ClusterChange](c)) {
		changes = append(changes, change{f.RowLabel(), before[i].Display(), f.Display()})
	}

	var all []string
	for _, f := range changes {
		if f.was != f.is {
			all = append(all, fmt.Sprintf("%s %s -> %s", f.name, cmp.Or(f.was, "none"), cmp.Or(f.is, "none")))
		}
	}
	if len(all) == 0 {
		return NothingChanged
	}
	return strings.Join(all, ", ")
}
