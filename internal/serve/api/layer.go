package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// layerRoutes registers the routes for the layers of clusters, roles, configs and servers.
func (a *api) layerRoutes(h huma.API) {
	const layer = "/layers/{scope}/{owner}"
	addRoute(a, h, "list-drafts", "GET /drafts", "List the drafts of all layers", a.listDrafts)
	addRoute(a, h, "show-layer", "GET "+layer, "Show a layer of patches", a.showLayer, withDescription(secretsDescription))
	addRoute(a, h, "update-layer", "PUT "+layer, "Replace the contents of a layer", a.updateLayer)
	addRoute(a, h, "add-patch", "POST "+layer+"/patches", "Add a patch to a layer", a.addPatch, statusCreated)
	addRoute(a, h, "change-patch", "PATCH "+layer+"/patches/{name}", "Change, move, enable or disable a patch of a layer", a.changePatch)
	addRoute(a, h, "remove-patch", "POST "+layer+"/patches/{name}/remove", "Remove a patch from a layer", a.removePatch)
	addRoute(a, h, "set-variable", "PUT "+layer+"/variables/{name}", "Set a variable of a layer", a.setVariable)
	addRoute(a, h, "unset-variable", "POST "+layer+"/variables/{name}/remove", "Remove a variable from a layer", a.unsetVariable)
	addRoute(a, h, "list-layer-revisions", "GET "+layer+"/revisions", "List the revisions of a layer, newest first", a.listLayerRevisions)
	addRoute(a, h, "show-layer-revision", "GET "+layer+"/revisions/{revision}", "Show a revision of a layer", a.showLayerRevision, withDescription(secretsDescription))
	addRoute(a, h, "diff-layer", "GET "+layer+"/diff", "Compare two revisions of a layer", a.diffLayer)
	addRoute(a, h, "blame-layer", "GET "+layer+"/blame", "Show who wrote each line of a layer's patches", a.blameLayer)
	addRoute(a, h, "revert-layer", "POST "+layer+"/revert", "Revert a layer to an earlier revision", a.revertLayer)
	addRoute(a, h, "publish-layer", "POST "+layer+"/publish", "Publish the draft of a layer", a.publishLayer)
	addRoute(a, h, "discard-layer", "POST "+layer+"/discard", "Discard the draft of a layer", a.discardLayer)
}

// ByPatch names a patch or variable of a layer in a path.
type ByPatch struct {
	client.LayerRef
	Name string `path:"name"`
}

func fromLayerSave(s client.LayerSave) patches.SaveOptions {
	return patches.SaveOptions{Reason: s.Why, Base: s.Base, Draft: s.Draft, NextInstall: s.NextInstall, Modernise: s.Modernise}
}

// layerAfterSave returns err if the save failed, and otherwise responds with the current layer.
func (a *api) layerAfterSave(ctx context.Context, l client.LayerRef, err error) (*body[client.Layer], error) {
	if err != nil {
		return nil, err
	}
	return a.showLayer(ctx, &struct {
		client.LayerRef
		Secrets
	}{LayerRef: l})
}

// Secrets is the query parameter that requests unredacted secrets.
type Secrets struct {
	Secrets bool `query:"secrets" doc:"include secrets instead of [secret]; this is recorded in the events"`
}

const secretsDescription = "Secrets in patches and variables are shown as [secret], and hidden is then true. Saving the text unchanged keeps its secrets. Edited text that contains [secret] is rejected: to edit it, request it with secrets, which is recorded in the events."

func (a *api) showLayer(ctx context.Context, in *struct {
	client.LayerRef
	Secrets
},
) (*body[client.Layer], error) {
	l, draft, err := a.Manager.Layer(ctx, fromLayerRef(in.LayerRef))
	if err != nil {
		return nil, err
	}
	hidden, err := a.Manager.RedactOrAudit(ctx, access.Actor(ctx), fromLayerRef(in.LayerRef), in.Secrets.Secrets, &l.Contents, &draft)
	if err != nil {
		return nil, err
	}

	out := client.Layer{Scope: in.Scope, Role: in.Role, Revision: l.Revision, Base: store.BaseRevision(l), Hidden: hidden[0], ConfigContents: toContents(l.Contents)}
	if out.Owner, err = a.layerOwner(ctx, in.LayerRef); err != nil {
		return nil, err
	}
	if !l.SavedAt.IsZero() {
		out.SavedAt = &l.SavedAt
	}
	outdated, err := a.Manager.OutdatedNodes(ctx, fromLayerRef(in.LayerRef))
	if err != nil {
		return nil, err
	}
	out.NotOn, out.Upgrades = convertSliceOrNil(outdated.Configs, toServerRef), convertSliceOrNil(outdated.Upgrades, toPendingUpgrade)
	warnings, err := a.Manager.Warnings(ctx, fromLayerRef(in.LayerRef), nil)
	if err != nil {
		return nil, err
	}
	out.Warnings = convertSliceOrNil(warnings, toBrokenServers)

	if l.Draft != "" {
		out.Draft = &client.LayerDraft{Revision: l.Draft, Base: l.DraftBase, Hidden: hidden[1], ConfigContents: toContents(draft)}
	}
	return respond(out, nil)
}

