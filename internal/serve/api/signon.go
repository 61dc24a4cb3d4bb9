package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
)

// The name of a group is not in the path: many have slashes, which proxies decode or refuse.
func (a *api) signOnRoutes(h huma.API) {
	addRoute(a, h, "list-groups", "GET /groups", "List SSO groups with their roles and members", a.listGroups)
	addRoute(a, h, "set-group", "PUT /groups", "Grant roles to an SSO group", a.setGroup)
	addRoute(a, h, "remove-group", "DELETE /groups", "Remove all roles from an SSO group", a.removeGroup)
	addRoute(a, h, "list-identities", "GET /identities", "List identities that have logged in with SSO", a.listIdentities)
	addRoute(a, h, "unblock-identity", "POST /identities/{ref}/unblock", "Allow a removed user to log in with SSO again", a.unblockIdentity)
}

func (a *api) listGroups(ctx context.Context, _ *empty) (*body[client.List[client.Group]], error) {
	all, err := a.Access.Groups(ctx)
	return respond(toList(all, func(g client.Group) client.Group { return g }), err)
}

func (a *api) setGroup(ctx context.Context, in *body[client.GroupChange]) (*body[client.Group], error) {
	return respond(a.Access.SetGroup(ctx, in.Body))
}

func (a *api) removeGroup(ctx context.Context, in *struct {
	Name string `query:"name" required:"true" doc:"name of the group"`
},
) (*empty, error) {
	return nil, a.Access.RemoveGroup(ctx, in.Name)
}

func (a *api) listIdentities(ctx context.Context, _ *empty) (*body[client.List[client.Identity]], error) {
	all, err := a.Access.Identities(ctx)
	return respond(toList(all, func(i client.Identity) client.Identity { return i }), err)
}

func (a *api) unblockIdentity(ctx context.Context, in *ByRef) (*empty, error) {
	return nil, a.Access.UnblockIdentity(ctx, in.Ref)
}
