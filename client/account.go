package client

import (
	"context"
	"net/http"
	"time"
)

// Providers of accounts and servers.
const (
	HetznerCloud = "hetzner_cloud"
	HetznerRobot = "hetzner_robot"
	Manual       = "manual" // servers added by address
)

// Account is a Cloud project or a Robot login. The API never returns its credentials.
type Account struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Provider  string    `json:"provider" enum:"hetzner_cloud,hetzner_robot,manual"`
	User      string    `json:"user,omitempty" doc:"Robot webservice user; its password is not shown"`
	Servers   int       `json:"servers" doc:"number of servers in the account"`
	Problem   string    `json:"problem,omitempty" doc:"error of the last check or sync; absent on success"`
	CreatedAt time.Time `json:"createdAt"`
	CheckedAt time.Time `json:"checkedAt,omitzero"`
	SyncedAt  time.Time `json:"syncedAt,omitzero"`

	SameCredentials bool          `json:"sameCredentials,omitempty" doc:"after a rotation: the account had these credentials already, so none may be revoked"`
	OldTokenHolders []TokenHolder `json:"oldTokenHolders,omitempty" doc:"after a rotation: the clusters that need the new token before the old one is revoked"`
}

// TokenHolder is a cluster whose add-ons have a copy of an account's token.
type TokenHolder struct {
	Cluster string `json:"cluster"`
	Addon   string `json:"addon" doc:"one of the add-ons; upgrading it updates all"`
}

// NewAccount is the request for AddAccount.
type NewAccount struct {
	Name     string `json:"name" doc:"name of the account: 1 to 63 of a-z, 0-9 and '-'"`
	Provider string `json:"provider" enum:"hetzner_cloud,hetzner_robot"`
	Token    string `json:"token,omitempty" writeOnly:"true" doc:"API token of a Cloud project, with read and write access"`
	User     string `json:"user,omitempty" doc:"Robot webservice user, #ws+…"`
	Password string `json:"password,omitempty" writeOnly:"true" doc:"password of the Robot webservice user"`
}

// Credentials hold the token of a Cloud project, or the login of a Robot webservice user.
type Credentials struct {
	Token    string `json:"token,omitempty" writeOnly:"true" doc:"API token of the same Cloud project, with read and write access"`
	User     string `json:"user,omitempty" doc:"Robot webservice user, #ws+…; absent: the account's current user"`
	Password string `json:"password,omitempty" writeOnly:"true"`
}

// Budget is an account's rate limit for one group of provider endpoints.
type Budget struct {
	Account       Ref       `json:"account"`
	Group         string    `json:"group" doc:"robot POST /reset, …"`
	What          string    `json:"what" doc:"purpose of these calls"`
	Calls         int       `json:"calls" doc:"number of calls allowed in a window"`
	WindowSeconds int       `json:"windowSeconds"`
	Left          int       `json:"left" doc:"number of calls available now"`
	Evenly        bool      `json:"evenly,omitempty" doc:"the limit refills gradually; absent: it resets at the end of the window"`
	BackAt        time.Time `json:"backAt,omitzero" doc:"when the limit is fully replenished; absent: no calls used"`
}

// Synced lists, by name, the servers that a sync of an account changed.
type Synced struct {
	Account Ref      `json:"account"`
	Added   []string `json:"added,omitempty" doc:"new servers"`
	Changed []string `json:"changed,omitempty" doc:"servers whose name, status or addresses changed"`
	Back    []string `json:"back,omitempty" doc:"servers that were missing and are listed again"`
	Missing []string `json:"missing,omitempty" doc:"servers that are no longer listed; their records are kept"`
	Error   *Error   `json:"error,omitempty" doc:"why this account was not synced"`
}

// Accounts lists the accounts.
func (c *Client) Accounts(ctx context.Context) (List[Account], error) {
	return call[List[Account]](ctx, c, http.MethodGet, apiPath("/accounts"), nil, nil)
}

// Account returns an account by ID or name.
func (c *Client) Account(ctx context.Context, ref string) (Account, error) {
	return call[Account](ctx, c, http.MethodGet, apiPath("/accounts/%s", ref), nil, nil)
}

// AddAccount verifies the credentials with the provider and stores the account.
func (c *Client) AddAccount(ctx context.Context, n NewAccount) (Account, error) {
	return call[Account](ctx, c, http.MethodPost, apiPath("/accounts"), nil, n)
}

// FindAccounts returns the accounts that have exactly these credentials. It changes nothing.
func (c *Client) FindAccounts(ctx context.Context, credentials Credentials) (List[Ref], error) {
	return call[List[Ref]](ctx, c, http.MethodPost, apiPath("/accounts/find"), nil, credentials)
}

// RemoveAccount deletes an account from the manager; nothing changes at the provider. It fails while the account's servers are in use.
func (c *Client) RemoveAccount(ctx context.Context, ref string) error {
	return c.exec(ctx, http.MethodDelete, apiPath("/accounts/%s", ref), nil, nil)
}

// CheckAccount verifies an account's credentials and returns an error if they do not work.
func (c *Client) CheckAccount(ctx context.Context, ref string) (Account, error) {
	return call[Account](ctx, c, http.MethodPost, apiPath("/accounts/%s/check", ref), nil, nil)
}

// RotateAccount replaces an account's credentials. The new credentials must work and must list servers that the account already has.
func (c *Client) RotateAccount(ctx context.Context, ref string, credentials Credentials) (Account, error) {
	return call[Account](ctx, c, http.MethodPut, apiPath("/accounts/%s/credentials", ref), nil, credentials)
}

// Budgets returns the account's remaining provider calls, scarcest first. It does not contact the provider.
func (c *Client) Budgets(ctx context.Context, ref string) (List[Budget], error) {
	return call[List[Budget]](ctx, c, http.MethodGet, apiPath("/accounts/%s/budgets", ref), nil, nil)
}

// SyncAccount reads an account's servers from its provider now.
func (c *Client) SyncAccount(ctx context.Context, ref string) (Synced, error) {
	return call[Synced](ctx, c, http.MethodPost, apiPath("/accounts/%s/sync", ref), nil, nil)
}

// SyncServers reads the servers of all accounts now. A failed account is reported in its item's Error field, not as an error of the call.
func (c *Client) SyncServers(ctx context.Context) (List[Synced], error) {
	return call[List[Synced]](ctx, c, http.MethodPost, apiPath("/servers/sync"), nil, nil)
}
