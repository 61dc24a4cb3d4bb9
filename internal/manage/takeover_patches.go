package manage

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/takeover"
	"github.com/talos-manager/talos-manager/internal/patches"
)

// derivePatches finds the patches that reproduce each node's running config. A setting goes into the widest layer whose nodes
// all have it. Settings that no patch can express, or that a layer must not contain, are listed in Skipped.
func (w *adoption) derivePatches(ctx context.Context, t *patches.Trial) error {
	w.layers, w.TakeoverReport = nil, TakeoverReport{Skipped: slices.Clone(w.notes)}
	w.Imported = []string{"endpoint " + w.Cluster.Endpoint, "Talos " + w.Cluster.TalosVersion, "Kubernetes " + w.Cluster.KubernetesVersion}
	if w.Cluster.PrivateNetwork != "" {
		w.Imported = append(w.Imported, "private network "+w.Cluster.PrivateNetwork)
	}
	for _, s := range w.Servers { // a server from another cluster may still have patches
		if l := t.Records().Layer(fleet.ScopeServer, s.ID); !l.Empty() {
			w.layers = append(w.layers, fleet.Layer{Scope: l.Scope, OwnerID: l.OwnerID, Contents: l.Contents.Clone()})
		}
	}

	var refused []refusedSetting
	for _, widest := range []fleet.Scope{fleet.ScopeCluster, fleet.ScopeRole, fleet.ScopeServer} {
		found, err := w.findDrift(ctx, t)
		if err != nil {
			return err
		}
		if err := w.checkSameSecrets(found); err != nil {
			return err
		}
		for _, l := range w.groupByLayer(found, widest) {
			more, err := w.addValidSettings(ctx, t, l)
			if err != nil {
				return err
			}
			refused = append(refused, more...)
		}
	}

	found, err := w.findDrift(ctx, t)
	for i, all := range found {
		for _, s := range all {
			w.Skipped = append(w.Skipped, s.Text+"\nnode "+w.nodes[i].Hostname+": "+skipReason(s, refused))
		}
	}
	return err
}

type refusedSetting struct {
	takeover.Setting
	err error
}

func skipReason(s takeover.Setting, refused []refusedSetting) string {
	if s.SkipReason != "" {
		return s.SkipReason
	}
	for _, r := range slices.Backward(refused) {
		if r.Equal(&s) {
			return r.err.Error()
		}
	}
	return "no patch makes it so"
}

// render returns the wanted and the running configs of the nodes that a layer affects. A zero layer selects all nodes.
func (w *adoption) render(ctx context.Context, t *patches.Trial, layer patches.LayerRef) (wanted, running [][]byte, err error) {
	a := patches.ClusterImport{Cluster: w.Cluster, Schematics: w.schematics, Layers: w.layers}
	for i, n := range w.nodes {
		if s := w.Servers[i]; layer.Scope != fleet.ScopeServer || layer.Owner == s.ID {
			a.Nodes, running = append(a.Nodes, s), append(running, n.Config)
		}
	}
	wanted, err = t.RenderImport(ctx, a, running)
	return wanted, running, err
}

