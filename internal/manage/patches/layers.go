package patches

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LayerRef names a layer of patches.
type LayerRef = fleet.LayerRef

// SaveOptions control how a change is saved.
type SaveOptions struct {
	Reason string // recorded in the history; may be empty
	// Base is the revision that the change was made on, or store.NeverSaved. If it is no longer current, the save fails with
	// fleet.Conflict. An empty Base skips this check.
	Base string
	// Draft saves the change without putting it into effect. A draft affects no machine config until it is published, and may be broken.
	Draft bool
	// NextInstall means that running nodes keep their config, so changes that they would not survive are allowed. These apply at
	// the next install.
	NextInstall bool
	// Modernise rewrites new and changed patches for the Talos version they are used with.
	Modernise bool
}

// resolvedLayer is a LayerRef with its owner looked up.
type resolvedLayer struct {
	scope        fleet.Scope
	owner        string // OwnerID of the layer
	title        string // for display, such as "config base"
	name         string // of the cluster, config or server
	eventSubject string // "cluster", "config" or "server"
	id           string // of the cluster, config or server
	role         fleet.Role
	cluster      fleet.Cluster // the cluster of its servers; zero for any or none
	server       fleet.Server
}

func (layer *resolvedLayer) key() layerKey { return layerKey{layer.scope, layer.owner} }

// appliesTo reports whether the layer is part of the config of server s in cluster c.
func (layer *resolvedLayer) appliesTo(s *fleet.Server, c *fleet.Cluster) bool {
	switch layer.scope {
	case fleet.ScopeCluster:
		return s.Assignment.ClusterID == layer.id
	case fleet.ScopeRole:
		return s.Assignment.ClusterID == layer.id && s.Assignment.Role == layer.role
	case fleet.ScopeConfig:
		return s.Assignment.ConfigID == layer.id || s.Assignment.ConfigID == "" && c.ConfigID == layer.id
	}
	return s.ID == layer.id
}

// serverFilter selects the servers that the layer applies to, including missing ones and draft assignments.
func (layer *resolvedLayer) serverFilter() store.ServerFilter {
	switch layer.scope {
	case fleet.ScopeConfig:
		return store.ServerFilter{IncludeMissing: true, ConfigID: layer.id}
	case fleet.ScopeServer:
		return store.ServerFilter{IncludeMissing: true, IDs: []string{layer.id}}
	}
	return store.ServerFilter{IncludeMissing: true, ClusterID: layer.id, Role: layer.role}
}

func (ls *Layers) resolveLayer(ctx context.Context, snap *snapshot, ref LayerRef) (resolvedLayer, error) {
	if ref.Scope == fleet.ScopeServer {
		s, err := ls.Store.Server(ctx, ref.Owner)
		return snap.serverLayer(s), err
	}

	if ref.Scope == fleet.ScopeConfig {
		c, err := snap.FindConfig(ref.Owner)
		if err == nil && c.ID == "" {
			err = fleet.Errorf(fleet.Invalid, "no config specified").WithHint("list them with `%s`", fleet.Command("config list", ""))
		}
		return configLayer(c), err
	}

	c, err := snap.FindCluster(ref.Owner)
	layer := clusterLayer(c)
	switch {
	case err != nil || ref.Scope == fleet.ScopeCluster:
		return layer, err
	case ref.Scope != fleet.ScopeRole:
		return layer, fleet.Errorf(fleet.Invalid, "unknown scope %q", ref.Scope).
			WithHint("use %s, %s, %s or %s", fleet.ScopeCluster, fleet.ScopeRole, fleet.ScopeConfig, fleet.ScopeServer)
	case ref.Role != fleet.ControlPlane && ref.Role != fleet.Worker:
		return layer, fleet.Errorf(fleet.Invalid, "unknown role %q", ref.Role).WithHint("use %s or %s", fleet.ControlPlane, fleet.Worker)
	}
	return roleLayer(c, ref.Role), nil
}

func clusterLayer(c fleet.Cluster) resolvedLayer {
	return resolvedLayer{scope: fleet.ScopeCluster, owner: c.ID, id: c.ID, name: c.Name, title: "cluster " + c.Name, eventSubject: "cluster", cluster: c}
}

