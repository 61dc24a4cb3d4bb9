package api

import (
	"context"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *api) usageRoutes(h huma.API) {
	addRoute(a, h, "show-cluster-usage", "GET /clusters/{ref}/usage",
		"Show the resource usage of a cluster and its nodes", a.showClusterUsage)
	addRoute(a, h, "list-cluster-usage", "GET /clusters/{ref}/usage/history",
		"List the past resource usage of a cluster", a.listClusterUsage)
	addRoute(a, h, "list-server-usage", "GET /servers/{ref}/usage/history",
		"List the past resource usage of a node", a.listServerUsage)
}

func (a *api) showClusterUsage(ctx context.Context, in *ByRef) (*body[client.ClusterUsage], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	servers, err := a.store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	samples, err := a.store.NodeUsages(ctx, c.ID)
	if err != nil {
		return nil, err
	}

	// The stored sum could be a sample behind these nodes, or include one that has just left.
	out := client.ClusterUsage{Cluster: client.Ref{ID: c.ID, Name: c.Name}, Disabled: a.store.SamplingDisabled()}
	listed, latest := map[string]usage.Sample{}, time.Time{}
	for _, s := range servers {
		sample, isSampled := samples[s.ID]
		if isSampled || s.IsNode() {
			out.Nodes = append(out.Nodes, client.NodeUsage{Server: client.Ref{ID: s.ID, Name: s.Name}, Usage: sample})
			listed[s.ID] = usage.Sample{Usage: sample}
		}
		if sample.Time.After(latest) {
			latest = sample.Time
		}
	}
	sum, unsampled := usage.Sum(listed)
	sum.Time = latest
	out.Usage, out.Unsampled = sum.Usage, unsampled
	return respond(out, nil)
}

type usageHistoryInput struct {
	ByRef
	Range client.UsageRange `query:"range" enum:"1h,24h,30d" default:"1h" doc:"how far back the history goes"`
}

func (a *api) listClusterUsage(ctx context.Context, in *usageHistoryInput) (*body[client.List[client.Usage]], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	points, err := a.store.UsageHistory(ctx, c.ID, in.Range)
	return respond(client.List[client.Usage]{Items: points, Total: len(points)}, err)
}

func (a *api) listServerUsage(ctx context.Context, in *usageHistoryInput) (*body[client.List[client.Usage]], error) {
	s, err := a.store.Server(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	points, err := a.store.UsageHistory(ctx, s.ID, in.Range)
	return respond(client.List[client.Usage]{Items: points, Total: len(points)}, err)
}
