package takeover

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// derivePatches finds the patches that reproduce each node's running config. A setting goes into the widest layer whose nodes
// all have it. Settings that no patch can express, or that a layer must not contain, are listed in Skipped.
func (ad *adoption) derivePatches(ctx context.Context, t *patches.Trial) error {
	ad.layers, ad.Report = nil, Report{Skipped: slices.Clone(ad.notes)}
	ad.Imported = []string{"endpoint " + ad.Cluster.Endpoint, "Talos " + ad.Cluster.TalosVersion, "Kubernetes " + ad.Cluster.KubernetesVersion}
	if ad.Cluster.PrivateNetwork != "" {
		ad.Imported = append(ad.Imported, "private network "+ad.Cluster.PrivateNetwork)
	}
	for _, s := range ad.Servers { // a server from another cluster may still have patches
		if l := t.Records().Layer(fleet.ScopeServer, s.ID); !l.Empty() {
			ad.layers = append(ad.layers, fleet.Layer{Scope: l.Scope, OwnerID: l.OwnerID, Contents: l.Contents.Clone()})
		}
	}

	var refused []refusedSetting
	for _, widest := range []fleet.Scope{fleet.ScopeCluster, fleet.ScopeRole, fleet.ScopeServer} {
		drift, err := ad.findDrift(ctx, t)
		if err != nil {
			return err
		}
		if err := ad.checkSameSecrets(drift); err != nil {
			return err
		}
		for _, l := range ad.groupByLayer(drift, widest) {
			more, err := ad.addValidSettings(ctx, t, l)
			if err != nil {
				return err
			}
			refused = append(refused, more...)
		}
	}

	drift, err := ad.findDrift(ctx, t)
	for i, all := range drift {
		for _, s := range all {
			ad.Skipped = append(ad.Skipped, s.Text+"\nnode "+ad.nodes[i].Hostname+": "+skipReason(s, refused))
		}
	}
	return err
}

type refusedSetting struct {
	extract.Setting
	err error
}

func skipReason(s extract.Setting, refused []refusedSetting) string {
	if s.SkipReason != "" {
		return s.SkipReason
	}
	for _, r := range slices.Backward(refused) {
		if r.Equal(&s) {
			return r.err.Error()
		}
	}
	return "no patch produces this result"
}

// render returns the wanted and the running configs of the nodes that a layer affects. A zero layer selects all nodes.
func (ad *adoption) render(ctx context.Context, t *patches.Trial, layer patches.LayerRef) (wanted, running [][]byte, err error) {
	clusterImport := patches.ClusterImport{Cluster: ad.Cluster, Schematics: ad.schematics, Layers: ad.layers}
	for i, n := range ad.nodes {
		if s := ad.Servers[i]; layer.Scope != fleet.ScopeServer || layer.Owner == s.ID {
			clusterImport.Nodes, running = append(clusterImport.Nodes, s), append(running, n.Config)
		}
	}
	wanted, err = t.RenderImport(ctx, clusterImport, running)
	return wanted, running, err
}

// findDrift returns, for each node, the running settings that the planned records do not reproduce.
func (ad *adoption) findDrift(ctx context.Context, t *patches.Trial) ([][]extract.Setting, error) {
	wanted, running, err := ad.render(ctx, t, patches.LayerRef{})
	if err != nil {
		return nil, err
	}
	drift := make([][]extract.Setting, len(ad.nodes))
	for i := range wanted {
		if drift[i], err = extract.DiffSettingsWithSecrets(wanted[i], running[i]); err != nil {
			return nil, err
		}
	}
	return drift, nil
}

// checkSameSecrets fails if the nodes have different secrets, which means that a rotation was left unfinished. The records use
// the secrets of the first control plane.
func (ad *adoption) checkSameSecrets(drift [][]extract.Setting) error {
	for i, all := range drift {
		role := ad.Servers[i].Assignment.Role
		for _, s := range all {
			if !s.AffectsTrust || ad.allNodesHave(drift, &s, role) && (role == fleet.ControlPlane || s.IsAcceptedCA) {
				continue
			}
			return fleet.Errorf(fleet.Refused, "node %s does not have the same secrets as control plane %s: %s", ad.nodes[i].Hostname, ad.nodes[0].Hostname, s.Text).
				WithHint("a CA rotation was not finished: finish it first, for example with talosctl rotate-ca. Then adopt the cluster")
		}
	}
	return nil
}

