package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *api) tokenRoutes(h huma.API) {
	addRoute(a, h, "list-tokens", "GET /tokens", "List the API tokens", a.listTokens)
	addRoute(a, h, "create-token", "POST /tokens", "Create an API token; it is shown only once", a.createToken, statusCreated)
	addRoute(a, h, "delete-token", "DELETE /tokens/{ref}", "Revoke an API token", a.deleteToken)
}

func (a *api) listTokens(ctx context.Context, _ *empty) (*body[client.List[client.Token]], error) {
	all, err := a.store.Tokens(ctx)
	return respond(toList(all, toToken), err)
}

func (a *api) createToken(ctx context.Context, in *body[client.NewToken]) (*body[client.CreatedToken], error) {
	actor := access.Actor(ctx)
	t, text, err := a.Access.NewToken(ctx, actor, in.Body.Name, in.Body.ExpiresAt)
	if err != nil {
		return nil, err
	}
	err = a.store.Audit(ctx, actor, "token.create", "token", t.ID, "created "+t.Name)
	return respond(client.CreatedToken{ID: t.ID, Name: t.Name, CreatedAt: t.CreatedAt, ExpiresAt: t.ExpiresAt, Token: text}, err)
}

func (a *api) deleteToken(ctx context.Context, in *ByRef) (*empty, error) {
	if err := a.store.RemoveToken(ctx, in.Ref); err != nil {
		return nil, err
	}
	return nil, a.store.Audit(ctx, access.Actor(ctx), "token.delete", "token", in.Ref, "revoked "+in.Ref)
}

func toToken(t store.Token) client.Token {
	return client.Token{ID: t.ID, Name: t.Name, Actor: t.Actor, CreatedAt: t.CreatedAt, UsedAt: t.UsedAt, ExpiresAt: t.ExpiresAt}
}
