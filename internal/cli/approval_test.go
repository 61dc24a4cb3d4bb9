package cli

import (
	"context"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/store"
)

// cmdAddAdministrator implements "admin NAME". It adds a person, and sets the variable of that name, in capitals, to a login of theirs.
func cmdAddAdministrator(ts *testscript.TestScript, _ bool, args []string) {
	a, ctx := ts.Value("app").(*app.App), context.Background()
	p, err := a.Store.CreatePerson(ctx, store.Person{Name: args[0], Roles: rights.All()})
	ts.Check(err)
	_, token, err := a.Access.IssueToken(ctx, store.Token{Name: args[0] + "-laptop", OwnerID: p.ID, Roles: rights.All(), Login: true})
	ts.Check(err)
	ts.Setenv(strings.ToUpper(args[0]), token)
}
