package gitops

import (
	"cmp"
	"context"
	"maps"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *applier) stageAccount(ctx context.Context, doc fleetfile.Account) (id string, err error) {
	old, exists := findIn(a.before.accounts, func(account fleet.Account) bool { return account.Name == doc.Name })
	account := old
	if !exists {
		if err := fleet.CheckName("account", doc.Name); err != nil {
			return "", fleetfile.AtField("name", err)
		}
		account = fleet.Account{ID: fleet.NewID(), Name: doc.Name, Provider: fleet.Provider(doc.Provider), CreatedAt: a.m.Now(), CheckedAt: a.m.Now()}
	}
	if err := a.claim(kindAccount, doc.Name, account.ID); err != nil {
		return "", err
	}
	if account.Provider != fleet.Provider(doc.Provider) {
		return "", fleetfile.AtField("provider", fleet.Errorf(fleet.Invalid, "account %s uses provider %s", old.Name, old.Provider).WithHint("use another name for the %s account", doc.Provider))
	}

	account.User = cmp.Or(doc.User, old.User)
	if account.Token, err = a.resolveRequired("token", doc.Token, old.Token); err != nil {
		return "", err
	}
	if account.Password, err = a.resolveRequired("password", doc.Password, old.Password); err != nil {
		return "", err
	}
	if a.imported != nil && exists {
		return account.ID, a.fillAccount(account)
	}
	if account == old {
		return account.ID, nil
	}
	if exists {
		return account.ID, a.changeCredentials(ctx, account)
	}
	return account.ID, a.addAccount(ctx, account)
}

func (a *applier) changeCredentials(ctx context.Context, account fleet.Account) error {
	account.Address = "" // new credentials are bound to no API address yet
	if err := a.m.CheckNewCredentials(ctx, account); err != nil {
		return err
	}
	holders, err := manage.OldTokenHolders(ctx, a.m.Store, account)
	if err != nil {
		return err
	}
	for _, h := range holders {
		a.warn("token", fleet.Errorf(fleet.Invalid, "the add-ons of cluster %s hold the old token", h.Cluster).
			WithHint("before you revoke it: %s", fleet.Command("addon upgrade", h.Cluster, h.Addon, "--share-token")))
	}
	a.after.accounts[account.ID] = account
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.UpdateAccount(ctx, account) })
	a.addEvent("account.rotate", "account", account.ID, "rotated the credentials of "+account.Name)
	return nil
}

// addAccount stages a new account with the servers and vSwitches that it lists, so that the same files can use them.
func (a *applier) addAccount(ctx context.Context, account fleet.Account) error {
	if err := account.Validate(); err != nil {
		return err
	}
	a.after.accounts[account.ID] = account
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.CreateAccount(ctx, account) })
	a.addEvent("account.add", "account", account.ID, "added "+account.Name+" ("+string(account.Provider)+")")
	if account.Provider == fleet.Manual {
		return nil
	}

	if err := manage.CheckCredentialsUnique(account, maps.Values(a.after.accounts)); err != nil {
		return fleet.Errorf(fleet.Conflict, "%w", err).WithHint("files cannot rename accounts: use the stored name")
	}
	if a.imported != nil {
		return a.addListing(account, a.imported.Listings[account.Name])
	}
	driver, err := a.m.Drivers.New(account)
	if err != nil {
		return err
	}
	var listing provider.Listing
	if err = driver.Check(ctx); err == nil {
		listing, err = driver.List(ctx)
	}
	if err != nil {
		return fleet.Errorf(fleet.KindOf(err), "account %s: %w", account.Name, err).WithHint("%s", fleet.AdviceOf(err))
	}
	return a.addListing(account, listing)
}

func (a *applier) addListing(account fleet.Account, listing provider.Listing) error {
	vSwitchIDs := map[string]string{}
	for i := range listing.VSwitches {
		v := &listing.VSwitches[i]
		v.ID, v.AccountID = fleet.NewID(), account.ID
		a.after.VSwitches[v.ID], vSwitchIDs[v.ProviderID] = *v, v.ID
	}

	owners := map[string]string{} // account IDs by the provider's ID of a server
	for _, s := range a.after.servers {
		if s.Provider == account.Provider && s.MissingAt.IsZero() {
			owners[s.ProviderID] = s.AccountID
		}
	}
	listed := listing.Records(account.Provider)
	for i, s := range listed {
		switch owner := owners[s.ProviderID]; owner {
		case "":
		case account.ID: // pages of the listing have shifted
			continue
		default:
			return fleet.Errorf(fleet.Conflict, "account %s lists server %s, which belongs to account %s", account.Name, s.Name, a.after.accounts[owner].Name).
				WithHint("both are the same login or project: use the name %s in the files", a.after.accounts[owner].Name)
		}
		s.ID, s.AccountID, s.State, s.VSwitchID = fleet.NewID(), account.ID, fleet.Known, vSwitchIDs[s.VSwitchID]
		listed[i].ID, a.after.servers[s.ID], owners[s.ProviderID] = s.ID, s, account.ID
	}

	a.addWrite(func(ctx context.Context, e *store.Edit) error {
		_, err := e.SyncServers(ctx, account.ID, listed, listing.VSwitches, a.m.Now())
		return err
	})
	return nil
}
