package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) workerGroupRoutes(h huma.API) {
	addRoute(a, h, "list-worker-groups", "GET /clusters/{ref}/workers", "List the node pools of a cluster", a.listWorkerGroups)
	addRoute(a, h, "preview-worker-group", "POST /clusters/{ref}/workers/{group}/preview", "Preview what a node pool change would order, cost and delete", a.previewWorkerGroup)
	addRoute(a, h, "set-worker-group", "PATCH /clusters/{ref}/workers/{group}", "Create, update or delete a node pool, confirming the previewed cost and removals", a.setWorkerGroup)
}

type workerGroupRequest struct {
	ByRef
	Group string `path:"group" doc:"name of the node pool, such as worker"`
	Body  client.WorkerGroupChange
}

func (a *api) listWorkerGroups(ctx context.Context, in *ByRef) (*body[client.List[client.WorkerGroup]], error) {
	all, err := a.Pools.List(ctx, in.Ref)
	return respond(toList(all, func(g client.WorkerGroup) client.WorkerGroup { return g }), err)
}

func (a *api) previewWorkerGroup(ctx context.Context, in *workerGroupRequest) (*body[client.WorkerGroupPlan], error) {
	return respond(a.Pools.Preview(ctx, in.Ref, in.Group, in.Body))
}

func (a *api) setWorkerGroup(ctx context.Context, in *workerGroupRequest) (*body[client.WorkerGroupPlan], error) {
	return respond(a.Pools.Set(ctx, access.Actor(ctx), in.Ref, in.Group, in.Body))
}
