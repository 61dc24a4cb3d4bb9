package access

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// personName allows e-mail addresses. A name becomes the common name of certificates, which has at most 64 characters. Without a
// colon it cannot be one of Kubernetes' "system:" names.
var personName = regexp.MustCompile(`^[a-z0-9]([a-z0-9._+@-]{0,62}[a-z0-9])?$`)

// CheckPersonName returns a fleet.Invalid error unless a person can have this name.
func CheckPersonName(name string) error {
	if !personName.MatchString(name) {
		return fleet.Errorf(fleet.Invalid, "%.70q cannot be the name of a person", name).
			WithHint("use 1 to 64 of a-z, 0-9 and . _ + @ -, with a letter or digit at both ends")
	}
	if slices.Contains(reservedActors, name) {
		return fleet.Errorf(fleet.Invalid, "person %s would look like somebody else in the events", name).WithHint("choose another name")
	}
	return nil
}

// RemovePerson deletes a person, and ends their sessions and tokens. It returns the person and the names of the tokens.
func (a *Access) RemovePerson(ctx context.Context, ref string) (p store.Person, tokens []string, err error) {
	if p, err = a.managedPerson(ctx, ref); err != nil {
		return p, nil, err
	}
	if tokens, err = a.store.RemovePerson(ctx, p); err != nil {
		return p, nil, err
	}
	return p, tokens, a.record(ctx, "person.remove", p, "removed person "+p.Name+endedTokens(tokens))
}

// EndAccess ends all sessions and tokens of a person, and records the reason. It returns the names of the tokens. It checks no
// rights.
func (a *Access) EndAccess(ctx context.Context, p store.Person, reason string) (tokens []string, err error) {
	if tokens, err = a.store.EndAccess(ctx, p); err != nil {
		return nil, err
	}
	return tokens, a.record(ctx, "person.end-access", p, "ended the sessions of "+p.Name+": "+reason+endedTokens(tokens))
}

func endedTokens(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return "; these tokens ended: " + strings.Join(names, ", ")
}

// managedPerson returns a person whom the caller may change. The caller needs every right that the person has, because a reset
// hands the account over.
func (a *Access) managedPerson(ctx context.Context, ref string) (store.Person, error) {
	if ref == rights.FirstAdministrator {
		return store.Person{}, fleet.Errorf(fleet.Refused, "admin is built in, and has the manager's own password").
			WithHint("it can only be switched off")
	}
	p, err := a.store.Person(ctx, ref)
	if err != nil {
		return p, err
	}
	return p, checkCovers(ctx, p.Rights())
}

// checkCovers returns a fleet.Forbidden error unless the caller has every right of a set.
func checkCovers(ctx context.Context, set rights.Set) error {
	for _, b := range set {
		if err := rights.Check(ctx, b.Level, b.ClusterID); err != nil {
			return err
		}
	}
	return nil
}

// record writes the event of a change to a person.
func (a *Access) record(ctx context.Context, verb string, p store.Person, text string) error {
	return a.store.Audit(ctx, cmp.Or(Actor(ctx), "talos-manager"), verb, "person", p.ID, text)
}
