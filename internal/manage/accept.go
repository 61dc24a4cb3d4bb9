package manage

import (
	"context"
	"runtime"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

type AcceptOptions struct {
	Scope  fleet.Scope // cluster, role or server; "" picks the widest layer that fits
	DryRun bool
}

// AcceptResult describes how a node's running config differed from its settings, and the patches that record the difference.
type AcceptResult struct {
	Server   fleet.Server
	Layers   []AcceptedLayer // layers that fit; the patches go into the first
	Patches  []fleet.Patch   // empty if there was nothing to accept
	Accepted []string        // the settings in the patches, as text
	Skipped  []string        // the other settings, each with the reason
}

// AcceptedLayer is a layer that can take the patches: with them, the settings of each of its nodes match what the node runs.
type AcceptedLayer struct {
	patches.LayerRef     // with the owner's name
	Nodes            int // number of nodes in the layer; all run the same settings

	refByID  patches.LayerRef
	revision string
	patches  []fleet.Patch
}

const acceptedPatchName = "accepted"

// Accept adds the drift of a node's running config to its settings, as patches. Before it writes, it checks that the new patches
// reproduce the running config of every node in the layer.
func (m *Manager) Accept(ctx context.Context, actor, ref string, fetchRunning patches.RunningConfigFunc, o AcceptOptions) (out AcceptResult, err error) {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return out, err
	}
	out.Server = s
	if !s.IsNode() || !s.Assignment.Assigned() || s.Assignment.Draft {
		return out, fleet.Errorf(fleet.Refused, "server %s is not a running node of a known cluster", s.Name).
			WithHint("if it is already running, adopt it: %s", fleet.Command("server adopt", s.Ref()))
	}

	ac := acceptor{m: m, node: queriedNode{Server: s}}
	if ac.cluster, err = m.Store.Cluster(ctx, s.Assignment.ClusterID); err != nil {
		return out, err
	}
	if ac.node.config, err = fetchRunning(ctx, s); err != nil {
		return out, err
	}
	found, err := ac.driftAfter(ctx, patches.Change{}, []queriedNode{ac.node})
	if err != nil {
		return out, err
	}

	for _, f := range found[0] {
		if f.SkipReason != "" {
			out.Skipped = append(out.Skipped, f.Text+"\n"+f.SkipReason)
			continue
		}
		ac.settings, out.Accepted = append(ac.settings, f), append(out.Accepted, f.Text)
	}
	if len(ac.settings) == 0 {
		return out, nil
	}
	if err := ac.fetchOtherConfigs(ctx, fetchRunning, o.Scope); err != nil {
		return out, err
	}

	if out.Layers, err = ac.fittingLayers(ctx, o.Scope); err != nil {
		return out, err
	}
	out.Patches = out.Layers[0].patches
	if o.DryRun {
		return out, nil
	}
	return out, ac.save(ctx, actor, out.Layers[0])
}

// acceptor holds the state of one Accept call: the node and the other nodes of its cluster.
type acceptor struct {
	m        *Manager
	cluster  fleet.Cluster
	node     queriedNode
	others   []queriedNode
	settings []extract.Setting // to put into the patches
}

type queriedNode struct {
	fleet.Server
	config []byte
	err    error // why the running config could not be fetched
}

// fetchOtherConfigs fetches the running configs of the other nodes in scope.
func (ac *acceptor) fetchOtherConfigs(ctx context.Context, fetchRunning patches.RunningConfigFunc, scope fleet.Scope) error {
	if scope == fleet.ScopeServer {
		return nil
	}
	filter := store.ServerFilter{ClusterID: ac.cluster.ID, IncludeMissing: true}
	if scope == fleet.ScopeRole {
		filter.Role = ac.node.Assignment.Role
	}
	all, err := ac.m.Store.Servers(ctx, filter)
	if err != nil {
		return err
	}
	for _, s := range all {
		if s.IsNode() && !s.Assignment.Draft && s.ID != ac.node.ID {
			ac.others = append(ac.others, queriedNode{Server: s})
		}
	}

	const maxParallel = 32
	var group panics.ErrGroup
	group.SetLimit(maxParallel)
	for i := range ac.others {
		group.Go(func() error {
			ac.others[i].config, ac.others[i].err = fetchRunning(ctx, ac.others[i].Server)
			return nil
		})
	}
	_ = group.Wait() // each node records its own error
	return ctx.Err()
}

