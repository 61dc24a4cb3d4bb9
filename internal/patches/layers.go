package patches

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/redact"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LayerRef names a layer of patches.
type LayerRef = fleet.LayerRef

// Save is how a change is saved.
type Save struct {
	Why string // for those who read the history; may be empty
	// Base is the revision that the change was made on, or store.NeverSaved: fleet.Conflict when it is not the current one any
	// more. Empty: whichever is.
	Base string
	// Draft keeps the change beside what is in effect: it is not in any machine config until it is published, and may
	// be broken.
	Draft bool
	// NextInstall says that nodes which run keep the config they have: what they would not survive is for their next install.
	NextInstall bool
	// Modernise rewrites the patches that the change brings for the Talos version they are used with.
	Modernise bool
}

// target is a layer that was found.
type target struct {
	scope   fleet.Scope
	owner   string // OwnerID of the layer
	what    string // "config base", for people
	name    string // of the cluster, config or server
	subject string // of events: "cluster", "config" or "server"
	id      string // of the cluster, config or server
	role    fleet.Role
	cluster fleet.Cluster // that its servers are in; zero: any, or none
	server  fleet.Server
}

func (of *target) key() layerKey { return layerKey{of.scope, of.owner} }

// holds says whether a layer is a part of the config of a server of this cluster.
func (of *target) holds(s *fleet.Server, c *fleet.Cluster) bool {
	switch of.scope {
	case fleet.ScopeCluster:
		return s.Assignment.ClusterID == of.id
	case fleet.ScopeRole:
		return s.Assignment.ClusterID == of.id && s.Assignment.Role == of.role
	case fleet.ScopeConfig:
		return s.Assignment.ConfigID == of.id || s.Assignment.ConfigID == "" && c.ConfigID == of.id
	}
	return s.ID == of.id
}

// find looks up what a reference names.
func (ls *Layers) find(ctx context.Context, n *snapshot, ref LayerRef) (target, error) {
	if ref.Scope == fleet.ScopeServer {
		s, err := ls.Store.Server(ctx, ref.Owner)
		return n.serverTarget(s), err
	}

	if ref.Scope == fleet.ScopeConfig {
		c, err := n.FindConfig(ref.Owner)
		if err == nil && c.ID == "" {
			err = fleet.Errorf(fleet.Invalid, "no config is named").WithHint("`%s` shows all", fleet.Command("config list", ""))
		}
		return configTarget(c), err
	}

	c, err := n.FindCluster(ref.Owner)
	of := target{scope: ref.Scope, owner: c.ID, id: c.ID, name: c.Name, what: "cluster " + c.Name, subject: "cluster", cluster: c}
	switch {
	case err != nil || ref.Scope == fleet.ScopeCluster:
		return of, err
	case ref.Scope != fleet.ScopeRole:
		return of, fleet.Errorf(fleet.Invalid, "unknown scope %q", ref.Scope).
			WithHint("use %s, %s, %s or %s", fleet.ScopeCluster, fleet.ScopeRole, fleet.ScopeConfig, fleet.ScopeServer)
	case ref.Role != fleet.ControlPlane && ref.Role != fleet.Worker:
		return of, fleet.Errorf(fleet.Invalid, "unknown role %q", ref.Role).WithHint("use %s or %s", fleet.ControlPlane, fleet.Worker)
	}
	of.role, of.owner, of.what = ref.Role, fleet.RoleOwnerID(c.ID, ref.Role), RoleLayer(ref.Role, c.Name)

	return of, nil
}

func (n *snapshot) serverTarget(s fleet.Server) target {
	return target{
		scope: fleet.ScopeServer, owner: s.ID, id: s.ID, name: s.Name, what: "server " + s.Name, subject: "server",
		server: s, role: s.Assignment.Role, cluster: n.Clusters[s.Assignment.ClusterID],
	}
}

func configTarget(c fleet.Config) target {
	return target{scope: fleet.ScopeConfig, owner: c.ID, id: c.ID, name: c.Name, what: "config " + c.Name, subject: "config"}
}

// RoleLayer is what people call the layer of a role.
func RoleLayer(role fleet.Role, cluster string) string {
	return "role " + string(role) + " of " + cluster
}

// Layer reads a layer: what is in effect, and its draft.
func (ls *Layers) Layer(ctx context.Context, ref LayerRef) (l fleet.Layer, draft fleet.Contents, err error) {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return l, draft, err
	}
	of, err := ls.find(ctx, now, ref)
	if err != nil {
		return l, draft, err
	}
	l = now.Layer(of.scope, of.owner)
	draft, _ = now.ContentsOf(l.Draft)
	l.Contents = l.Clone()
	return l, draft.Clone(), nil
}

// SetLayer gives a layer new contents. It is refused if that would break a server, unless it is kept as a draft.
func (ls *Layers) SetLayer(ctx context.Context, actor string, ref LayerRef, c fleet.Contents, how Save) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, how, func(l *fleet.Contents) error {
		*l = c
		return nil
	})
}

