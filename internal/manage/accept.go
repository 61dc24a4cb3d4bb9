package manage

import (
	"context"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/takeover"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// AcceptOptions are how what a node runs is accepted.
type AcceptOptions struct {
	Scope fleet.Scope // of the layer: cluster, role or server; "": the widest that it fits into
	Try   bool        // nothing is written
}

// Accepted is what a node ran otherwise than its settings said, and the patches with which they say it, too.
type Accepted struct {
	Server  fleet.Server
	Layers  []AcceptedLayer // that the patches fit into; they go into the first
	Patches []fleet.Patch   // none: there was nothing to accept
	Over    []string        // settings that the patches say, for people
	Left    []string        // others, each with why
}

// AcceptedLayer is a layer in which the patches change nothing for any node but that its settings say what it runs.
type AcceptedLayer struct {
	patches.LayerRef     // its owner by name
	Nodes            int // that it is of: all of them run the same

	at       patches.LayerRef // its owner by id
	revision string
	patches  []fleet.Patch
}

// patchAccepted is what a patch is called that says what a node ran.
const patchAccepted = "accepted"

// Accept takes what a node runs otherwise than its settings say into the settings. Before anything is written, it is tried that with the new
// patches the records make what the node runs, for each node of the layer.
func (m *Manager) Accept(ctx context.Context, actor, ref string, running patches.Running, o AcceptOptions) (out Accepted, err error) {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return out, err
	}
	out.Server = s
	if !s.IsNode() || !s.Assignment.Assigned() || s.Assignment.Draft {
		return out, fleet.Errorf(fleet.Refused, "server %s runs as no node of a cluster here", s.Name).
			WithHint("if it runs already, take it over: %s", fleet.Command("server adopt", s.Name))
	}

	k := accepting{m: m, node: askedNode{Server: s}}
	if k.cluster, err = m.Store.Cluster(ctx, s.Assignment.ClusterID); err != nil {
		return out, err
	}
	if k.node.runs, err = running(ctx, s); err != nil {
		return out, err
	}
	found, err := k.compare(ctx, patches.Change{}, []askedNode{k.node})
	if err != nil {
		return out, err
	}

	for _, f := range found[0] {
		if f.SkipReason != "" {
			out.Left = append(out.Left, f.Text+"\n"+f.SkipReason)
			continue
		}
		k.taken, out.Over = append(k.taken, f), append(out.Over, f.Text)
	}
	if len(k.taken) == 0 {
		return out, nil
	}
	if err := k.askOthers(ctx, running, o.Scope); err != nil {
		return out, err
	}

	if out.Layers, err = k.layers(ctx, o.Scope); err != nil {
		return out, err
	}
	out.Patches = out.Layers[0].patches
	if o.Try {
		return out, nil
	}
	return out, k.save(ctx, actor, out.Layers[0])
}

// accepting is a node with the others of its cluster.
type accepting struct {
	m       *Manager
	cluster fleet.Cluster
	node    askedNode
	others  []askedNode
	taken   []takeover.Setting // what the patches are to say
}

type askedNode struct {
	fleet.Server
	runs   []byte
	silent error // why it did not say what it runs
}

// askOthers asks the other nodes of the layers in question what they run.
func (k *accepting) askOthers(ctx context.Context, running patches.Running, scope fleet.Scope) error {
	if scope == fleet.ScopeServer {
		return nil
	}
	filter := store.ServerFilter{ClusterID: k.cluster.ID, IncludeMissing: true}
	if scope == fleet.ScopeRole {
		filter.Role = k.node.Assignment.Role
	}
	all, err := k.m.Store.Servers(ctx, filter)
	if err != nil {
		return err
	}
	for _, s := range all {
		if s.IsNode() && !s.Assignment.Draft && s.ID != k.node.ID {
			k.others = append(k.others, askedNode{Server: s})
		}
	}

	const atOnce = 32
	var turns errgroup.Group
	turns.SetLimit(atOnce)
	for i := range k.others {
		turns.Go(func() error {
			k.others[i].runs, k.others[i].silent = running(ctx, k.others[i].Server)
			return nil
		})
	}
	_ = turns.Wait() // silent has them
	return ctx.Err()
}

// compare lists for nodes what they run otherwise than their settings would say after a change.
func (k *accepting) compare(ctx context.Context, c patches.Change, nodes []askedNode) ([][]takeover.Setting, error) {
	servers, running := make([]fleet.Server, len(nodes)), make([][]byte, len(nodes))
	for i, n := range nodes {
		servers[i], running[i] = n.Server, n.runs
	}
	wanted, err := k.m.Wanted(ctx, c, servers, running)
	if err != nil {
		return nil, err
	}

	all := make([][]takeover.Setting, len(nodes))
	var turns errgroup.Group
	turns.SetLimit(runtime.GOMAXPROCS(0))
	for i := range nodes {
		turns.Go(func() (err error) {
			all[i], err = takeover.Changes(wanted[i], running[i])
			return err
		})
	}
	return all, turns.Wait()
}