func roleLayer(c fleet.Cluster, role fleet.Role) resolvedLayer {
	layer := clusterLayer(c)
	layer.scope, layer.role, layer.owner, layer.title = fleet.ScopeRole, role, fleet.RoleOwnerID(c.ID, role), RoleLayerTitle(role, c.Name)
	return layer
}

func (snap *snapshot) serverLayer(s fleet.Server) resolvedLayer {
	return resolvedLayer{
		scope: fleet.ScopeServer, owner: s.ID, id: s.ID, name: s.Name, title: "server " + s.Name, eventSubject: "server",
		server: s, role: s.Assignment.Role, cluster: snap.Clusters[s.Assignment.ClusterID],
	}
}

func configLayer(c fleet.Config) resolvedLayer {
	return resolvedLayer{scope: fleet.ScopeConfig, owner: c.ID, id: c.ID, name: c.Name, title: "config " + c.Name, eventSubject: "config"}
}

// RoleLayerTitle returns the display name of a role's layer.
func RoleLayerTitle(role fleet.Role, cluster string) string {
	return "role " + string(role) + " of " + cluster
}

// Layer returns a layer's published state and the contents of its draft.
func (ls *Layers) Layer(ctx context.Context, ref LayerRef) (l fleet.Layer, draft fleet.Contents, err error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return l, draft, err
	}
	layer, err := ls.resolveLayer(ctx, snap, ref)
	if err != nil {
		return l, draft, err
	}
	l = snap.Layer(layer.scope, layer.owner)
	draft, _ = snap.ContentsOf(l.Draft)
	l.Contents = l.Clone()
	return l, draft.Clone(), nil
}

// SetLayer replaces a layer's contents. It rejects contents that would break a server, unless they are saved as a draft.
func (ls *Layers) SetLayer(ctx context.Context, actor string, ref LayerRef, c fleet.Contents, opts SaveOptions) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, opts, func(l *fleet.Contents) error {
		*l = c
		return nil
	})
}

// EditLayer modifies a layer's contents. When saving as a draft, it starts from the existing draft. edit may run more than once.
func (ls *Layers) EditLayer(ctx context.Context, actor string, ref LayerRef, opts SaveOptions, edit Edit) (saved fleet.Layer, err error) {
	if opts.Modernise {
		edit = ls.WithModernise(ctx, ref, edit)
	}
	var wanted *fleet.Contents
	err = ls.save(ctx, func(snap *snapshot) (*PendingWrite, error) {
		layer, err := ls.resolveLayer(ctx, snap, ref)
		if err != nil {
			return nil, err
		}
		old := snap.Layer(layer.scope, layer.owner)
		base := old.Contents
		if opts.Draft && old.Draft != "" {
			base, _ = snap.ContentsOf(old.Draft)
		}
		c := base.Clone()
		if err := edit(&c); err != nil {
			return nil, err
		}
		if err := snap.admit(ctx, layer, &c, base, old.Contents); err != nil {
			return nil, err
		}
		wanted = &c
		change := store.LayerEdit{Contents: c, Verb: store.VerbSave, Base: opts.Base, Reason: opts.Reason}
		if opts.Draft {
			change.Verb = store.VerbDraft
		}
		return ls.prepareLayerWrite(ctx, snap, actor, layer, old, layerWrite{change, opts.NextInstall}, summarizeChanges(base, c), &saved)
	})

	if wanted != nil {
		err = ls.suggestOption(ctx, err, opts, ls.layerDryRun(ctx, ref, *wanted))
	}
	return saved, err
}

// layerWrite is a store.LayerEdit with the NextInstall option.
type layerWrite struct {
	store.LayerEdit
	nextInstall bool
}

