package api

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *api) listEvents(ctx context.Context, in *client.EventFilter) (*body[client.List[client.AuditEvent]], error) {
	f := store.EventFilter{Subject: in.Subject, Limit: in.Limit, Before: in.Before}
	var err error
	if f.TargetID, err = a.resolveEventTarget(ctx, in.Subject, in.Target); err != nil {
		return nil, err
	}
	if in.Before != "" {
		if _, err := a.store.Event(ctx, in.Before); err != nil {
			return nil, err
		}
	}
	all, err := a.store.Events(ctx, f)
	if err == nil && len(all) == 0 && in.Subject != "" && !slices.Contains(fleet.EventSubjects, in.Subject) {
		err = fleet.Errorf(fleet.Invalid, "unknown event subject %q", in.Subject).WithHint("choose one of %s", strings.Join(fleet.EventSubjects, ", "))
	}
	return respond(toList(all, func(e fleet.Event) client.AuditEvent {
		return client.AuditEvent{ID: e.ID, At: e.At, Actor: e.Actor, Verb: e.Verb, Subject: e.Subject, Target: e.TargetID, Text: e.Text}
	}), err)
}

// resolveEventTarget returns the ID for ref, which may be an ID or the name of a server, cluster or account. An unknown ID is
// accepted, because deleted records still have events and others may have none. An unknown name without a subject is an error.
func (a *api) resolveEventTarget(ctx context.Context, subject, ref string) (string, error) {
	if ref == "" {
		return "", nil
	}
	if subject == "rule" { // only on request, because rules are often named after a server
		r, err := a.store.Rule(ctx, ref)
		if fleet.KindOf(err) == fleet.NotFound {
			return ref, nil
		}
		return r.ID, err
	}

	var ids, subjects []string
	hint := "specify a server, cluster or account by name, or anything else by id"
	for _, candidate := range []struct {
		subject string
		find    func(context.Context, string) (string, error)
	}{{"server", a.serverID}, {"cluster", a.clusterID}, {"account", a.accountID}} {
		if subject != "" && subject != candidate.subject {
			continue
		}
		id, err := candidate.find(ctx, ref)
		switch {
		case err == nil:
			ids, subjects = append(ids, id), append(subjects, candidate.subject)
		case fleet.KindOf(err) != fleet.NotFound:
			return "", err
		}
		if near := fleet.HintOf(err); strings.HasPrefix(near, "did you mean") {
			hint = near
		}
	}

	switch len(ids) {
	case 0:
		if subject != "" || fleet.IsID(ref) {
			return ref, nil
		}
		known, err := a.store.Events(ctx, store.EventFilter{TargetID: ref, Limit: 1})
		if err == nil && len(known) == 0 {
			err = fleet.Errorf(fleet.NotFound, "no events found for %q", ref).WithHint("%s", hint)
		}
		return ref, err
	case 1:
		return ids[0], nil
	}
	return "", fleet.Errorf(fleet.Invalid, "%q is ambiguous: it matches the subjects %s", ref, strings.Join(subjects, " and ")).WithHint("specify one: --subject %s", subjects[0])
}
