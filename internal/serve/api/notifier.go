package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) notifierRoutes(h huma.API) {
	addRoute(a, h, "list-notifiers", "GET /notifiers", "List alert channels", a.listNotifiers)
	addRoute(a, h, "add-notifier", "POST /notifiers", "Add an alert channel, if a test message is delivered", a.addNotifier, statusCreated)
	addRoute(a, h, "update-notifier", "PATCH /notifiers/{ref}", "Update an alert channel; a new address must accept a test message", a.updateNotifier)
	addRoute(a, h, "test-notifier", "POST /notifiers/{ref}/test", "Send a test message to an alert channel", a.testNotifier)
	addRoute(a, h, "remove-notifier", "DELETE /notifiers/{ref}", "Remove an alert channel", a.removeNotifier)
}

func toNotifier(n fleet.Notifier) client.Notifier {
	return client.Notifier{
		ID: n.ID, Name: n.Name, Kind: string(n.Kind), Address: n.RedactedAddress(), Quiet: n.QuietHours, TimeZone: n.TimeZone, UrgentOnly: n.UrgentOnly, Problem: n.Problem, CreatedAt: n.CreatedAt,
	}
}

func (a *api) listNotifiers(ctx context.Context, _ *empty) (*body[client.List[client.Notifier]], error) {
	all, err := a.store.Notifiers(ctx)
	return respond(toList(all, toNotifier), err)
}

func (a *api) addNotifier(ctx context.Context, in *body[client.NewNotifier]) (*body[client.Notifier], error) {
	n, err := a.Manager.AddNotifier(ctx, access.Actor(ctx), in.Body)
	return respond(toNotifier(n), err)
}

func (a *api) updateNotifier(ctx context.Context, in *struct {
	ByRef
	Body client.NotifierUpdate
},
) (*body[client.Notifier], error) {
	n, err := a.Manager.ChangeNotifier(ctx, access.Actor(ctx), in.Ref, in.Body)
	return respond(toNotifier(n), err)
}

func (a *api) testNotifier(ctx context.Context, in *ByRef) (*body[client.Notifier], error) {
	n, err := a.Manager.TestNotifier(ctx, in.Ref)
	return respond(toNotifier(n), err)
}

func (a *api) removeNotifier(ctx context.Context, in *ByRef) (*empty, error) {
	return nil, a.Manager.RemoveNotifier(ctx, access.Actor(ctx), in.Ref)
}
