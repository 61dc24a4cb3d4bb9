package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
)

func (a *api) listBlockers(ctx context.Context, _ *struct{}) (*body[client.List[client.Blocker]], error) {
	all, err := a.rollouts.Blockers(ctx)
	if err != nil {
		return nil, err
	}
	n, err := a.loadOperationNames(ctx, lists.Map(all, func(b rollout.Blocker) fleet.Operation { return b.Operation })...)
	return respond(toList(all, func(b rollout.Blocker) client.Blocker {
		return client.Blocker{Operation: toOperationSummary(b.Operation, n), PausedBy: b.PausedBy, Blocks: b.Blocks}
	}), err)
}
