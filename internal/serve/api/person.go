package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
)

func (a *api) personRoutes(h huma.API) {
	addRoute(a, h, "list-people", "GET /people", "List users", a.listPeople)
	addRoute(a, h, "add-person", "POST /people", "Add a user; the invitation is shown only once", a.addPerson, statusCreated)
	addRoute(a, h, "show-person", "GET /people/{ref}", "Show a user", a.showPerson)
	addRoute(a, h, "update-person", "PATCH /people/{ref}", "Grant or remove a user's roles", a.updatePerson)
	addRoute(a, h, "reset-person", "POST /people/{ref}/reset", "Reset a user's password and issue a new invitation", a.resetPerson)
	addRoute(a, h, "remove-person", "DELETE /people/{ref}", "Remove a user and revoke their sessions and tokens", a.removePerson)
	addRoute(a, h, "disable-admin", "POST /people/admin/disable", "Disable the built-in admin user and its password", a.disableAdmin)
	addRoute(a, h, "end-sessions", "DELETE /people/{ref}/sessions", "Revoke all sessions of a user", a.endSessions)
	addRoute(a, h, "list-sessions", "GET /sessions", "List your sessions; administrators see all sessions", a.listSessions)
	addRoute(a, h, "end-session", "DELETE /sessions/{id}", "Revoke a session", a.endSession)
}

func (a *api) listPeople(ctx context.Context, _ *empty) (*body[client.List[client.Person]], error) {
	all, err := a.Access.People(ctx)
	return respond(toList(all, func(p client.Person) client.Person { return p }), err)
}

func (a *api) addPerson(ctx context.Context, in *body[client.NewPerson]) (*body[client.Invitation], error) {
	return respond(a.Access.AddPerson(ctx, in.Body))
}

func (a *api) showPerson(ctx context.Context, in *ByRef) (*body[client.Person], error) {
	return respond(a.Access.Person(ctx, in.Ref))
}

func (a *api) updatePerson(ctx context.Context, in *struct {
	ByRef
	Body client.PersonUpdate
},
) (*body[client.Person], error) {
	return respond(a.Access.UpdatePerson(ctx, in.Ref, in.Body))
}

func (a *api) resetPerson(ctx context.Context, in *struct {
	ByRef
	Body client.PersonReset
},
) (*body[client.Invitation], error) {
	return respond(a.Access.ResetPerson(ctx, in.Ref, in.Body))
}

func (a *api) removePerson(ctx context.Context, in *ByRef) (*body[client.RemovedPerson], error) {
	p, tokens, err := a.Access.RemovePerson(ctx, in.Ref)
	return respond(client.RemovedPerson{ID: p.ID, Name: p.Name, Tokens: tokens}, err)
}

func (a *api) disableAdmin(ctx context.Context, _ *empty) (*empty, error) {
	return nil, a.Access.DisableFirstAdministrator(ctx)
}

type sessionFilter struct {
	Person string `query:"person" doc:"name or id"`
}

func (a *api) listSessions(ctx context.Context, in *sessionFilter) (*body[client.List[client.Session]], error) {
	all, err := a.Access.Sessions(ctx, in.Person)
	return respond(toList(all, func(s client.Session) client.Session { return s }), err)
}

func (a *api) endSession(ctx context.Context, in *ByID) (*empty, error) {
	return nil, a.Access.EndSession(ctx, in.ID)
}

func (a *api) endSessions(ctx context.Context, in *ByRef) (*empty, error) {
	return nil, a.Access.EndSessions(ctx, in.Ref)
}
