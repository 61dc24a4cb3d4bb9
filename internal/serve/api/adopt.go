package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
)

// adoptRoutes registers the routes that show a cluster and take over an existing one.
func (a *api) adoptRoutes(h huma.API) {
	addRoute(a, h, "adopt-nodes", "POST /clusters/{ref}/adopt", "Adopt an existing cluster or its nodes", a.adoptNodes)
	addRoute(a, h, "show-cluster", "GET /clusters/{ref}", "Show a cluster", a.showCluster)
}

func (a *api) adoptNodes(ctx context.Context, in *struct {
	ByRef
	Body client.Adopt
},
) (*body[client.Adoption], error) {
	b := in.Body
	wholeCluster := b.Talosconfig+b.Secrets != ""
	nodes, err := a.store.ServerAddresses(ctx, "", b.Nodes)
	if err != nil {
		return nil, err
	}
	if !wholeCluster && (b.DryRun || b.Yes || len(b.Nodes) > 0) {
		return nil, fleet.Errorf(fleet.Invalid, "nodes, dryRun and yes apply only to an unmanaged cluster").
			WithHint("omit them, or also pass its talosconfig")
	}
	if wholeCluster && (b.LeaveSettings || len(b.Servers) > 0) {
		return nil, fleet.Errorf(fleet.Invalid, "servers and leaveSettings apply only to a cluster that is already managed").
			WithHint("omit them: adopting by talosconfig includes all nodes and their machine configs")
	}
	var result adopt.Result
	if wholeCluster {
		result, err = a.Adopter.AdoptCluster(ctx, access.Actor(ctx), in.Ref, adopt.ClusterOptions{
			Talosconfig: b.Talosconfig, Context: b.Context, Secrets: b.Secrets, Nodes: nodes, DryRun: b.DryRun, Confirmed: b.Yes,
		})
	} else {
		result, err = a.Adopter.AdoptNodes(ctx, access.Actor(ctx), in.Ref, adopt.Options{Servers: b.Servers, SkipSettings: b.LeaveSettings})
	}
	if err != nil {
		return nil, err
	}
	out := client.Adoption{Nodes: []client.AdoptedNode{}, Silent: result.Unanswered, TakenOver: result.Imported, NotTakenOver: result.Skipped, DryRun: b.DryRun}
	for _, n := range result.Nodes {
		v := client.AdoptedNode{Server: client.Ref{ID: n.Server.ID, Name: n.Server.Name}, TalosVersion: n.Talos, Adopted: n.Err == nil && !b.DryRun, Added: n.Added}
		if n.Talos != "" {
			v.Hostname, v.Role = n.Hostname, string(n.Role)
		}
		if n.Err != nil {
			v.Problem, v.Hint, v.Kind = n.Err.Error(), fleet.HintOf(n.Err), client.Kind(fleet.KindOf(n.Err))
		}
		out.Nodes = append(out.Nodes, v)
	}
	return respond(out, nil)
}
