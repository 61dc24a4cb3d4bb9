package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// chooseToken sets the token of the cluster's add-ons: the given one, an earlier second token, or else the account's.
// It needs consent unless a managed add-on has it already.
func (e *AddonEdit) chooseToken(ctx context.Context, consent client.TokenConsent) error {
	if e.token.Token != "" {
		return nil
	}
	var current fleet.Addon
	for _, a := range e.stored {
		if a.Token != "" && !current.IsManaged() {
			current = a
		}
	}
	account, err := e.tokenAccount(ctx, current.AccountID)
	if err != nil {
		return err
	}

	token := cmp.Or(strings.TrimSpace(consent.Token), account.Token)
	if consent.Token == "" && current.IsSecondToken && current.AccountID == account.ID {
		token = current.Token
	}
	e.consent = consent
	e.token = fleet.SharedToken{AccountID: account.ID, Token: token, IsSecondToken: token != account.Token}
	if current.IsManaged() && token == current.Token {
		return nil
	}
	if e.token.IsSecondToken {
		if err := e.m.CheckSecondToken(ctx, e.token); err != nil {
			return err
		}
	}
	e.TokenWarning, err = e.tokenWarning(ctx, account)
	return err
}

// tokenAccount returns the cluster's Cloud project.
func (e *AddonEdit) tokenAccount(ctx context.Context, currentID string) (fleet.Account, error) {
	c := e.target.Cluster
	accounts, err := e.m.Store.Accounts(ctx)
	if err != nil {
		return fleet.Account{}, err
	}
	var servers []fleet.Server
	if c.ID != "" {
		if servers, err = e.m.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, WithoutFacts: true}); err != nil {
			return fleet.Account{}, err
		}
	}
	if t := e.target; t.Accounts != nil {
		accounts, servers = t.Accounts, lists.Filter(t.Servers, func(s fleet.Server) bool { return s.Assignment.ClusterID == c.ID })
	}
	accounts = lists.Filter(accounts, func(a fleet.Account) bool { return a.Provider == fleet.HetznerCloud })

	for _, ids := range [][]string{
		{e.target.AccountID},
		{c.Cloud.Network.AccountID},
		{c.Cloud.Balancer.AccountID},
		lists.Map(servers, func(s fleet.Server) string { return s.AccountID }),
		{currentID},
		lists.Map(accounts, func(a fleet.Account) string { return a.ID }),
	} {
		found := lists.Filter(accounts, func(a fleet.Account) bool { return slices.Contains(ids, a.ID) })
		if len(found) == 1 {
			return found[0], nil
		}
	}
	if len(accounts) == 0 {
		return fleet.Account{}, fleet.Errorf(fleet.Refused, "Hetzner's add-ons require a Hetzner Cloud account").
			WithHint("add an account with the project's API token first")
	}
	return fleet.Account{}, fleet.Errorf(fleet.Refused, "cannot tell which Cloud project cluster %s uses", c.Name).
		WithHint("first give the cluster a Cloud network, a load balancer, or Cloud servers of a single project")
}

func (e *AddonEdit) tokenWarning(ctx context.Context, account fleet.Account) (string, error) {
	servers, serversErr := e.m.Store.Servers(ctx, store.ServerFilter{AccountID: account.ID, WithoutFacts: true})
	clusters, err := e.m.Store.Clusters(ctx)
	var others []string
	for _, c := range clusters {
		hasServer := slices.ContainsFunc(servers, func(s fleet.Server) bool { return s.Assignment.ClusterID == c.ID })
		isLinked := c.Cloud.Network.AccountID == account.ID || c.Cloud.Balancer.AccountID == account.ID
		if c.ID != e.target.Cluster.ID && (hasServer || isLinked) {
			others = append(others, c.Name)
		}
	}

	warning := fmt.Sprintf("A Hetzner API token of account %s will be stored in cluster %s. "+
		"Anyone who can read its Secrets or etcd backups gets full access to the project",
		account.Name, e.target.Cluster.Name)
	if len(others) > 0 {
		warning += ", including " + fleet.Plural(len(others), "cluster ", "clusters ") + fleet.JoinAnd(others)
	}
	return warning + ".", cmp.Or(serversErr, err)
}