// EditLayer changes the contents of a layer: a draft's, if one is saved as a draft again. edit may run more than once.
func (ls *Layers) EditLayer(ctx context.Context, actor string, ref LayerRef, how Save, edit Edit) (saved fleet.Layer, err error) {
	if how.Modernise {
		edit = ls.InTodaysForm(ctx, ref, edit)
	}
	var wanted *fleet.Contents
	err = ls.save(ctx, func(now *snapshot) (*Checked, error) {
		of, err := ls.find(ctx, now, ref)
		if err != nil {
			return nil, err
		}
		old := now.Layer(of.scope, of.owner)
		base := old.Contents
		if how.Draft && old.Draft != "" {
			base, _ = now.ContentsOf(old.Draft)
		}
		c := base.Clone()
		if err := edit(&c); err != nil {
			return nil, err
		}
		now.unhide(&c, base, old.Contents)
		wanted = &c
		change := store.LayerEdit{Contents: c, Verb: store.VerbSave, Base: how.Base, Why: how.Why}
		if how.Draft {
			change.Verb = store.VerbDraft
		}
		return ls.layerEdit(ctx, now, actor, of, old, layerChange{change, how.NextInstall}, changesOf(base, c), &saved)
	})

	if wanted != nil {
		err = ls.wayOn(ctx, err, how, ls.tryLayer(ctx, ref, *wanted))
	}
	return saved, err
}

// layerChange is a change of a layer as it is written, and for whom it is.
type layerChange struct {
	store.LayerEdit
	nextInstall bool
}

// layerEdit checks a change of a layer, and says how to write it.
func (ls *Layers) layerEdit(ctx context.Context, now *snapshot, actor string, of target, old fleet.Layer, c layerChange, what string, saved *fleet.Layer) (*Checked, error) {
	c.Scope, c.OwnerID, c.Actor, c.Base = of.scope, of.owner, actor, wholeBase(c.Base, old)
	if c.Verb == store.VerbDraft {
		if err := mayRedraft(&of, old, c.Base); err != nil {
			return nil, err
		}
	}

	t := ls.try(now, of.what)
	t.nextInstall = c.nextInstall
	t.setLayer(of, c.Contents)
	if err := t.touch(ctx); err != nil {
		return nil, err
	}

	c.Why = t.HideText(c.Why)
	if err := checkContents(&of, &c.Contents); err != nil {
		return nil, t.hideAll(err)
	}
	if c.Verb != store.VerbDraft {
		if err := t.Check(ctx); err != nil {
			return nil, err
		}
	}

	return &Checked{Doing: "save the patches of " + of.what, Write: func(e *store.Edit) (err error) {
		if *saved, err = e.Layer(ctx, c.LayerEdit); err != nil || sameLayer(*saved, old) {
			return err
		}
		return e.Audit(ctx, actor, of.subject+".patches."+c.Verb, of.subject, of.id, describeSave(of.what, c.LayerEdit, *saved, what))
	}}, nil
}

func sameLayer(a, b fleet.Layer) bool {
	return a.Revision == b.Revision && a.Draft == b.Draft && a.DraftBase == b.DraftBase
}

// describeSave is the text of an event.
func describeSave(name string, c store.LayerEdit, l fleet.Layer, what string) string {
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
	if what != "" {
		text += ": " + what
	}
	if c.Why != "" {
		text += " (" + c.Why + ")"
	}
	return text
}

// checkContents checks what needs no rendering.
func checkContents(of *target, c *fleet.Contents) error {
	if err := c.Validate(of.what, of.scope); err != nil {
		return err
	}
	if err := redact.CheckShown(of.ref(), c); err != nil {
		return err
	}
	if err := machineconfig.CheckVariables(c.Variables); err != nil {
		return fleet.Errorf(fleet.Invalid, "%s: %w", of.what, err)
	}
	return nil
}

// AddPatch adds a patch to a layer, before the one at a place (0 is the first), or at the end (-1).
func (ls *Layers) AddPatch(ctx context.Context, actor string, ref LayerRef, p fleet.Patch, place int, how Save) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, how, Adding(p, place))
}

// UpdatePatch changes a patch of a layer; it may change its name too.
func (ls *Layers) UpdatePatch(ctx context.Context, actor string, ref LayerRef, name string, change func(*fleet.Patch), how Save) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, how, Changing(ref, name, change))
}

// RemovePatch removes a patch of a layer.
func (ls *Layers) RemovePatch(ctx context.Context, actor string, ref LayerRef, name string, how Save) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, how, Removing(ref, name))
}

// MovePatch moves a patch of a layer to a place in its order; 0 is the first, which is applied first. A place beyond
// the end is the last.
func (ls *Layers) MovePatch(ctx context.Context, actor string, ref LayerRef, name string, place int, how Save) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, how, Moving(ref, name, place))
}

// SwitchPatch switches a patch of a layer on or off.
func (ls *Layers) SwitchPatch(ctx context.Context, actor string, ref LayerRef, name string, on bool, how Save) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, how, Changing(ref, name, func(p *fleet.Patch) { p.Off = !on }))
}

// SetVariable sets an own variable of a layer: of its scopes, later ones win.
func (ls *Layers) SetVariable(ctx context.Context, actor string, ref LayerRef, name, value string, how Save) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, how, Setting(name, value))
}

// UnsetVariable takes an own variable away from a layer.
func (ls *Layers) UnsetVariable(ctx context.Context, actor string, ref LayerRef, name string, how Save) (fleet.Layer, error) {
	return ls.EditLayer(ctx, actor, ref, how, Unsetting(ref, name))
}