func (a *api) layerOwner(ctx context.Context, in client.LayerRef) (client.Ref, error) {
	switch fleet.Scope(in.Scope) {
	case fleet.ScopeServer:
		s, err := a.store.Server(ctx, in.Owner)
		return toServerRef(s), err
	case fleet.ScopeConfig:
		c, err := a.store.Config(ctx, in.Owner)
		return client.Ref{ID: c.ID, Name: c.Name}, err
	}
	c, err := a.store.Cluster(ctx, in.Owner)
	return client.Ref{ID: c.ID, Name: c.Name}, err
}

func (a *api) updateLayer(ctx context.Context, in *struct {
	client.LayerRef
	Body client.LayerUpdate
},
) (*body[client.Layer], error) {
	_, err := a.Manager.SetLayer(ctx, access.Actor(ctx), fromLayerRef(in.LayerRef), fromContents(in.Body.ConfigContents), fromLayerSave(in.Body.LayerSave))
	return a.layerAfterSave(ctx, in.LayerRef, err)
}

func (a *api) addPatch(ctx context.Context, in *struct {
	client.LayerRef
	Body client.NewPatch
},
) (*body[client.Layer], error) {
	position := -1
	if in.Body.Place != nil {
		position = *in.Body.Place
	}
	_, err := a.Manager.AddPatch(ctx, access.Actor(ctx), fromLayerRef(in.LayerRef), fromPatch(in.Body.Patch), position, fromLayerSave(in.Body.LayerSave))
	return a.layerAfterSave(ctx, in.LayerRef, err)
}

func (a *api) changePatch(ctx context.Context, in *struct {
	ByPatch
	Body client.PatchChange
},
) (*body[client.Layer], error) {
	c, opts, actor := in.Body, fromLayerSave(in.Body.LayerSave), access.Actor(ctx)
	changes := c.Name != nil || c.Text != nil || c.Role != nil || c.Architecture != nil || c.Provider != nil || c.Off != nil
	if c.Place != nil {
		if changes {
			return nil, fleet.Errorf(fleet.Invalid, "patch %s: cannot move and change it in one request", in.Name).WithHint("move it first, then change it")
		}
		_, err := a.Manager.MovePatch(ctx, actor, fromLayerRef(in.LayerRef), in.Name, *c.Place, opts)
		return a.layerAfterSave(ctx, in.LayerRef, err)
	}

	if !changes {
		return nil, fleet.Errorf(fleet.Invalid, "patch %s: no changes specified", in.Name).WithHint("set name, text, role, architecture, provider, off or place")
	}
	_, err := a.Manager.UpdatePatch(ctx, actor, fromLayerRef(in.LayerRef), in.Name, func(p *fleet.Patch) {
		setIfNotNil(&p.Name, c.Name)
		setIfNotNil(&p.Text, c.Text)
		setIfNotNil((*string)(&p.Role), c.Role)
		setIfNotNil((*string)(&p.Architecture), c.Architecture)
		setIfNotNil((*string)(&p.Provider), c.Provider)
		setIfNotNil(&p.Off, c.Off)
	}, opts)

	return a.layerAfterSave(ctx, in.LayerRef, err)
}

func setIfNotNil[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}

func (a *api) removePatch(ctx context.Context, in *struct {
	ByPatch
	Body client.LayerSave
},
) (*body[client.Layer], error) {
	_, err := a.Manager.RemovePatch(ctx, access.Actor(ctx), fromLayerRef(in.LayerRef), in.Name, fromLayerSave(in.Body))
	return a.layerAfterSave(ctx, in.LayerRef, err)
}

