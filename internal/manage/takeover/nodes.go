package takeover

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// RunningNode is a node and its running machine config.
type RunningNode struct {
	Server fleet.Server
	Config []byte
}

// ImportVersions records the versions of the first node, which should be a control plane, and the oldest form of all. A cluster that
// is already in use is left unchanged. If the Talos version or form changes, patches imported earlier from a file are dropped,
// because the nodes are the better source.
func ImportVersions(ctx context.Context, m *manage.Manager, actor, ref string, nodes []RunningNode) (report Report, err error) {
	talos, config := nodes[0].Server.TalosVersion, nodes[0].Config
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return report, err
	}
	info, err := extract.ReadCluster(config)
	if err != nil {
		return report, err
	}
	if inUse, err := m.InUseReason(ctx, c); err != nil || inUse != "" {
		return report, err
	}

	running := c
	running.TalosVersion, running.KubernetesVersion = talos, cmp.Or(info.Kubernetes, c.KubernetesVersion)
	if info.Role == fleet.ControlPlane { // the form is detected by comparing control plane configs
		if err := detectConfigForm(&running, config); err != nil {
			return report, err
		}
		if _, err := lowerConfigForm(&running, nodes); err != nil {
			return report, err
		}
	}
	if running.TalosVersion == c.TalosVersion && running.KubernetesVersion == c.KubernetesVersion && running.ConfigForm == c.ConfigForm {
		return report, nil
	}
	if talos != c.TalosVersion || running.ConfigForm != c.ConfigForm {
		for _, layerRef := range []patches.LayerRef{{Scope: fleet.ScopeCluster, Owner: c.ID}, {Scope: fleet.ScopeRole, Owner: c.ID, Role: fleet.ControlPlane}} {
			if _, err := m.EditLayer(ctx, actor, layerRef, patches.SaveOptions{Reason: "the nodes run Talos " + talos}, removeImportedPatches); err != nil {
				return report, err
			}
		}
	}

	if err := saveVersions(ctx, m, actor, c, running); err != nil {
		report.Skipped = append(report.Skipped, "Talos "+talos+", Kubernetes "+running.KubernetesVersion+"\n"+err.Error())
		return report, nil
	}
	report.Imported = append(report.Imported, "Talos "+talos, "Kubernetes "+running.KubernetesVersion)
	return report, nil
}

// saveVersions gives a cluster the versions and the form of running. If its patches refuse that, the form follows in a second step,
// which rewrites them.
func saveVersions(ctx context.Context, m *manage.Manager, actor string, c, running fleet.Cluster) error {
	update := func(form string) error {
		change := client.ClusterChange{TalosVersion: &running.TalosVersion, KubernetesVersion: &running.KubernetesVersion, ConfigForm: &form, Why: "versions reported by its nodes"}
		_, err := m.SaveClusterChange(ctx, actor, c.ID, change)
		return err
	}
	err := update(running.ConfigForm)
	if err != nil && fleet.IsNewerMinor(running.ConfigFormVersion(), c.ConfigFormVersion()) && update(c.ConfigFormVersion()) == nil {
		return update(running.ConfigForm)
	}
	return err
}

func removeImportedPatches(c *fleet.Contents) error {
	c.Patches = slices.DeleteFunc(slices.Clone(c.Patches), func(p fleet.Patch) bool { return strings.HasPrefix(p.Name, extract.DefaultPatchName) })
	return nil
}

// ImportSettings creates patches for the running settings of nodes that the records do not reproduce. Each goes to the cluster,
// to a role whose nodes all have it, or else to the server. If save is false, it only reports the differences.
func ImportSettings(ctx context.Context, m *manage.Manager, actor, ref string, nodes []RunningNode, save bool) (report Report, err error) {
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return report, err
	}
	completeRoles, err := fullyCoveredRoles(ctx, m, c, nodes)
	if err != nil {
		return report, err
	}
	if nodes, err = importConfigForms(ctx, m, c, nodes); err != nil {
		return report, err
	}
	// In the second round, settings that another patch overrides or a shared layer rejects go to the servers' layers.
	for round := 0; round < 2 && save; round++ {
		drift, err := findDrift(ctx, m, nodes)
		if err != nil {
			return report, err
		}
		for _, l := range groupSettingsByLayer(c, nodes, drift, completeRoles, round > 0) {
			if err := saveImportedSettings(ctx, m, actor, l); err != nil {
				if round > 0 {
					report.addSkipped(l.settings, err)
				}
				continue
			}
			for _, s := range l.settings {
				report.Imported = append(report.Imported, s.Text+"\n"+l.title)
			}
		}
	}

	remaining, err := findDrift(ctx, m, nodes)
	for i, all := range remaining {
		for _, s := range all {
			text := s.Text + "\nserver " + nodes[i].Server.Name
			if s.SkipReason != "" {
				text += ": " + s.SkipReason
			}
			report.Skipped = append(report.Skipped, text)
		}
	}
	return report, err
}

