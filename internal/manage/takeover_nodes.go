package manage

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/takeover"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// RunningNode is a server that runs as a node, and the machine config that it runs.
type RunningNode struct {
	Server fleet.Server
	Config []byte
}

// TakeVersions puts into the record of a cluster what its nodes run: a Talos version, the Kubernetes of a control plane's config, and the form
// that this is written in. One that has begun to run here keeps what it has. What was taken over from a file before is forgotten with another
// version or form: the nodes say it better.
func (m *Manager) TakeVersions(ctx context.Context, actor, ref, talos string, config []byte) (taken Taken, err error) {
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return taken, err
	}
	says, err := takeover.ReadCluster(config)
	if err != nil {
		return taken, err
	}
	if begun, err := m.Begun(ctx, c); err != nil || begun != "" {
		return taken, err
	}

	runs := c
	runs.TalosVersion, runs.KubernetesVersion = talos, cmp.Or(says.Kubernetes, c.KubernetesVersion)
	if says.Role == fleet.ControlPlane { // the form is found by comparing with the config of one
		if err := inFormOf(&runs, config); err != nil {
			return taken, err
		}
	}
	if runs.TalosVersion == c.TalosVersion && runs.KubernetesVersion == c.KubernetesVersion && runs.ConfigForm == c.ConfigForm {
		return taken, nil
	}
	if talos != c.TalosVersion || runs.ConfigForm != c.ConfigForm {
		for _, of := range []patches.LayerRef{{Scope: fleet.ScopeCluster, Owner: c.ID}, {Scope: fleet.ScopeRole, Owner: c.ID, Role: fleet.ControlPlane}} {
			if _, err := m.EditLayer(ctx, actor, of, patches.Save{Why: "the nodes run Talos " + talos}, forgetTaken); err != nil {
				return taken, err
			}
		}
	}

	change := client.ClusterChange{TalosVersion: &runs.TalosVersion, KubernetesVersion: &runs.KubernetesVersion, ConfigForm: &runs.ConfigForm, Why: "its nodes run them"}
	if _, err := m.UpdateCluster(ctx, actor, c.ID, change); err != nil {
		taken.Left = append(taken.Left, "Talos "+talos+", Kubernetes "+runs.KubernetesVersion+"\n"+err.Error())
		return taken, nil
	}
	taken.Over = append(taken.Over, "Talos "+talos, "Kubernetes "+runs.KubernetesVersion)
	return taken, nil
}

func forgetTaken(c *fleet.Contents) error {
	c.Patches = slices.DeleteFunc(slices.Clone(c.Patches), func(p fleet.Patch) bool { return strings.HasPrefix(p.Name, takeover.DefaultPatchName) })
	return nil
}

// TakeSettings makes patches of what nodes of a cluster run and our records would not give them: for the whole cluster, for a role
// whose nodes all have it, else for the server. Without save it says what differs, and writes nothing.
func (m *Manager) TakeSettings(ctx context.Context, actor, ref string, nodes []RunningNode, save bool) (taken Taken, err error) {
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return taken, err
	}
	alone, err := m.rolesOf(ctx, c, nodes)
	if err != nil {
		return taken, err
	}
	if nodes, err = m.takeForms(ctx, c, nodes, save); err != nil {
		return taken, err
	}
	// What another patch overrules, or not all of a layer take, goes to the servers in the second round.
	for round := 0; round < 2 && save; round++ {
		found, err := m.settings(ctx, nodes)
		if err != nil {
			return taken, err
		}
		for _, l := range layersFor(c, nodes, found, alone, round > 0) {
			if err := m.addTaken(ctx, actor, l); err != nil {
				if round > 0 {
					taken.leave(l.settings, err)
				}
				continue
			}
			for _, s := range l.settings {
				taken.Over = append(taken.Over, s.Text+"\n"+l.what)
			}
		}
	}

	left, err := m.settings(ctx, nodes)
	for i, all := range left {
		for _, s := range all {
			text := s.Text + "\nserver " + nodes[i].Server.Name
			if s.SkipReason != "" {
				text += ": " + s.SkipReason
			}
			taken.Left = append(taken.Left, text)
		}
	}
	return taken, err
}

// takeForms notes which nodes have a machine config in a later form than their cluster. Without save, it is noted for this comparison only.
func (m *Manager) takeForms(ctx context.Context, c fleet.Cluster, nodes []RunningNode, save bool) ([]RunningNode, error) {
	forms, err := formsOf(&c, nodes)
	if err != nil {
		return nil, err
	}
	nodes = slices.Clone(nodes)
	for i, form := range forms {
		if !machineconfig.IsNewerMinor(form, c.ConfigFormVersion()) {
			form = ""
		}
		s := &nodes[i].Server
		s.State, s.ConfigForm = fleet.Configured, form // as it is about to be
		if save {
			if err := m.Store.SetForm(ctx, s.ID, form); err != nil {
				return nil, err
			}
		}
	}
	return nodes, nil
}

