package app

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// EnableFirstAdministrator switches the first administrator on in the configured database, and reports whether it was off. It
// needs no login: whoever has the database and its key has everything already.
func EnableFirstAdministrator(ctx context.Context, s Settings) (wasOff bool, err error) {
	db, err := openBesideManager(ctx, s)
	if err != nil {
		return false, err
	}
	defer db.Close()
	if generation, err := db.FirstAdministrator(ctx); err != nil || !generation.Disabled() {
		return false, err
	}
	if err := db.EnableFirstAdministrator(ctx); err != nil {
		return true, err
	}
	return true, db.Audit(ctx, "talos-manager", "person.enable-admin", "person", rights.FirstAdministrator, "enabled admin from the CLI on the manager's host")
}

// listAccess returns the names of the people and tokens that a database lets in.
func listAccess(ctx context.Context, db *store.Store) (people, tokens []string, err error) {
	generation, err := db.FirstAdministrator(ctx)
	if err != nil {
		return nil, nil, err
	}
	if !generation.Disabled() {
		people = append(people, rights.FirstAdministrator)
	}
	allPeople, err := db.People(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, p := range allPeople {
		people = append(people, p.Name)
	}

	allTokens, err := db.Tokens(ctx)
	for _, t := range allTokens {
		if !t.Login { // a restore ends those
			tokens = append(tokens, t.Name)
		}
	}
	return people, tokens, err
}