// driftAfter returns, for each node, the running settings that would differ from its wanted config after the change.
func (ac *acceptor) driftAfter(ctx context.Context, c patches.Change, nodes []queriedNode) ([][]extract.Setting, error) {
	servers, running := make([]fleet.Server, len(nodes)), make([][]byte, len(nodes))
	for i, n := range nodes {
		servers[i], running[i] = n.Server, n.config
	}
	wanted, err := ac.m.RenderForNodes(ctx, c, servers, running)
	if err != nil {
		return nil, err
	}

	all := make([][]extract.Setting, len(nodes))
	var group panics.ErrGroup
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i := range nodes {
		group.Go(func() (err error) {
			all[i], err = extract.DiffSettings(wanted[i], running[i])
			return err
		})
	}
	return all, group.Wait()
}

// fittingLayers returns the layers that can take the patches, widest first. If a setting is specific to one machine, the
// server's layer comes first.
func (ac *acceptor) fittingLayers(ctx context.Context, scope fleet.Scope) (fit []AcceptedLayer, err error) {
	c, s, role := ac.cluster, ac.node.Server, ac.node.Assignment.Role
	all := []AcceptedLayer{
		{LayerRef: patches.LayerRef{Scope: fleet.ScopeCluster, Owner: c.Name}, refByID: patches.LayerRef{Scope: fleet.ScopeCluster, Owner: c.ID}},
		{LayerRef: patches.LayerRef{Scope: fleet.ScopeRole, Owner: c.Name, Role: role}, refByID: patches.LayerRef{Scope: fleet.ScopeRole, Owner: c.ID, Role: role}},
		{LayerRef: patches.LayerRef{Scope: fleet.ScopeServer, Owner: s.Ref()}, refByID: patches.LayerRef{Scope: fleet.ScopeServer, Owner: s.ID}},
	}
	if slices.ContainsFunc(ac.settings, func(s extract.Setting) bool { return s.Scope == fleet.ScopeServer }) {
		slices.Reverse(all)
	}

	var rejection error
	for _, l := range all {
		if scope != "" && scope != l.Scope {
			continue
		}
		err := ac.prepareLayerPatches(ctx, &l)
		switch kind := fleet.KindOf(err); {
		case err == nil:
			fit = append(fit, l)
		case kind != fleet.Refused && kind != fleet.Invalid:
			return nil, err
		case rejection == nil || l.Scope == fleet.ScopeServer:
			rejection = err
		}
	}
	if len(fit) == 0 {
		return nil, rejection
	}
	return fit, nil
}

