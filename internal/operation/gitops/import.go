package gitops

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Import holds the records of another program's database.
type Import struct {
	fleetfile.Fleet // with its secrets in place
	// Listings are that program's copies of what the accounts list, by their names. They stand in until the first sync, so that an
	// import needs no provider. An account that exists must not have servers yet.
	Listings map[string]provider.Listing
	// Running names the clusters of the documents that had nodes there. Their etcd may run although no control plane answers here.
	Running []string
	// Version is that of the records which the documents add to. After a change, they might overwrite it.
	Version store.Version
}

// ErrMachineConfig is the refusal of an imported server whose machine config does not render. A draft would be accepted.
var ErrMachineConfig = errors.New("its machine config is rejected")

// Import is like Apply, but files do not own the records afterwards. Each refusal is at the document that causes it.
func (f *Files) Import(ctx context.Context, actor string, imp Import) (Result, error) {
	return saveStaged(ctx, func() (*applier, error) {
		a := f.newApplier(actor)
		a.imported = &imp
		if err := a.stageDocuments(ctx, imp.Fleet); err != nil {
			return a, err
		}
		if a.before.Version.Records != imp.Version.Records {
			return a, store.ErrStale
		}

		for _, name := range imp.Running {
			if c, ok := a.findCluster(name); ok {
				a.addWrite(func(ctx context.Context, e *store.Edit) error {
					return e.SetSetting(ctx, manage.RanElsewhereKey(c), "yes")
				})
			}
		}
		return a, nil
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