// layers are those that the patches fit into, the widest first; but what names parts of one machine belongs to that.
func (k *accepting) layers(ctx context.Context, scope fleet.Scope) (fit []AcceptedLayer, err error) {
	c, s, role := k.cluster, k.node.Server, k.node.Assignment.Role
	all := []AcceptedLayer{
		{LayerRef: patches.LayerRef{Scope: fleet.ScopeCluster, Owner: c.Name}, at: patches.LayerRef{Scope: fleet.ScopeCluster, Owner: c.ID}},
		{LayerRef: patches.LayerRef{Scope: fleet.ScopeRole, Owner: c.Name, Role: role}, at: patches.LayerRef{Scope: fleet.ScopeRole, Owner: c.ID, Role: role}},
		{LayerRef: patches.LayerRef{Scope: fleet.ScopeServer, Owner: s.Name}, at: patches.LayerRef{Scope: fleet.ScopeServer, Owner: s.ID}},
	}
	if slices.ContainsFunc(k.taken, func(s takeover.Setting) bool { return s.Scope == fleet.ScopeServer }) {
		slices.Reverse(all)
	}

	var why error
	for _, l := range all {
		if scope != "" && scope != l.Scope {
			continue
		}
		err := k.fits(ctx, &l)
		switch kind := fleet.KindOf(err); {
		case err == nil:
			fit = append(fit, l)
		case kind != fleet.Refused && kind != fleet.Invalid:
			return nil, err
		case why == nil || l.Scope == fleet.ScopeServer:
			why = err
		}
	}
	if len(fit) == 0 {
		return nil, why
	}
	return fit, nil
}

// fits writes the patches for a layer, and refuses them if with them a node of it would not have the settings that it runs.
func (k *accepting) fits(ctx context.Context, l *AcceptedLayer) error {
	nodes := []askedNode{k.node}
	for _, n := range k.others {
		if l.Scope == fleet.ScopeCluster || l.Scope == fleet.ScopeRole && n.Assignment.Role == l.Role {
			nodes = append(nodes, n)
		}
	}
	before, err := k.alike(ctx, l, nodes)
	if err != nil {
		return err
	}

	now, _, err := k.m.Layer(ctx, l.at)
	if err != nil {
		return err
	}
	if l.patches, err = takeover.ToNamedPatches(patchAccepted, k.taken); err != nil {
		return err
	}
	contents := now.Clone()
	for i := range l.patches {
		l.patches[i].Name = contents.UniquePatchName(l.patches[i].Name)
		contents.Patches = append(contents.Patches, l.patches[i])
	}
	shown := fleet.Contents{Patches: slices.Clone(l.patches)}
	hidden, err := k.m.Hide(ctx, &shown)
	if err != nil {
		return err
	}
	if hidden[0] {
		return fleet.Errorf(fleet.Refused, "what %s runs otherwise holds a secret, which no patch of ours gets", k.node.Name).WithHint("write the patch yourself: %s", fleet.Command("patch add", "server/"+k.node.Name))
	}

	change := patches.Change{Layers: []patches.LayerChange{{LayerRef: l.at, Contents: contents}}, NextInstall: true}
	after, err := k.compare(ctx, change, nodes)
	if err != nil {
		return err
	}
	for i, left := range after {
		for _, s := range left {
			if holds(k.taken, s) || !holds(before[i], s) {
				return fleet.Errorf(fleet.Refused, "with a patch in %s, %s would still run something else: %s", l.LayerRef, nodes[i].Name, s.Text).
					WithHint("write the patch yourself: %s", fleet.Command("patch add", "server/"+k.node.Name))
			}
		}
	}
	l.Nodes, l.revision = len(nodes), store.BaseOf(now)
	return nil
}

// alike refuses a layer of several nodes that do not all run what is to be accepted. It gives what each runs otherwise than its settings say.
func (k *accepting) alike(ctx context.Context, l *AcceptedLayer, nodes []askedNode) ([][]takeover.Setting, error) {
	refused := func(format string, a ...any) error {
		return fleet.Errorf(fleet.Refused, format, a...).WithHint("accept it for this server alone: %s", fleet.Command("server accept", k.node.Name, "--layer=server"))
	}
	if l.Scope != fleet.ScopeServer && len(nodes) < 2 {
		return nil, refused("%s has no other node that runs the same", l.LayerRef)
	}
	for _, n := range nodes {
		if n.silent != nil {
			return nil, refused("it is not known what %s runs: %w", n.Name, n.silent)
		}
	}

	found, err := k.compare(ctx, patches.Change{}, nodes)
	if err != nil {
		return nil, err
	}
	for i, differs := range found {
		for _, s := range k.taken {
			if !holds(differs, s) {
				return nil, refused("not all nodes of %s run the same: %s does not", l.LayerRef, nodes[i].Name)
			}
		}
	}
	return found, nil
}

func holds(all []takeover.Setting, s takeover.Setting) bool {
	return slices.ContainsFunc(all, func(o takeover.Setting) bool { return s.Equal(&o) })
}

// save writes the patches into their layer, unless that was changed since they were tried.
func (k *accepting) save(ctx context.Context, actor string, l AcceptedLayer) error {
	how := patches.Save{Why: "accepted: " + k.node.Name + " ran it", Base: l.revision, NextInstall: true}
	_, err := k.m.EditLayer(ctx, actor, l.at, how, func(c *fleet.Contents) error {
		c.Patches = append(slices.Clone(c.Patches), l.patches...)
		return nil
	})
	if err != nil {
		return err
	}

	for _, n := range append([]askedNode{k.node}, k.others...) {
		if n.silent != nil || l.Scope == fleet.ScopeServer && n.ID != k.node.ID {
			continue
		}
		made, err := k.m.Renderer.MachineConfig(ctx, n.Server)
		if err != nil {
			return err
		}
		fields, err := k.m.Renderer.Differs(made, n.runs)
		if err != nil {
			return err
		}
		if err := k.m.Store.SetDiffers(ctx, n.ID, fields, made.Hash()); err != nil {
			return err
		}
	}
	return nil
}