// prepareLayerPatches builds the patches for l and stores them in it. It fails if, with them, the settings of a node in the layer would not
// match its running config.
func (ac *acceptor) prepareLayerPatches(ctx context.Context, l *AcceptedLayer) error {
	nodes := []queriedNode{ac.node}
	for _, n := range ac.others {
		if l.Scope == fleet.ScopeCluster || l.Scope == fleet.ScopeRole && n.Assignment.Role == l.Role {
			nodes = append(nodes, n)
		}
	}
	before, err := ac.checkSameDrift(ctx, l, nodes)
	if err != nil {
		return err
	}

	layer, _, err := ac.m.Layer(ctx, l.refByID)
	if err != nil {
		return err
	}
	if l.patches, err = extract.ToNamedPatches(acceptedPatchName, ac.settings); err != nil {
		return err
	}
	contents := layer.Clone()
	for i := range l.patches {
		l.patches[i].Name = contents.UniquePatchName(l.patches[i].Name)
		contents.Patches = append(contents.Patches, l.patches[i])
	}
	shown := fleet.Contents{Patches: slices.Clone(l.patches)}
	hidden, err := ac.m.RedactContents(ctx, &shown)
	if err != nil {
		return err
	}
	if hidden[0] {
		return fleet.Errorf(fleet.Refused, "the running config of %s differs in a secret, which the manager does not save in a patch", ac.node.Name).WithHint("write the patch yourself: %s", fleet.Command("patch add", "server/"+ac.node.Ref()))
	}

	change := patches.Change{Layers: []patches.LayerChange{{LayerRef: l.refByID, Contents: contents}}, NextInstall: true}
	after, err := ac.driftAfter(ctx, change, nodes)
	if err != nil {
		return err
	}
	for i, remaining := range after {
		for _, s := range remaining {
			if containsSetting(ac.settings, s) || !containsSetting(before[i], s) {
				return fleet.Errorf(fleet.Refused, "with a patch in %s, %s would still have config drift: %s", l.LayerRef, nodes[i].Name, s.Text).
					WithHint("write the patch yourself: %s", fleet.Command("patch add", "server/"+ac.node.Ref()))
			}
		}
	}
	l.Nodes, l.revision = len(nodes), store.BaseRevision(layer)
	return nil
}

// checkSameDrift rejects a shared layer unless all of its nodes run the settings being accepted. It returns the drift of each node.
func (ac *acceptor) checkSameDrift(ctx context.Context, l *AcceptedLayer, nodes []queriedNode) ([][]extract.Setting, error) {
	refused := func(format string, a ...any) error {
		return fleet.Errorf(fleet.Refused, format, a...).WithHint("accept it for this server only: %s", fleet.Command("server accept", ac.node.Ref(), "--layer=server"))
	}
	if l.Scope != fleet.ScopeServer && len(nodes) < 2 {
		return nil, refused("%s has no other node with the same change", l.LayerRef)
	}
	for _, n := range nodes {
		if n.err != nil {
			return nil, refused("cannot read the running config of %s: %w", n.Name, n.err)
		}
	}

	found, err := ac.driftAfter(ctx, patches.Change{}, nodes)
	if err != nil {
		return nil, err
	}
	for i, differs := range found {
		for _, s := range ac.settings {
			if !containsSetting(differs, s) {
				return nil, refused("not all nodes of %s have this change: %s does not", l.LayerRef, nodes[i].Name)
			}
		}
	}
	return found, nil
}

func containsSetting(all []extract.Setting, s extract.Setting) bool {
	return slices.ContainsFunc(all, func(o extract.Setting) bool { return s.Equal(&o) })
}

// save writes the patches into their layer and updates the recorded drift of the nodes. It fails if the layer has changed since
// prepareLayerPatches.
func (ac *acceptor) save(ctx context.Context, actor string, l AcceptedLayer) error {
	opts := patches.SaveOptions{Reason: "accepted: " + ac.node.Name + " ran it", Base: l.revision, NextInstall: true}
	_, err := ac.m.EditLayer(ctx, actor, l.refByID, opts, func(c *fleet.Contents) error {
		c.Patches = append(slices.Clone(c.Patches), l.patches...)
		return nil
	})
	if err != nil {
		return err
	}

	for _, n := range append([]queriedNode{ac.node}, ac.others...) {
		if n.err != nil || l.Scope == fleet.ScopeServer && n.ID != ac.node.ID {
			continue
		}
		rendered, err := ac.m.Renderer.MachineConfig(ctx, n.Server)
		if err != nil {
			return err
		}
		fields, err := ac.m.Renderer.CountDifferences(rendered, n.config)
		if err != nil {
			return err
		}
		if err := ac.m.Store.SetConfigDrift(ctx, n.ID, fields, rendered.Hash(), rendered.HashWithoutImage()); err != nil {
			return err
		}
	}
	return nil
}