// allNodesHave reports whether all nodes of a role have the setting. An empty role means the whole cluster.
func (ad *adoption) allNodesHave(drift [][]extract.Setting, s *extract.Setting, role fleet.Role) bool {
	for i := range ad.nodes {
		if role != "" && ad.Servers[i].Assignment.Role != role {
			continue
		}
		if !slices.ContainsFunc(drift[i], func(o extract.Setting) bool { return s.Equal(&o) }) {
			return false
		}
	}
	return true
}

// groupByLayer assigns settings to layers, widest first.
func (ad *adoption) groupByLayer(drift [][]extract.Setting, widest fleet.Scope) (layers []layerSettings) {
	c := ad.Cluster
	hasWorkers := ad.Servers[len(ad.Servers)-1].Assignment.Role == fleet.Worker
	for _, scope := range []fleet.Scope{fleet.ScopeCluster, fleet.ScopeRole, fleet.ScopeServer} {
		for i, s := range ad.Servers {
			role := s.Assignment.Role
			l := layerSettings{ref: patches.LayerRef{Scope: fleet.ScopeServer, Owner: s.ID}, title: "server " + s.Name}
			switch scope {
			case fleet.ScopeCluster:
				l = layerSettings{ref: patches.LayerRef{Scope: scope, Owner: c.ID}, title: "cluster " + c.Name}
			case fleet.ScopeRole:
				l = layerSettings{ref: patches.LayerRef{Scope: scope, Owner: fleet.RoleOwnerID(c.ID, role)}, title: patches.RoleLayerTitle(role, c.Name)}
			}
			for _, setting := range drift[i] {
				if setting.SkipReason == "" && ad.widestScope(drift, &setting, role, widest, hasWorkers) == scope {
					l.settings = append(l.settings, setting)
				}
			}
			layers = mergeLayer(layers, l)
		}
	}
	return layers
}

// widestScope returns the widest scope that a setting fits into.
func (ad *adoption) widestScope(drift [][]extract.Setting, s *extract.Setting, role fleet.Role, widest fleet.Scope, hasWorkers bool) fleet.Scope {
	switch {
	case s.Scope == fleet.ScopeServer || widest == fleet.ScopeServer:
		return fleet.ScopeServer
	case widest == fleet.ScopeCluster && (hasWorkers || s.Scope == fleet.ScopeCluster) && ad.allNodesHave(drift, s, ""):
		return fleet.ScopeCluster
	case ad.allNodesHave(drift, s, role):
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
		if !slices.ContainsFunc(layers[i].settings, func(o extract.Setting) bool { return s.Equal(&o) }) {
			layers[i].settings = append(layers[i].settings, s)
		}
	}
	return layers
}

// addValidSettings adds patches for the settings to their layer. If Talos rejects them together, it tries them one by one and
// returns the rejected ones.
func (ad *adoption) addValidSettings(ctx context.Context, t *patches.Trial, l layerSettings) (refused []refusedSetting, err error) {
	before := slices.Clone(ad.layers)
	try := func(settings []extract.Setting) error {
		ad.layers = slices.Clone(before)
		if err := ad.addPatches(l.ref, settings); err != nil {
			return err
		}
		_, _, err := ad.render(ctx, t, l.ref) // a server's layer can only break that server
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
		ad.Imported = append(ad.Imported, s.Text+"\n"+l.title)
	}
	return refused, nil
}

// addPatches appends patches for the settings to the pending layer.
func (ad *adoption) addPatches(ref patches.LayerRef, settings []extract.Setting) error {
	newPatches, err := extract.ToPatches(settings)
	if err != nil || len(newPatches) == 0 {
		return err
	}
	i := slices.IndexFunc(ad.layers, func(l fleet.Layer) bool { return l.Scope == ref.Scope && l.OwnerID == ref.Owner })
	if i < 0 {
		i, ad.layers = len(ad.layers), append(ad.layers, fleet.Layer{Scope: ref.Scope, OwnerID: ref.Owner})
	}
	contents := ad.layers[i].Contents.Clone()
	for _, p := range newPatches {
		p.Name = contents.UniquePatchName(p.Name)
		contents.Patches = append(contents.Patches, p)
	}
	ad.layers[i].Contents = contents
	return nil
}
