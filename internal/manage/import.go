package manage

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleetfile"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Import holds the records of another program's database.
type Import struct {
	fleetfile.Fleet // with its secrets in place
	// Listings are that program's copies of what the accounts list, by their names. They stand in until the first sync, so that an
	// import needs no provider. An account that exists must not have servers yet.
	Listings map[string]provider.Listing
	// Version is that of the records which the documents add to. After a change, they might overwrite it.
	Version store.Version
}

// ErrMachineConfig is the refusal of an imported server whose machine config does not render. A draft would be accepted.
var ErrMachineConfig = errors.New("its machine config is refused")

// Import is like ApplyFiles, but files do not own the records afterwards. Each refusal is at the document that causes it.
func (m *Manager) Import(ctx context.Context, actor string, imp Import) (FilesPlan, error) {
	return saveStaged(ctx, func() (*applier, error) {
		a := m.newApplier(actor)
		a.imported = &imp
		if err := a.stageDocuments(ctx, imp.Fleet); err != nil || a.before.Version.Records == imp.Version.Records {
			return a, err
		}
		return a, store.ErrStale
	})
}

// fillAccount gives the imported credentials and servers to an account that was never synced, such as one from the settings.
func (a *applier) fillAccount(account fleet.Account) error {
	a.after.accounts[account.ID] = account
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.UpdateAccount(ctx, account) })
	return a.addListing(account, a.imported.Listings[account.Name])
}

// refuseEach refuses the document of each server of a group. servers are by their references.
func (a *applier) refuseEach(g patches.BrokenGroup, servers map[string]fleet.Server) {
	for _, ref := range g.Servers {
		err := fleet.Errorf(fleet.Invalid, "%w: %s", ErrMachineConfig, g.Reason).WithHint("%s", fleet.Advice{Text: g.Hint, Remedies: g.Remedies})
		a.refuse(a.sources[servers[ref].ID].At(""), err)
	}
}
