package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (a *api) resolveServers(ctx context.Context, in *body[client.ServerNames]) (*body[client.List[client.ResolvedName]], error) {
	clusterID, err := a.clusterID(ctx, in.Body.Cluster)
	if err != nil {
		return nil, err
	}
	clusters, err := a.store.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}
	list := client.List[client.ResolvedName]{Items: []client.ResolvedName{}, Total: len(in.Body.Names)}
	for _, name := range in.Body.Names {
		servers, err := a.store.MatchServers(ctx, clusterID, name)
		if err != nil {
			return nil, err
		}
		list.Items = append(list.Items, toResolvedName(name, fleet.Candidates(servers, clusters)))
	}
	return respond(list, nil)
}

func toResolvedName(name string, servers []fleet.Candidate) client.ResolvedName {
	return client.ResolvedName{Name: name, Servers: lists.Map(servers, func(c fleet.Candidate) client.Candidate { return client.Candidate(c) })}
}

func toServerRef(s fleet.Server) client.Ref {
	return client.Ref{ID: s.ID, Name: s.Name, UseID: s.Ref() != s.Name}
}
