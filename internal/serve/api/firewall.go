package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) firewallRoutes(h huma.API) {
	addRoute(a, h, "show-firewall", "GET /clusters/{ref}/firewall", "Show the firewall rules of a cluster", a.showFirewall)
	addRoute(a, h, "set-firewall", "PUT /clusters/{ref}/firewall", "Replace and apply a cluster's firewall settings", a.setFirewall, statusAccepted)
	addRoute(a, h, "preview-firewall", "POST /clusters/{ref}/firewall/preview", "Preview a firewall change", a.previewFirewall)
	addRoute(a, h, "check-firewall", "POST /clusters/{ref}/firewall/check", "Test node ports and node-to-node connectivity", a.checkFirewall)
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