// rolesOf says of which roles all nodes that run are among these.
func (m *Manager) rolesOf(ctx context.Context, c fleet.Cluster, nodes []RunningNode) (map[fleet.Role]bool, error) {
	all, err := m.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	whole := map[fleet.Role]bool{fleet.ControlPlane: true, fleet.Worker: true}
	for _, s := range all {
		if s.IsNode() && !slices.ContainsFunc(nodes, func(n RunningNode) bool { return n.Server.ID == s.ID }) {
			whole[s.Assignment.Role] = false
		}
	}
	return whole, err
}

// settings lists for each node what it runs otherwise than the records say now.
func (m *Manager) settings(ctx context.Context, nodes []RunningNode) ([][]takeover.Setting, error) {
	servers, running := make([]fleet.Server, len(nodes)), make([][]byte, len(nodes))
	for i, n := range nodes {
		servers[i], running[i] = n.Server, n.Config
	}
	wanted, err := m.Wanted(ctx, patches.Change{}, servers, running)
	if err != nil {
		return nil, err
	}
	all := make([][]takeover.Setting, len(nodes))
	for i := range nodes {
		if all[i], err = takeover.ChangesWithSecrets(wanted[i], running[i]); err != nil {
			return nil, fleet.Errorf(fleet.KindOf(err), "compare node %s with its records: %w", nodes[i].Server.Name, err).WithHint("%s", fleet.AdviceOf(err))
		}
		for j := range all[i] {
			if s := &all[i][j]; s.AffectsTrust && !s.IsAcceptedCA {
				s.SkipReason = "its secrets are not those of the cluster here, and no patch may say them"
			}
		}
	}
	return all, nil
}

// takenLayer is what goes into one layer.
type takenLayer struct {
	ref      patches.LayerRef
	what     string
	settings []takeover.Setting
}

// layersFor decides where settings belong.
func layersFor(c fleet.Cluster, nodes []RunningNode, found [][]takeover.Setting, whole map[fleet.Role]bool, single bool) (layers []takenLayer) {
	shared := func(s takeover.Setting, role fleet.Role) bool {
		for i, n := range nodes {
			if role != "" && n.Server.Assignment.Role != role {
				continue
			}
			if !slices.ContainsFunc(found[i], func(o takeover.Setting) bool { return s.Equal(&o) }) {
				return false
			}
		}
		return true
	}
	for i, n := range nodes {
		role := n.Server.Assignment.Role
		for _, s := range found[i] {
			l := takenLayer{ref: patches.LayerRef{Scope: fleet.ScopeServer, Owner: n.Server.ID}, what: "server " + n.Server.Name}
			switch {
			case s.SkipReason != "":
				continue
			case single:
			case s.Scope == fleet.ScopeCluster && shared(s, ""):
				l = takenLayer{ref: patches.LayerRef{Scope: fleet.ScopeCluster, Owner: c.ID}, what: "cluster " + c.Name}
			case s.Scope != fleet.ScopeServer && whole[role] && shared(s, role):
				l = takenLayer{ref: patches.LayerRef{Scope: fleet.ScopeRole, Owner: c.ID, Role: role}, what: patches.RoleLayer(role, c.Name)}
			}
			at := slices.IndexFunc(layers, func(o takenLayer) bool { return o.ref == l.ref })
			if at < 0 {
				at, layers = len(layers), append(layers, l)
			}
			if !slices.ContainsFunc(layers[at].settings, func(o takeover.Setting) bool { return s.Equal(&o) }) {
				layers[at].settings = append(layers[at].settings, s)
			}
		}
	}

	return layers
}

// addTaken adds the patches of settings to a layer. Nodes run them already: it is for their next install.
func (m *Manager) addTaken(ctx context.Context, actor string, l takenLayer) error {
	taken, err := takeover.ToPatches(l.settings)
	if err != nil || len(taken) == 0 {
		return err
	}
	_, err = m.EditLayer(ctx, actor, l.ref, patches.Save{Why: "taken over from nodes that run", NextInstall: true}, func(c *fleet.Contents) error {
		for _, p := range taken {
			p.Name = c.UniquePatchName(p.Name)
			c.Patches = append(slices.Clone(c.Patches), p)
		}
		return nil
	})
	return err
}
