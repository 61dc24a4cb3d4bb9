package client

import (
	"context"
	"net/http"
	"net/url"
)

// Kinds of leftovers.
const (
	UnknownServer = "unknown-server" // it has the manager's label and no order, as after a database was restored
	IdleServer    = "idle-server"    // the manager has created it, and it is in no cluster
	DetachedNode  = "detached-node"  // like IdleServer, but it still runs as a node
)

// Leftover is an orphaned resource: it is billed, and no cluster uses it.
type Leftover struct {
	Account  Ref    `json:"account"`
	Kind     string `json:"kind" enum:"unknown-server,idle-server,volume,floating-ip,primary-ip,load-balancer,snapshot,server,detached-node,network,certificate" doc:"unknown-server: has the manager's label but no order; idle-server: created by the manager, but unassigned; detached-node: the same, but still running as a node; server: an unassigned former node that the manager did not create"`
	ID       string `json:"id" doc:"its ID at Hetzner"`
	Name     string `json:"name"`
	Detail   string `json:"detail,omitempty" doc:"its type, size or address"`
	Location string `json:"location,omitempty"`
	Net      string `json:"net,omitempty" doc:"current monthly price, as a decimal; absent: Hetzner lists no price"`
	Gross    string `json:"gross,omitempty"`
	Currency string `json:"currency,omitempty"`
	Next     string `json:"next" doc:"suggested action"`

	Deletable  bool `json:"deletable,omitempty" doc:"a volume, load balancer or network that a cluster of this manager left"`
	MayBeInUse bool `json:"mayBeInUse,omitempty" doc:"a cluster that may use it could not be asked"`
}

// IsServer reports whether DestroyLeftover can delete it.
func (l Leftover) IsServer() bool {
	return l.Kind == UnknownServer || l.Kind == IdleServer || l.Kind == DetachedNode
}

// Leftovers lists what costs money and belongs to nobody.
type Leftovers struct {
	Items       []Leftover `json:"items"`
	Sums        []string   `json:"sums,omitempty" doc:"total monthly cost per currency: 5.72 EUR net (6.81 gross)"`
	Problems    []string   `json:"problems,omitempty" doc:"why accounts could not be read; their items are missing"`
	Unreachable []string   `json:"unreachable,omitempty" doc:"clusters that did not answer; what they no longer use is missing"`
}

// LeftoverFilter selects leftovers.
type LeftoverFilter struct {
	Account string // ID or name; "" selects all Hetzner accounts
}

// LeftoverConsent is the request for TakeOverLeftover and DestroyLeftover.
type LeftoverConsent struct {
	Name string `json:"name" doc:"the server's name as listed, to confirm the action"`
}

// LeftoverDeletion is the request for DeleteLeftover.
type LeftoverDeletion struct {
	Kind string `json:"kind" enum:"volume,load-balancer,network"`
	Name string `json:"name" doc:"its name as listed, to confirm the deletion"`

	IgnoreUnreachable bool `json:"ignoreUnreachable,omitempty" doc:"delete it although another cluster of the project cannot be asked"`
}

// Leftovers asks Hetzner what costs money and belongs to nobody.
func (c *Client) Leftovers(ctx context.Context, f LeftoverFilter) (Leftovers, error) {
	query := url.Values{}
	if f.Account != "" {
		query.Set("account", f.Account)
	}
	return call[Leftovers](ctx, c, http.MethodGet, apiPath("/leftovers"), query, nil)
}

// TakeOverLeftover makes an order for a server with the manager's label, so that the manager may delete it. id is Hetzner's.
func (c *Client) TakeOverLeftover(ctx context.Context, account, id string, yes LeftoverConsent) (Ref, error) {
	return call[Ref](ctx, c, http.MethodPost, apiPath("/accounts/%s/leftovers/%s/take-over", account, id), nil, yes)
}

// DestroyLeftover takes over a server that is in no cluster, and starts its destruction.
func (c *Client) DestroyLeftover(ctx context.Context, account, id string, yes LeftoverConsent) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/accounts/%s/leftovers/%s/destroy", account, id), nil, yes)
}

// DeleteLeftover deletes an orphaned resource that is Deletable. id is Hetzner's.
func (c *Client) DeleteLeftover(ctx context.Context, account, id string, req LeftoverDeletion) error {
	_, err := call[Ref](ctx, c, http.MethodPost, apiPath("/accounts/%s/leftovers/%s/delete", account, id), nil, req)
	return err
}
