// Package rails imports the database of the Talos Manager in Ruby on Rails, which this program replaces.
//
//	tables -> rows with plain secrets (database.go) -> documents (convert.go) -> plan and write of package manage -> nodes are taken over
//
// It only adds: a record that the manager has stays as it is, so an import can be repeated. It writes nothing to the old database,
// and changes no node.
package rails

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
	"github.com/talos-manager/talos-manager/internal/operation/gitops"
)

// actor stands in the events of an import.
const actor = "import"

// Result describes an import. It contains no secrets.
type Result struct {
	Plan     client.FleetPlan `json:"plan"`
	Accounts []Account        `json:"accounts,omitempty"` // that the import has added
	Notes    []Note           `json:"notes,omitempty"`
	Clusters []Cluster        `json:"clusters,omitempty"` // with nodes that were not taken over before
}

// Account is an imported account with what it lists.
type Account struct {
	Name      string   `json:"name"`
	Servers   int      `json:"servers"`
	VSwitches []string `json:"vSwitches,omitempty"`
	Problem   string   `json:"problem,omitempty"` // why it was not synced
}

// Note tells what is not imported, or not as it was, and why.
type Note struct {
	Text    string `json:"text"`
	Hint    string `json:"hint,omitempty"`
	Missing bool   `json:"missing,omitempty"` // only the old database has this record
}

// Import saves the records of db that the manager lacks, in one transaction. It then syncs the new accounts, and takes the nodes over.
func Import(ctx context.Context, db *Database, m *manage.Manager, files *gitops.Files, adopter *adopt.Adopter) (r Result, err error) {
	have, err := loadExisting(ctx, m.Store)
	if err != nil {
		return r, err
	}
	c := convert(db, have)
	if r.Plan, err = c.save(ctx, files); err != nil {
		return r, err
	}
	if err := m.Store.FinishRailsImport(ctx); err != nil {
		return r, err
	}

	for _, doc := range c.Accounts {
		listing := c.Listings[doc.Name]
		account := Account{Name: doc.Name, Servers: len(listing.Servers)}
		for _, v := range listing.VSwitches {
			account.VSwitches = append(account.VSwitches, v.Name)
		}
		if err := m.SyncAccount(ctx, doc.Name); err != nil {
			account.Problem = err.Error()
		}
		r.Accounts = append(r.Accounts, account)
	}

	r.Clusters, err = c.adoptNodes(ctx, m, adopter)
	r.Notes = c.notes
	return r, err
}

// save saves all documents that the plan accepts. One old row must not keep the others out, and the next import adds it once it is
// corrected.
func (c *converter) save(ctx context.Context, files *gitops.Files) (client.FleetPlan, error) {
	for {
		plan, err := files.Import(ctx, actor, c.Import)
		problems, refused := errors.AsType[fleetfile.Problems](err)
		if !refused {
			return plan.FleetPlan, err
		}

		seen := map[string]bool{}
		for _, p := range problems {
			if c.titles[p.At.File] == "" {
				return plan.FleetPlan, err
			}
			if !seen[p.At.File] {
				c.withdraw(p)
			}
			seen[p.At.File] = true
		}
	}
}

// withdraw removes a refused document. A server first becomes a draft, so that it does not look free.
func (c *converter) withdraw(p fleetfile.Problem) {
	title, hint := c.titles[p.At.File], fmt.Sprint(fleet.AdviceOf(p.Err))
	if i := slices.IndexFunc(c.Servers, isFrom[fleetfile.Server](p)); i >= 0 && !c.Servers[i].Draft && errors.Is(p.Err, gitops.ErrMachineConfig) {
		c.Servers[i].Draft = true
		c.note("%s is only a draft, and its node is not adopted: %v", title, p.Err).Hint = hint
		return
	}

	c.noteMissing("%s is not imported: %v", title, p.Err).Hint = hint
	delete(c.titles, p.At.File)
	c.Accounts = slices.DeleteFunc(c.Accounts, isFrom[fleetfile.Account](p))
	c.Schematics = slices.DeleteFunc(c.Schematics, isFrom[fleetfile.Schematic](p))
	c.Configs = slices.DeleteFunc(c.Configs, isFrom[fleetfile.Config](p))
	c.Clusters = slices.DeleteFunc(c.Clusters, isFrom[fleetfile.Cluster](p))
	c.Rules = slices.DeleteFunc(c.Rules, isFrom[fleetfile.Rule](p))
	c.Servers = slices.DeleteFunc(c.Servers, isFrom[fleetfile.Server](p))
}

func isFrom[D interface{ Origin() fleetfile.Source }](p fleetfile.Problem) func(D) bool {
	return func(doc D) bool { return doc.Origin().File == p.At.File }
}
