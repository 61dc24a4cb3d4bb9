package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) firewallRoutes(h huma.API) {
	addRoute(a, h, "show-firewall", "GET /clusters/{ref}/firewall", "Show which ports of a cluster are open to whom", a.showFirewall)
	addRoute(a, h, "set-firewall", "PUT /clusters/{ref}/firewall", "Replace the settings of a cluster's firewall, and put them into effect", a.setFirewall, statusAccepted)
	addRoute(a, h, "preview-firewall", "POST /clusters/{ref}/firewall/preview", "Show what settings of a firewall would open and close", a.previewFirewall)
	addRoute(a, h, "check-firewall", "POST /clusters/{ref}/firewall/check", "Try the ports of a cluster's nodes, and the paths between them", a.checkFirewall)
}

type firewallRequest struct {
	ByRef
	Body client.FirewallSettings
}

func (a *api) showFirewall(ctx context.Context, in *ByRef) (*body[client.Firewall], error) {
	return respond(a.Firewalls.Report(ctx, in.Ref, nil))
}

func (a *api) previewFirewall(ctx context.Context, in *firewallRequest) (*body[client.Firewall], error) {
	return respond(a.Firewalls.Report(ctx, in.Ref, &in.Body))
}

func (a *api) setFirewall(ctx context.Context, in *firewallRequest) (*body[client.Operation], error) {
	op, err := a.Firewalls.Set(ctx, access.Actor(ctx), in.Ref, fleet.FirewallSettings(in.Body))
	return a.operationResponse(ctx, op, err)
}

func (a *api) checkFirewall(ctx context.Context, in *ByRef) (*body[client.FirewallCheck], error) {
	return respond(a.Firewalls.Check(ctx, in.Ref))
}