// findDrift returns, for each node, the running settings that the planned records do not reproduce.
func (w *adoption) findDrift(ctx context.Context, t *patches.Trial) ([][]takeover.Setting, error) {
	wanted, running, err := w.render(ctx, t, patches.LayerRef{})
	if err != nil {
		return nil, err
	}
	found := make([][]takeover.Setting, len(w.nodes))
	for i := range wanted {
		if found[i], err = takeover.DiffSettingsWithSecrets(wanted[i], running[i]); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// checkSameSecrets fails if the nodes have different secrets, which means that a rotation was left unfinished. The records use
// the secrets of the first control plane.
func (w *adoption) checkSameSecrets(found [][]takeover.Setting) error {
	for i, all := range found {
		role := w.Servers[i].Assignment.Role
		for _, s := range all {
			if !s.AffectsTrust || w.allNodesHave(found, &s, role) && (role == fleet.ControlPlane || s.IsAcceptedCA) {
				continue
			}
			return fleet.Errorf(fleet.Refused, "node %s does not have the same secrets as control plane %s: %s", w.nodes[i].Hostname, w.nodes[0].Hostname, s.Text).
				WithHint("somebody has begun to exchange them, and did not end it: end that first, as with talosctl rotate-ca. Then take the cluster over")
		}
	}
	return nil
}

// allNodesHave reports whether all nodes of a role have the setting. An empty role means the whole cluster.
func (w *adoption) allNodesHave(found [][]takeover.Setting, s *takeover.Setting, role fleet.Role) bool {
	for i := range w.nodes {
		if role != "" && w.Servers[i].Assignment.Role != role {
			continue
		}
		if !slices.ContainsFunc(found[i], func(o takeover.Setting) bool { return s.Equal(&o) }) {
			return false
		}
	}
	return true
}

// groupByLayer assigns settings to layers, widest first.
func (w *adoption) groupByLayer(found [][]takeover.Setting, widest fleet.Scope) (layers []layerSettings) {
	c := w.Cluster
	workers := w.Servers[len(w.Servers)-1].Assignment.Role == fleet.Worker
	for _, scope := range []fleet.Scope{fleet.ScopeCluster, fleet.ScopeRole, fleet.ScopeServer} {
		for i, s := range w.Servers {
			role := s.Assignment.Role
			l := layerSettings{ref: patches.LayerRef{Scope: fleet.ScopeServer, Owner: s.ID}, title: "server " + s.Name}
			switch scope {
			case fleet.ScopeCluster:
				l = layerSettings{ref: patches.LayerRef{Scope: scope, Owner: c.ID}, title: "cluster " + c.Name}
			case fleet.ScopeRole:
				l = layerSettings{ref: patches.LayerRef{Scope: scope, Owner: fleet.RoleOwnerID(c.ID, role)}, title: patches.RoleLayerTitle(role, c.Name)}
			}
			for _, setting := range found[i] {
				if setting.SkipReason == "" && w.widestScope(found, &setting, role, widest, workers) == scope {
					l.settings = append(l.settings, setting)
				}
			}
			layers = mergeLayer(layers, l)
		}
	}
	return layers
}

// widestScope returns the widest scope that a setting fits into.
func (w *adoption) widestScope(found [][]takeover.Setting, s *takeover.Setting, role fleet.Role, widest fleet.Scope, workers bool) fleet.Scope {
	switch {
	case s.Scope == fleet.ScopeServer || widest == fleet.ScopeServer:
		return fleet.ScopeServer
	case widest == fleet.ScopeCluster && (workers || s.Scope == fleet.ScopeCluster) && w.allNodesHave(found, s, ""):
		return fleet.ScopeCluster
	case w.allNodesHave(found, s, role):
		return fleet.ScopeRole
	}
	return fleet.ScopeServer
}

// mergeLayer adds the settings of l to the matching entry of layers, without duplicates.
func mergeLayer(layers []layerSettings, l layerSettings) []layerSettings {
	if len(l.settings) == 0 {
		return layers
	}
	i := slices.IndexFunc(layers, func(o layerSettings) bool { return o.ref == l.ref })
	if i < 0 {
		return append(layers, l)
	}
	for _, s := range l.settings {
		if !slices.ContainsFunc(layers[i].settings, func(o takeover.Setting) bool { return s.Equal(&o) }) {
			layers[i].settings = append(layers[i].settings, s)
		}
	}
	return layers
}

// addValidSettings adds patches for the settings to their layer. If Talos rejects them together, it tries them one by one and
// returns the rejected ones.
func (w *adoption) addValidSettings(ctx context.Context, t *patches.Trial, l layerSettings) (refused []refusedSetting, err error) {
	before := slices.Clone(w.layers)
	try := func(settings []takeover.Setting) error {
		w.layers = slices.Clone(before)
		if err := w.addPatches(l.ref, settings); err != nil {
			return err
		}
		_, _, err := w.render(ctx, t, l.ref) // a server's layer can only break that server
		return err
	}
	fits := l.settings
	if err := try(fits); err != nil {
		if fleet.KindOf(err) != fleet.Invalid {
			return nil, err
		}
		fits = nil
		for _, s := range l.settings {
			more := append(slices.Clone(fits), s)
			switch err := try(more); {
			case err == nil:
				fits = more
			case fleet.KindOf(err) != fleet.Invalid:
				return nil, err
			default:
				refused = append(refused, refusedSetting{s, err})
			}
		}
		if err := try(fits); err != nil {
			return nil, err
		}
	}
	for _, s := range fits {
		w.Imported = append(w.Imported, s.Text+"\n"+l.title)
	}
	return refused, nil
}

// addPatches appends patches for the settings to the pending layer.
func (w *adoption) addPatches(ref patches.LayerRef, settings []takeover.Setting) error {
	made, err := takeover.ToPatches(settings)
	if err != nil || len(made) == 0 {
		return err
	}
	i := slices.IndexFunc(w.layers, func(l fleet.Layer) bool { return l.Scope == ref.Scope && l.OwnerID == ref.Owner })
	if i < 0 {
		i, w.layers = len(w.layers), append(w.layers, fleet.Layer{Scope: ref.Scope, OwnerID: ref.Owner})
	}
	contents := w.layers[i].Contents.Clone()
	for _, p := range made {
		p.Name = contents.UniquePatchName(p.Name)
		contents.Patches = append(contents.Patches, p)
	}
	w.layers[i].Contents = contents
	return nil
}
