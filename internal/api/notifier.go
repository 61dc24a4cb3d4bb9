package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (a *api) notifierRoutes(h huma.API) {
	add(a, h, "list-notifiers", "GET /notifiers", "List who is told what needs a person", a.listNotifiers)
	add(a, h, "add-notifier", "POST /notifiers", "Send a test message, and add a notifier if it was taken", a.addNotifier, created)
	add(a, h, "update-notifier", "PATCH /notifiers/{ref}", "Change a notifier; a new address has to take a test message", a.updateNotifier)
	add(a, h, "test-notifier", "POST /notifiers/{ref}/test", "Send a test message to a notifier", a.testNotifier)
	add(a, h, "remove-notifier", "DELETE /notifiers/{ref}", "Forget a notifier", a.removeNotifier)
}

func notifier(n fleet.Notifier) client.Notifier {
	return client.Notifier{
		ID: n.ID, Name: n.Name, Kind: string(n.Kind), Address: n.Shown(), Quiet: n.Quiet, TimeZone: n.TimeZone, UrgentOnly: n.UrgentOnly, Problem: n.Problem, CreatedAt: n.CreatedAt,
	}
}

func (a *api) listNotifiers(ctx context.Context, _ *nothing) (*body[client.List[client.Notifier]], error) {
	all, err := a.store.Notifiers(ctx)
	return answer(items(all, notifier), err)
}

func (a *api) addNotifier(ctx context.Context, in *body[client.NewNotifier]) (*body[client.Notifier], error) {
	b := in.Body
	n, err := a.Manager.AddNotifier(ctx, access.Actor(ctx), fleet.Notifier{
		Name: b.Name, Kind: fleet.NotifierKind(b.Kind), Address: b.Address, Quiet: b.Quiet, TimeZone: b.TimeZone, UrgentOnly: b.UrgentOnly,
	})
	return answer(notifier(n), err)
}

func (a *api) updateNotifier(ctx context.Context, in *struct {
	ByRef
	Body client.NotifierUpdate
},
) (*body[client.Notifier], error) {
	n, err := a.Manager.ChangeNotifier(ctx, access.Actor(ctx), in.Ref, in.Body)
	return answer(notifier(n), err)
}

func (a *api) testNotifier(ctx context.Context, in *ByRef) (*body[client.Notifier], error) {
	n, err := a.Manager.TestNotifier(ctx, in.Ref)
	return answer(notifier(n), err)
}

func (a *api) removeNotifier(ctx context.Context, in *ByRef) (*nothing, error) {
	return nil, a.Manager.RemoveNotifier(ctx, access.Actor(ctx), in.Ref)
}