// importConfigForms records the form of nodes whose machine config has a newer form than their cluster. Without it, a plan would list
// the defaults of that form as differences.
func importConfigForms(ctx context.Context, m *manage.Manager, c fleet.Cluster, nodes []RunningNode) ([]RunningNode, error) {
	forms, err := detectNodeConfigForms(&c, nodes)
	if err != nil {
		return nil, err
	}
	nodes = slices.Clone(nodes)
	for i, form := range forms {
		if !fleet.IsNewerMinor(form, c.ConfigFormVersion()) {
			form = ""
		}
		s := &nodes[i].Server
		s.State, s.ConfigForm = fleet.Configured, form // the state after the takeover
		if err := m.Store.SetConfigForm(ctx, s.ID, form); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// fullyCoveredRoles reports for each role whether nodes includes all of its running nodes.
func fullyCoveredRoles(ctx context.Context, m *manage.Manager, c fleet.Cluster, nodes []RunningNode) (map[fleet.Role]bool, error) {
	all, err := m.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	covered := map[fleet.Role]bool{fleet.ControlPlane: true, fleet.Worker: true}
	for _, s := range all {
		if s.IsNode() && !slices.ContainsFunc(nodes, func(n RunningNode) bool { return n.Server.ID == s.ID }) {
			covered[s.Assignment.Role] = false
		}
	}
	return covered, err
}

// findDrift returns, for each node, the running settings that the current records do not reproduce.
func findDrift(ctx context.Context, m *manage.Manager, nodes []RunningNode) ([][]extract.Setting, error) {
	servers, running := make([]fleet.Server, len(nodes)), make([][]byte, len(nodes))
	for i, n := range nodes {
		servers[i], running[i] = n.Server, n.Config
	}
	wanted, err := m.RenderForNodes(ctx, patches.Change{}, servers, running)
	if err != nil {
		return nil, err
	}
	all := make([][]extract.Setting, len(nodes))
	for i := range nodes {
		if all[i], err = extract.DiffSettingsWithSecrets(wanted[i], running[i]); err != nil {
			return nil, fleet.Errorf(fleet.KindOf(err), "compare node %s with its records: %w", nodes[i].Server.Name, err).WithHint("%s", fleet.AdviceOf(err))
		}
		for j := range all[i] {
			if s := &all[i][j]; s.AffectsTrust && !s.IsAcceptedCA {
				s.SkipReason = "its secrets differ from the cluster's stored secrets, and a patch must not contain them"
			}
		}
	}
	return all, nil
}

// layerSettings holds the settings to import into one layer.
type layerSettings struct {
	ref      patches.LayerRef
	title    string
	settings []extract.Setting
}

func groupSettingsByLayer(c fleet.Cluster, nodes []RunningNode, drift [][]extract.Setting, completeRoles map[fleet.Role]bool, serverOnly bool) (layers []layerSettings) {
	shared := func(s extract.Setting, role fleet.Role) bool {
		for i, n := range nodes {
			if role != "" && n.Server.Assignment.Role != role {
				continue
			}
			if !slices.ContainsFunc(drift[i], func(o extract.Setting) bool { return s.Equal(&o) }) {
				return false
			}
		}
		return true
	}
	for i, n := range nodes {
		role := n.Server.Assignment.Role
		for _, s := range drift[i] {
			l := layerSettings{ref: patches.LayerRef{Scope: fleet.ScopeServer, Owner: n.Server.ID}, title: "server " + n.Server.Name}
			switch {
			case s.SkipReason != "":
				continue
			case serverOnly:
			case s.Scope == fleet.ScopeCluster && shared(s, ""):
				l = layerSettings{ref: patches.LayerRef{Scope: fleet.ScopeCluster, Owner: c.ID}, title: "cluster " + c.Name}
			case s.Scope != fleet.ScopeServer && completeRoles[role] && shared(s, role):
				l = layerSettings{ref: patches.LayerRef{Scope: fleet.ScopeRole, Owner: c.ID, Role: role}, title: patches.RoleLayerTitle(role, c.Name)}
			}
			index := slices.IndexFunc(layers, func(o layerSettings) bool { return o.ref == l.ref })
			if index < 0 {
				index, layers = len(layers), append(layers, l)
			}
			if !slices.ContainsFunc(layers[index].settings, func(o extract.Setting) bool { return s.Equal(&o) }) {
				layers[index].settings = append(layers[index].settings, s)
			}
		}
	}

	return layers
}

// saveImportedSettings adds patches for the settings to their layer. The nodes already run them, so they are saved for the next install.
func saveImportedSettings(ctx context.Context, m *manage.Manager, actor string, l layerSettings) error {
	imported, err := extract.ToPatches(l.settings)
	if err != nil || len(imported) == 0 {
		return err
	}
	_, err = m.EditLayer(ctx, actor, l.ref, patches.SaveOptions{Reason: "adopted from running nodes", NextInstall: true}, func(c *fleet.Contents) error {
		for _, p := range imported {
			p.Name = c.UniquePatchName(p.Name)
			c.Patches = append(slices.Clone(c.Patches), p)
		}
		return nil
	})
	return err
}
