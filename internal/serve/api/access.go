package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

// accessRoutes registers the routes that list and issue talosconfigs and kubeconfigs.
func (a *api) accessRoutes(h huma.API) {
	addRoute(a, h, "list-access", "GET /clusters/{ref}/access", "List the talosconfigs and kubeconfigs issued for a cluster", a.listAccess)
	addRoute(a, h, "give-access", "POST /clusters/{ref}/access", "Issue a talosconfig or kubeconfig with the given roles", a.issueAccess)
	addRoute(a, h, "dismiss-access", "POST /clusters/{ref}/access/{id}/dismiss",
		"End the expiry warning of a talosconfig or kubeconfig", a.dismissAccess)
	addRoute(a, h, "issue-certificate", "POST /clusters/{ref}/certificates", "Issue a 30-minute certificate with the caller's permissions in a cluster", a.issueCertificate)
	addRoute(a, h, "list-remaining-access", "GET /remaining-access", "List outstanding credentials that outlive a user or token", a.listRemainingAccess)
}

func (a *api) listAccess(ctx context.Context, in *ByRef) (*body[client.List[client.Access]], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	all, err := a.store.Grants(ctx, c.ID)
	return respond(toList(all, toAccess), err)
}

func toAccess(g fleet.Grant) client.Access {
	return client.Access{
		ID: g.ID, Opens: string(g.API), For: g.Holder, By: g.IssuedBy, As: g.Roles, At: g.At, Until: g.ExpiresAt,
		Certificate: g.Certificate, Dismissed: g.IsDismissed,
	}
}

type accessInput struct {
	ByRef
	ID string `path:"id" doc:"ID of the issued file"`
}

func (a *api) dismissAccess(ctx context.Context, in *accessInput) (*body[client.Access], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	g, err := manage.DismissGrant(ctx, a.store, access.Actor(ctx), c, in.ID)
	return respond(toAccess(g), err)
}

func (a *api) issueAccess(ctx context.Context, in *struct {
	ByRef
	Body client.NewAccess
},
) (*body[client.GivenAccess], error) {
	b := in.Body
	lifetime, err := fleet.ParseDuration(b.Lasts)
	if err != nil {
		return nil, err
	}
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	config, err := a.Manager.IssueGrant(ctx, access.Actor(ctx), c.ID, manage.GrantRequest{
		API: fleet.API(b.Opens), Holder: b.For, Roles: b.As, Lifetime: lifetime, Endpoints: b.Endpoints, Nodes: b.Nodes,
		Rights: fleet.KubernetesRights{Role: b.Rights, Namespace: b.Namespace},
	})
	return respond(client.GivenAccess{Config: string(config), File: manage.GrantFileName(c.Name, fleet.API(b.Opens), b.For)}, err)
}

func (a *api) issueCertificate(ctx context.Context, in *struct {
	ByRef
	Body client.NewCertificate
},
) (*body[client.Certificate], error) {
	return respond(a.Manager.IssueCertificate(ctx, in.Ref, in.Body))
}

func (a *api) listRemainingAccess(ctx context.Context, in *struct {
	Cluster string `query:"cluster" doc:"name or id"`
	Person  string `query:"person" doc:"user name; removed users included"`
},
) (*body[client.List[client.RemainingAccess]], error) {
	all, err := a.Manager.RemainingAccess(ctx, client.RemainingAccessFilter{Cluster: in.Cluster, Person: in.Person})
	return respond(listOf(all), err)
}