// CheckSecondToken refuses a token that does not list the servers of its account's project. The API names no project,
// so two empty projects look the same.
func (m *Manager) CheckSecondToken(ctx context.Context, t fleet.SharedToken) error {
	account, err := m.Store.Account(ctx, t.AccountID)
	if err != nil {
		return err
	}
	own, err := m.listServerIDs(ctx, account)
	if err != nil {
		return err
	}
	account.Token = t.Token
	seen, err := m.listServerIDs(ctx, account)
	if err == nil {
		err = m.checkWritable(ctx, account)
	}
	if fleet.KindOf(err) == fleet.Unavailable {
		return err
	}

	isSameProject := len(own)+len(seen) == 0 ||
		slices.ContainsFunc(seen, func(id string) bool { return slices.Contains(own, id) })
	const hint = "create a Read & Write token in the project of account %s, at https://console.hetzner.cloud"
	switch {
	case err != nil:
		return fleet.Errorf(fleet.Invalid, "check the token for the cluster: %w", err).WithHint(hint, account.Name)
	case !isSameProject:
		return fleet.Errorf(fleet.Refused, "the token for the cluster belongs to another project").
			WithHint(hint, account.Name)
	}
	return nil
}

func (m *Manager) listServerIDs(ctx context.Context, a fleet.Account) ([]string, error) {
	driver, err := m.Drivers.New(a)
	if err != nil {
		return nil, err
	}
	listing, err := driver.List(ctx)
	return lists.Map(listing.Servers, func(s provider.Server) string { return s.ProviderID }), err
}

// restartOtherHolders passes a new token on to the other add-ons that read the same Secret.
func (e *AddonEdit) restartOtherHolders() {
	i := slices.IndexFunc(e.Plans, func(p client.AddonPlan) bool { return p.TokenWarning != "" })
	if i < 0 {
		return
	}
	plan := &e.Plans[i]
	for _, a := range e.stored {
		isWritten := slices.ContainsFunc(e.writes, func(w addonWrite) bool { return w.Name == a.Name })
		switch {
		case isWritten, a.Token == "", a.Token == e.token.Token, a.State == fleet.AddonRemoving:
		case a.State == fleet.AddonDetached:
			plan.Notes = append(plan.Notes, "Restart the detached add-on "+a.Name+" yourself: it reads the same token.")
		default:
			w := addonWrite{Addon: a, old: a, action: client.AddonUpgrade}
			w.SharedToken, w.State, w.Error = e.token, fleet.AddonPending, ""
			e.writes = append(e.writes, w)
			plan.Notes = append(plan.Notes, "Add-on "+a.Name+" is also applied again, and restarts with the new token.")
		}
	}
}

// hasOutdatedToken reports whether an add-on has a copy of a token that its account no longer uses.
func (m *Manager) hasOutdatedToken(ctx context.Context, a fleet.Addon) bool {
	if a.Token == "" || a.IsSecondToken {
		return false
	}
	account, err := m.Store.Account(rights.Unscoped(ctx), a.AccountID)
	return err == nil && account.Token != a.Token
}

// OldTokenHolders lists the clusters whose managed add-ons have a copy of an earlier token of the account.
func OldTokenHolders(ctx context.Context, st *store.Store, account fleet.Account) (all []client.TokenHolder, err error) {
	clusters, err := st.Clusters(ctx)
	for _, c := range clusters {
		addons, err := st.Addons(ctx, c.ID)
		if err != nil {
			return nil, err
		}
		SortAddons(addons)
		i := slices.IndexFunc(addons, func(a fleet.Addon) bool {
			isCopy := a.AccountID == account.ID && a.Token != "" && !a.IsSecondToken
			return isCopy && a.Token != account.Token && a.IsManaged() && a.State != fleet.AddonRemoving
		})
		if i >= 0 {
			all = append(all, client.TokenHolder{Cluster: c.Name, Addon: addons[i].Name})
		}
	}
	return all, err
}
