package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
)

func (a *api) tokenRoutes(h huma.API) {
	addRoute(a, h, "show-me", "GET /me", "Show the current user and their roles", a.showMe)
	addRoute(a, h, "list-tokens", "GET /tokens", "List your API tokens; global administrators see all", a.listTokens)
	addRoute(a, h, "create-token", "POST /tokens", "Create an API token; it is shown only once", a.createToken, statusCreated)
	addRoute(a, h, "renew-token", "POST /tokens/{ref}/renew", "Renew an API token; the new secret is shown only once", a.renewToken)
	addRoute(a, h, "update-token", "PATCH /tokens/{ref}", "Transfer an API token to another owner", a.updateToken)
	addRoute(a, h, "delete-token", "DELETE /tokens/{ref}", "Revoke an API token", a.deleteToken)
}

func (a *api) showMe(ctx context.Context, _ *empty) (*body[client.Me], error) {
	return respond(a.Access.Me(ctx))
}

func (a *api) listTokens(ctx context.Context, _ *empty) (*body[client.List[client.Token]], error) {
	all, err := a.Access.Tokens(ctx)
	return respond(client.List[client.Token]{Items: all}, err)
}

func (a *api) createToken(ctx context.Context, in *body[client.NewToken]) (*body[client.CreatedToken], error) {
	return respond(a.Access.CreateToken(ctx, in.Body))
}

func (a *api) renewToken(ctx context.Context, in *struct {
	ByRef
	Body client.TokenRenewal
},
) (*body[client.CreatedToken], error) {
	return respond(a.Access.RenewToken(ctx, in.Ref, in.Body))
}

func (a *api) updateToken(ctx context.Context, in *struct {
	ByRef
	Body client.TokenChange
},
) (*body[client.Token], error) {
	return respond(a.Access.HandOverToken(ctx, in.Ref, in.Body.Owner))
}

func (a *api) deleteToken(ctx context.Context, in *ByRef) (*empty, error) {
	return nil, a.Access.RevokeToken(ctx, in.Ref)
}