func (a *api) setVariable(ctx context.Context, in *struct {
	ByPatch
	Body client.VariableChange
},
) (*body[client.Layer], error) {
	_, err := a.Manager.SetVariable(ctx, access.Actor(ctx), fromLayerRef(in.LayerRef), in.Name, in.Body.Value, fromLayerSave(in.Body.LayerSave))
	return a.layerAfterSave(ctx, in.LayerRef, err)
}

func (a *api) unsetVariable(ctx context.Context, in *struct {
	ByPatch
	Body client.LayerSave
},
) (*body[client.Layer], error) {
	_, err := a.Manager.UnsetVariable(ctx, access.Actor(ctx), fromLayerRef(in.LayerRef), in.Name, fromLayerSave(in.Body))
	return a.layerAfterSave(ctx, in.LayerRef, err)
}

func (a *api) listLayerRevisions(ctx context.Context, in *client.LayerRef) (*body[client.List[client.LayerRevision]], error) {
	all, err := a.Manager.Revisions(ctx, fromLayerRef(*in))
	return respond(toList(all, func(r store.LayerRevision) client.LayerRevision {
		return client.LayerRevision{Revision: r.Revision, Verb: r.Verb, Actor: r.Actor, Why: r.Reason, At: r.At}
	}), err)
}

func (a *api) showLayerRevision(ctx context.Context, in *struct {
	client.LayerRef
	Secrets
	Revision string `path:"revision" doc:"a hash, a prefix of a hash, current or draft"`
},
) (*body[client.LayerContentsAt], error) {
	c, hash, err := a.Manager.Revision(ctx, fromLayerRef(in.LayerRef), in.Revision)
	if err != nil {
		return nil, err
	}
	hidden, err := a.Manager.RedactOrAudit(ctx, access.Actor(ctx), fromLayerRef(in.LayerRef), in.Secrets.Secrets, &c)
	if err != nil {
		return nil, err
	}
	return respond(client.LayerContentsAt{Revision: hash, Hidden: hidden[0], ConfigContents: toContents(c)}, nil)
}

func (a *api) diffLayer(ctx context.Context, in *struct {
	client.LayerRef
	From string `query:"from" required:"true" doc:"a revision: a hash, a prefix of a hash, current or draft"`
	To   string `query:"to" required:"true" doc:"a revision"`
},
) (*body[client.LayerDiff], error) {
	return respond(a.Manager.DiffRevisions(ctx, fromLayerRef(in.LayerRef), in.From, in.To))
}

func (a *api) blameLayer(ctx context.Context, in *client.LayerRef) (*body[client.List[client.PatchBlame]], error) {
	all, err := a.Manager.Blame(ctx, fromLayerRef(*in))
	return respond(listOf(all), err)
}

func (a *api) revertLayer(ctx context.Context, in *struct {
	client.LayerRef
	Body client.LayerRevert
},
) (*body[client.Layer], error) {
	_, err := a.Manager.Revert(ctx, access.Actor(ctx), fromLayerRef(in.LayerRef), in.Body.Revision, fromLayerSave(in.Body.LayerSave))
	return a.layerAfterSave(ctx, in.LayerRef, err)
}

func (a *api) publishLayer(ctx context.Context, in *struct {
	client.LayerRef
	Body client.LayerSave
},
) (*body[client.Layer], error) {
	_, err := a.Manager.Publish(ctx, access.Actor(ctx), fromLayerRef(in.LayerRef), fromLayerSave(in.Body))
	return a.layerAfterSave(ctx, in.LayerRef, err)
}

func (a *api) discardLayer(ctx context.Context, in *struct {
	client.LayerRef
	Body client.LayerSave
},
) (*body[client.Layer], error) {
	_, err := a.Manager.Discard(ctx, access.Actor(ctx), fromLayerRef(in.LayerRef), fromLayerSave(in.Body))
	return a.layerAfterSave(ctx, in.LayerRef, err)
}

func (a *api) listDrafts(ctx context.Context, _ *empty) (*body[client.List[client.Draft]], error) {
	all, err := a.Manager.Drafts(ctx)
	return respond(toList(all, func(d patches.Draft) client.Draft {
		return client.Draft{LayerRef: client.LayerRef{Scope: string(d.Scope), Owner: d.Owner, Role: string(d.Role)}, Revision: d.Revision, Stale: d.Stale}
	}), err)
}
