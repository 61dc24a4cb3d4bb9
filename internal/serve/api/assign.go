package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) assignServers(ctx context.Context, in *body[client.AssignRequest]) (*body[client.AssignResult], error) {
	added, err := a.Manager.AssignServers(ctx, access.Actor(ctx), manage.AssignRequest{AssignRequest: in.Body})
	out := client.AssignResult{Cluster: client.Ref{ID: added.Cluster.ID, Name: added.Cluster.Name}, Endpoint: added.Cluster.Endpoint}
	out.Notes, out.TokenWarning = added.Setup.Notes, added.Setup.TokenWarning
	for _, n := range added.Members {
		out.Servers = append(out.Servers, client.AssignedServer{
			Server: toServerRef(n.Server), Role: string(n.Role), PrivateIP: n.PrivateIP,
			Hostname: n.Hostname, HostnameNote: n.Server.NodeNameWarning(),
		})
	}
	return respond(out, err)
}
