package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) listLeftovers(ctx context.Context, in *struct {
	Account string `query:"account" doc:"ID or name of a Cloud account; absent: all"`
},
) (*body[client.Leftovers], error) {
	return respond(a.Orphans.List(ctx, client.LeftoverFilter{Account: in.Account}))
}

type leftoverInput struct {
	ByRef
	ID   string `path:"id" doc:"the server's ID at Hetzner"`
	Body client.LeftoverConsent
}

func (a *api) takeOverLeftover(ctx context.Context, in *leftoverInput) (*body[client.Ref], error) {
	s, err := a.Orphans.Adopt(ctx, access.Actor(ctx), in.Ref, in.ID, in.Body)
	return respond(client.Ref{ID: s.ID, Name: s.Name}, err)
}

func (a *api) destroyLeftover(ctx context.Context, in *leftoverInput) (*body[client.Operation], error) {
	s, err := a.Orphans.Reclaim(ctx, access.Actor(ctx), in.Ref, in.ID, in.Body)
	if err != nil {
		return nil, err
	}
	op, err := a.Operations.Start(ctx, access.Actor(ctx), verb.DestructionVerb().Kind, s.ID, []byte(`{"yes": true}`))
	return a.operationResponse(ctx, op, err)
}

func (a *api) deleteLeftover(ctx context.Context, in *struct {
	ByRef
	ID   string `path:"id" doc:"its ID at Hetzner"`
	Body client.LeftoverDeletion
},
) (*body[client.Ref], error) {
	return respond(client.Ref{ID: in.ID, Name: in.Body.Name}, a.Orphans.Delete(ctx, access.Actor(ctx), in.Ref, in.ID, in.Body))
}
