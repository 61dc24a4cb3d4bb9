package manage

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/takeover"
	"github.com/talos-manager/talos-manager/internal/patches"
)

// fit finds the patches with which the records make for each node what it runs. A setting goes into the widest layer whose nodes all have it.
// What no patch can say, or what the patches of a layer may not, stays in Left.
func (w *whole) fit(ctx context.Context, t *patches.Trial) error {
	w.layers, w.Taken = nil, Taken{Left: slices.Clone(w.notes)}
	w.Over = []string{"endpoint " + w.Cluster.Endpoint, "Talos " + w.Cluster.TalosVersion, "Kubernetes " + w.Cluster.KubernetesVersion}
	if w.Cluster.PrivateNetwork != "" {
		w.Over = append(w.Over, "private network "+w.Cluster.PrivateNetwork)
	}
	for _, s := range w.Servers { // who was in another cluster before may have some
		if l := t.Records().Layer(fleet.ScopeServer, s.ID); !l.Empty() {
			w.layers = append(w.layers, fleet.Layer{Scope: l.Scope, OwnerID: l.OwnerID, Contents: l.Contents.Clone()})
		}
	}

	var refused []refusedSetting
	for _, widest := range []fleet.Scope{fleet.ScopeCluster, fleet.ScopeRole, fleet.ScopeServer} {
		found, err := w.compare(ctx, t)
		if err != nil {
			return err
		}
		if err := w.trusts(found); err != nil {
			return err
		}
		for _, l := range w.share(found, widest) {
			more, err := w.cover(ctx, t, l)
			if err != nil {
				return err
			}
			refused = append(refused, more...)
		}
	}

	found, err := w.compare(ctx, t)
	for i, all := range found {
		for _, s := range all {
			w.Left = append(w.Left, s.Text+"\nnode "+w.nodes[i].Hostname+": "+whyLeft(s, refused))
		}
	}
	return err
}

type refusedSetting struct {
	takeover.Setting
	why error
}

func whyLeft(s takeover.Setting, refused []refusedSetting) string {
	if s.SkipReason != "" {
		return s.SkipReason
	}
	for _, r := range slices.Backward(refused) {
		if r.Equal(&s) {
			return r.why.Error()
		}
	}
	return "no patch makes it so"
}

// render gives the machine configs that the records would say, for all nodes or those that a layer concerns, and what these run.
func (w *whole) render(ctx context.Context, t *patches.Trial, of patches.LayerRef) (wanted, running [][]byte, err error) {
	a := patches.Arrival{Cluster: w.Cluster, Schematics: w.schematics, Layers: w.layers}
	for i, n := range w.nodes {
		if s := w.Servers[i]; of.Scope != fleet.ScopeServer || of.Owner == s.ID {
			a.Nodes, running = append(a.Nodes, s), append(running, n.Config)
		}
	}
	wanted, err = t.Arrive(ctx, a, running)
	return wanted, running, err
}

// compare lists for each node what it runs otherwise than the records would say.
func (w *whole) compare(ctx context.Context, t *patches.Trial) ([][]takeover.Setting, error) {
	wanted, running, err := w.render(ctx, t, patches.LayerRef{})
	if err != nil {
		return nil, err
	}
	found := make([][]takeover.Setting, len(w.nodes))
	for i := range wanted {
		if found[i], err = takeover.ChangesWithSecrets(wanted[i], running[i]); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// trusts refuses nodes that do not all have the same secrets: somebody has begun to exchange them, and not ended it. The records are made
// with those of the first control plane.
func (w *whole) trusts(found [][]takeover.Setting) error {
	for i, all := range found {
		role := w.Servers[i].Assignment.Role
		for _, s := range all {
			if !s.AffectsTrust || w.all(found, &s, role) && (role == fleet.ControlPlane || s.IsAcceptedCA) {
				continue
			}
			return fleet.Errorf(fleet.Refused, "node %s does not have the same secrets as control plane %s: %s", w.nodes[i].Hostname, w.nodes[0].Hostname, s.Text).
				WithHint("somebody has begun to exchange them, and did not end it: end that first, as with talosctl rotate-ca. Then take the cluster over")
		}
	}
	return nil
}

// all says whether all nodes of a role ("": of the cluster) have a setting.
func (w *whole) all(found [][]takeover.Setting, s *takeover.Setting, role fleet.Role) bool {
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

// share decides which layers settings go into, the widest first.
func (w *whole) share(found [][]takeover.Setting, widest fleet.Scope) (layers []takenLayer) {
	c := w.Cluster
	workers := w.Servers[len(w.Servers)-1].Assignment.Role == fleet.Worker
	for _, scope := range []fleet.Scope{fleet.ScopeCluster, fleet.ScopeRole, fleet.ScopeServer} {
		for i, s := range w.Servers {
			role := s.Assignment.Role
			l := takenLayer{ref: patches.LayerRef{Scope: fleet.ScopeServer, Owner: s.ID}, what: "server " + s.Name}
			switch scope {
			case fleet.ScopeCluster:
				l = takenLayer{ref: patches.LayerRef{Scope: scope, Owner: c.ID}, what: "cluster " + c.Name}
			case fleet.ScopeRole:
				l = takenLayer{ref: patches.LayerRef{Scope: scope, Owner: fleet.RoleOwnerID(c.ID, role)}, what: patches.RoleLayer(role, c.Name)}
			}
			for _, setting := range found[i] {
				if setting.SkipReason == "" && w.belongs(found, &setting, role, widest, workers) == scope {
					l.settings = append(l.settings, setting)
				}
			}
			layers = together(layers, l)
		}
	}
	return layers
}

// belongs is the widest scope that a setting fits into.
func (w *whole) belongs(found [][]takeover.Setting, s *takeover.Setting, role fleet.Role, widest fleet.Scope, workers bool) fleet.Scope {
	switch {
	case s.Scope == fleet.ScopeServer || widest == fleet.ScopeServer:
		return fleet.ScopeServer
	case widest == fleet.ScopeCluster && (workers || s.Scope == fleet.ScopeCluster) && w.all(found, s, ""):
		return fleet.ScopeCluster
	case w.all(found, s, role):
		return fleet.ScopeRole
	}
	return fleet.ScopeServer
}

// together adds settings to those of the same layer, each once.
func together(layers []takenLayer, l takenLayer) []takenLayer {
	if len(l.settings) == 0 {
		return layers
	}
	i := slices.IndexFunc(layers, func(o takenLayer) bool { return o.ref == l.ref })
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

// cover adds patches to a layer that say these settings. If Talos refuses them together, each is tried by itself.
func (w *whole) cover(ctx context.Context, t *patches.Trial, l takenLayer) (refused []refusedSetting, err error) {
	before := slices.Clone(w.layers)
	try := func(settings []takeover.Setting) error {
		w.layers = slices.Clone(before)
		if err := w.add(l.ref, settings); err != nil {
			return err
		}
		_, _, err := w.render(ctx, t, l.ref) // who has a layer of its own is the only one that it may break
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
		w.Over = append(w.Over, s.Text+"\n"+l.what)
	}
	return refused, nil
}

// add puts patches into the layer that is to be written.
func (w *whole) add(ref patches.LayerRef, settings []takeover.Setting) error {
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
