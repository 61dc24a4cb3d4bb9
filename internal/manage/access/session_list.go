package access

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// managePeople is the level that lets a caller see and end the sessions of others, if they have it everywhere.
var managePeople = rights.Level{Role: rights.Administrator}

// Sessions lists the valid sessions of the person with this ID or name. With "" it lists all that the caller may see. The first
// administrator's sessions are signed cookies, which cannot be listed.
func (a *Access) Sessions(ctx context.Context, ref string) ([]client.Session, error) {
	all, err := a.validSessions(ctx, ref)
	out := make([]client.Session, len(all))
	for i, s := range all {
		out[i] = client.Session{
			ID: s.ID(), Person: s.Person.Name, Login: string(s.Login), Address: s.Address, Browser: s.Browser, StartedAt: s.StartedAt, SeenAt: s.SeenAt,
		}
	}
	return out, err
}

func (a *Access) validSessions(ctx context.Context, ref string) ([]store.Session, error) {
	if ref == "" && !rights.May(ctx, managePeople, rights.Everywhere) {
		ref = rights.CallerOf(ctx).PersonID
	}
	var p store.Person
	if ref != "" {
		var err error
		if p, err = a.sessionOwner(ctx, ref); err != nil {
			return nil, err
		}
	}
	all, err := a.store.Sessions(ctx, p.ID)
	return slices.DeleteFunc(all, func(s store.Session) bool { return !isValid(s, a.now()) }), err
}

// sessionOwner returns a person whose sessions the caller may see.
func (a *Access) sessionOwner(ctx context.Context, ref string) (store.Person, error) {
	if c := rights.CallerOf(ctx); c != nil && (ref == c.Person || ref == c.PersonID) {
		return a.findPerson(ctx, c.PersonID)
	}
	if err := rights.Check(ctx, managePeople); err != nil {
		return store.Person{}, err
	}
	return a.findPerson(ctx, ref)
}

// SessionID returns the ID of the request's session in the result of Sessions, or "".
func (a *Access) SessionID(r *http.Request) string {
	if hash := a.sessionHash(r); hash != "" {
		return store.Session{Hash: hash}.ID()
	}
	return ""
}

// EndSession ends a session that the caller may see. The caller needs every right of its person, so a narrow token cannot log
// its owner out.
func (a *Access) EndSession(ctx context.Context, id string) error {
	all, err := a.validSessions(ctx, "")
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(s store.Session) bool { return s.ID() == id })
	if i < 0 {
		return fleet.Errorf(fleet.NotFound, "no session %.40q: it may have expired or been revoked", id)
	}
	s := all[i]
	if err := CheckCovers(ctx, s.Person.Rights()); err != nil {
		return err
	}
	if err := a.store.RemoveSession(ctx, s); err != nil {
		return err
	}
	return a.record(ctx, "person.end-session", s.Person, fmt.Sprintf("revoked a session of %s: %s, from %s", s.Person.Name, s.Browser, s.Address))
}

// EndSessions is like EndSession for all sessions of a person. It also ends their logins on the command line.
func (a *Access) EndSessions(ctx context.Context, ref string) error {
	p, err := a.sessionOwner(ctx, ref)
	if err != nil {
		return err
	}
	if err := CheckCovers(ctx, p.Rights()); err != nil {
		return err
	}
	if p.ID == rights.FirstAdministrator {
		err = a.store.EndSignedSessions(ctx)
	} else {
		err = a.store.RemoveSessions(ctx, p, "")
	}
	if err != nil {
		return err
	}
	return a.record(ctx, "person.end-session", p, "revoked all sessions of "+p.Name)
}