// prepareLayerWrite checks a change of a layer, and returns the write to perform.
func (ls *Layers) prepareLayerWrite(ctx context.Context, snap *snapshot, actor string, layer resolvedLayer, old fleet.Layer, c layerWrite, summary string, saved *fleet.Layer) (*PendingWrite, error) {
	if err := ls.checkMayWrite(ctx, layer, c.Verb == store.VerbDraft); err != nil {
		return nil, err
	}
	c.Scope, c.OwnerID, c.Actor, c.Base = layer.scope, layer.owner, actor, expandBaseRevision(c.Base, old)
	if c.Verb == store.VerbDraft {
		if err := checkDraftNotStale(&layer, old, c.Base); err != nil {
			return nil, err
		}
	}

	t := ls.newTrial(snap, layer.title)
	t.nextInstall = c.nextInstall
	if c.Verb == store.VerbRevert { // the revision may be older than the limits
		t.after.saved = nil
	}
	t.stageLayer(layer, c.Contents)
	if err := t.checkSecretUse(ctx); err != nil {
		return nil, err
	}
	if err := t.addAffectedServers(ctx); err != nil {
		return nil, err
	}

	c.Reason = t.RedactLine(c.Reason)
	if err := validateContents(&layer, &c.Contents); err != nil {
		return nil, t.redactErrorAll(err)
	}
	if c.Verb != store.VerbDraft {
		if err := t.Check(ctx); err != nil {
			return nil, err
		}
	}

	return &PendingWrite{Action: "save the patches of " + layer.title, Write: func(e *store.Edit) (err error) {
		if *saved, err = e.SaveLayer(ctx, c.LayerEdit); err != nil || sameRevisions(*saved, old) {
			return err
		}
		return e.Audit(ctx, actor, layer.eventSubject+".patches."+c.Verb, layer.eventSubject, layer.id, describeSave(layer.title, c.LayerEdit, *saved, summary))
	}}, nil
}

func sameRevisions(a, b fleet.Layer) bool {
	return a.Revision == b.Revision && a.Draft == b.Draft && a.DraftBase == b.DraftBase
}

// describeSave returns the text of a save's audit event.
func describeSave(name string, c store.LayerEdit, l fleet.Layer, summary string) string {
	revision := l.Revision
	if c.Verb == store.VerbDraft {
		revision = l.Draft
	}
	text := map[string]string{
		store.VerbSave: "", store.VerbDraft: ", draft", store.VerbPublish: ", draft published", store.VerbRevert: ", reverted", store.VerbDiscard: ", draft discarded",
	}[c.Verb]
	text = name + text
	if c.Verb != store.VerbDiscard {
		text += fmt.Sprintf(", revision %.12s", revision)
	}
	if summary != "" {
		text += ": " + summary
	}
	if c.Reason != "" {
		text += " (" + c.Reason + ")"
	}
	return text
}

// validateContents runs the checks that need no rendering.
func validateContents(layer *resolvedLayer, c *fleet.Contents) error {
	if err := c.Validate(layer.title, layer.scope); err != nil {
		return err
	}
	if err := redact.CheckNoPlaceholders(layer.ref(), c); err != nil {
		return err
	}
	if err := machineconfig.CheckVariables(c.Variables); err != nil {
		return fleet.Errorf(fleet.Invalid, "%s: %w", layer.title, err)
	}
	return nil
}

// AddPatch inserts a patch into a layer at a 0-based index, or appends it if index is -1.
func (ls *Layers) AddPatch(ctx context.Context, actor string, ref LayerRef, p fleet.Patch, index int, opts SaveOptions) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, opts, AddPatchEdit(p, index))
}

// UpdatePatch modifies a patch of a layer, which may include renaming it.
func (ls *Layers) UpdatePatch(ctx context.Context, actor string, ref LayerRef, name string, change func(*fleet.Patch), opts SaveOptions) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, opts, UpdatePatchEdit(ref, name, change))
}

func (ls *Layers) RemovePatch(ctx context.Context, actor string, ref LayerRef, name string, opts SaveOptions) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, opts, RemovePatchEdit(ref, name))
}

// MovePatch moves a patch to a 0-based index in the order of application. An index past the end moves it last.
func (ls *Layers) MovePatch(ctx context.Context, actor string, ref LayerRef, name string, index int, opts SaveOptions) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, opts, MovePatchEdit(ref, name, index))
}

// SetVariable sets a user-defined variable in a layer. Later scopes override earlier scopes.
func (ls *Layers) SetVariable(ctx context.Context, actor string, ref LayerRef, name, value string, opts SaveOptions) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, opts, SetVariableEdit(name, value))
}

func (ls *Layers) UnsetVariable(ctx context.Context, actor string, ref LayerRef, name string, opts SaveOptions) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, opts, UnsetVariableEdit(ref, name))
}
