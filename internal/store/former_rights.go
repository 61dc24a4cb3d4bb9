package store

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// HeldRights are the rights of a person or token, as far as they reach the keys of clusters.
type HeldRights struct {
	ID     string
	Holder string // "anna" or "token ci"
	Roles  rights.Set
	Until  time.Time // zero: they still hold them
}

func heldRightsColumns(h *HeldRights) columns {
	return columns{{"id", &h.ID}, {"holder", &h.Holder}, {"roles", jsonAdapter{&h.Roles}}, {"at", timeAdapter{&h.Until}}}
}

// KeyHolders lists who has had rights that reach the keys of a cluster: first those who still have them, then the others, the
// latest first. The tokens of a person count as that person.
func (s *Store) KeyHolders(ctx context.Context) (all []HeldRights, err error) {
	admin, err := s.FirstAdministrator(ctx)
	if err != nil {
		return nil, err
	}
	if !admin.Disabled() {
		all = append(all, HeldRights{Holder: rights.FirstAdministrator, Roles: rights.All()})
	}

	people, err := s.People(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range people {
		all = append(all, HeldRights{Holder: p.Name, Roles: p.Rights()})
	}

	tokens, err := s.Tokens(ctx)
	if err != nil {
		return nil, err
	}
	for _, token := range tokens {
		all = append(all, token.heldRights())
	}

	former, err := selectAll(ctx, s.reader, heldRightsColumns, `former_rights ORDER BY at DESC, id DESC`)
	all = slices.DeleteFunc(append(all, former...), func(h HeldRights) bool { return !reachesKeys(h.Roles) })
	return all, s.wrapError("list former permissions", err)
}

// heldRights returns the rights that count for the token itself. There are none if it was never used, is a login, or belongs to
// a person.
func (t *Token) heldRights() HeldRights {
	held := HeldRights{Holder: "token " + t.Name}
	switch {
	case t.Login, t.UsedAt.IsZero() && t.Previous.UsedAt.IsZero():
	case t.OwnerID == "":
		held.Roles = rights.All()
	case t.OwnerID == rights.FirstAdministrator:
		held.Roles = t.Roles
	}
	return held
}

// noteLostRights records that the holder's rights change to next, if that takes away any that reach keys.
func (s *Store) noteLostRights(ctx context.Context, t *tx, held HeldRights, next rights.Set) error {
	if !reachesKeys(held.Roles) || next.Covers(held.Roles) {
		return nil
	}
	s.fillIDAndTime(&held.ID, &held.Until)
	t.markChanged("people", "")
	return t.insert(ctx, "former_rights", heldRightsColumns(&held))
}

func reachesKeys(set rights.Set) bool {
	return slices.ContainsFunc(set, func(b rights.Binding) bool { return b.ReachesKeys() })
}

// notePersonChange records the rights that a person is about to lose. change is applied to a copy of the stored person.
func (s *Store) notePersonChange(ctx context.Context, t *tx, id string, change func(*Person)) error {
	found, err := selectAll(ctx, t, personColumns, `people WHERE id = $1`, id)
	if err != nil || len(found) == 0 {
		return err
	}
	before, after := found[0], found[0]
	change(&after)
	return s.noteLostRights(ctx, t, HeldRights{Holder: before.Name, Roles: before.Rights()}, after.Rights())
}
