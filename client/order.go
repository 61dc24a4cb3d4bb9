package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Price is an amount of money, in the currency of the account.
type Price struct {
	Net      string `json:"net,omitempty" doc:"a decimal number, like 35.99"`
	Gross    string `json:"gross,omitempty" doc:"with VAT"`
	Currency string `json:"currency,omitempty" doc:"like EUR"`
}

// Catalog lists what a Cloud project can order today.
type Catalog struct {
	Account string       `json:"account"`
	Types   []ServerType `json:"types"`
}

// ServerType is a size of Cloud servers.
type ServerType struct {
	Name         string  `json:"name" doc:"like cpx32"`
	Architecture string  `json:"architecture" enum:"amd64,arm64"`
	Cores        int     `json:"cores"`
	MemoryGB     float64 `json:"memoryGB"`
	DiskGB       int     `json:"diskGB"`
	Dedicated    bool    `json:"dedicated,omitempty" doc:"it has dedicated vCPUs"`
	Offers       []Offer `json:"offers" doc:"locations where it is offered"`
}

// Offer is a server type in one location.
type Offer struct {
	Location string `json:"location" doc:"like fsn1"`
	Zone     string `json:"zone" doc:"the network zone, like eu-central"`
	Monthly  Price  `json:"monthly" doc:"price of one server with its IPv4 address"`
	SoldOut  bool   `json:"soldOut,omitempty" doc:"as reported by Hetzner; orders often succeed anyway"`
}

// NewServers is the request for QuoteServers and CreateServers.
type NewServers struct {
	Cluster          string      `json:"cluster,omitempty" doc:"name or id of the cluster that they join; default: the only one"`
	NewCluster       *NewCluster `json:"newCluster,omitempty" doc:"a cluster to create for them instead; without an endpoint, it gets the address of its first control plane"`
	Account          string      `json:"account,omitempty" doc:"name or id of the Cloud project to bill; default: the only one"`
	Type             string      `json:"type" doc:"server type, like cpx32"`
	ControlPlaneType string      `json:"controlPlaneType,omitempty" doc:"server type of the control planes; default: type"`
	Locations        []string    `json:"locations" doc:"locations to spread the servers across; if one is sold out, the others are tried unless they cost more"`
	ControlPlanes    int         `json:"controlPlanes,omitempty" doc:"number of control planes to create"`
	Workers          int         `json:"workers,omitempty" doc:"number of workers to create; at most 100 servers per request"`
	Name             string      `json:"name,omitempty" doc:"the servers are named NAME-1, NAME-2 and so on; only for one role; default: CLUSTER-control-plane and CLUSTER-worker"`
	Agreed           Price       `json:"agreed,omitzero" doc:"quoted monthly cost; nothing is ordered without it, or if the current net cost is higher"`

	CreateNetwork      bool `json:"createNetwork,omitempty" doc:"create a private network for newCluster"`
	CreateLoadBalancer bool `json:"createLoadBalancer,omitempty" doc:"create an API load balancer for newCluster"`

	InPool bool `json:"inPool,omitempty" doc:"put the workers in a node pool with auto-repair: the pool named by name, one with their type and locations, or a new one"`
	Total  int  `json:"total,omitempty" doc:"order nothing if the cluster would have more servers than this, including ordered ones"`

	// IdempotencyKey is sent as the Idempotency-Key header. Repeating a request with the same key returns its orders
	// instead of ordering again, so set it if you retry CreateServers.
	IdempotencyKey string `json:"-"`
}

// Quote is what CreateServers would order.
type Quote struct {
	Account    string         `json:"account"`
	Cluster    string         `json:"cluster"`
	NewCluster bool           `json:"newCluster,omitempty" doc:"the cluster would be created"`
	Servers    []QuotedServer `json:"servers"`
	Monthly    Price          `json:"monthly" doc:"total at current prices, including IPv4 addresses, in whole cents"`
	Notes      []string       `json:"notes,omitempty" doc:"notes to review before confirming"`
	Replaces   []Order        `json:"replaces,omitempty" doc:"unfilled orders for the same cluster and role, which are cancelled"`
	Limits     string         `json:"limits,omitempty" doc:"how the servers count against the project's limits"`
	Seconds    int            `json:"seconds,omitempty" doc:"estimated time until all servers are nodes"`

	Resources    []QuotedResource `json:"resources,omitempty" doc:"also created, and included in monthly"`
	TokenWarning string           `json:"tokenWarning,omitempty" doc:"set if the new cluster's add-ons require shareToken"`

	Plan *ResourcePlan `json:"plan,omitempty"`
}

// QuotedResource is a network or a load balancer of a quote.
type QuotedResource struct {
	Kind    string `json:"kind" enum:"network,load-balancer"`
	Name    string `json:"name"`
	Details string `json:"details" doc:"like 10.0.0.0/16, or lb11 in fsn1"`
	Monthly Price  `json:"monthly"`
}

// QuotedServer is a server of a quote.
type QuotedServer struct {
	Name     string `json:"name" doc:"the number is incremented if the name is taken by then"`
	Role     string `json:"role" enum:"controlplane,worker"`
	Type     string `json:"type"`
	Location string `json:"location" doc:"preferred location"`
	Monthly  Price  `json:"monthly"`
	SoldOut  bool   `json:"soldOut,omitempty" doc:"as reported by Hetzner; orders often succeed anyway"`
}

// Order is one Cloud server that the manager creates, from the wish to its deletion.
type Order struct {
	ID         string    `json:"id"`
	Name       string    `json:"name" doc:"server name"`
	State      string    `json:"state" enum:"wanted,sent,created,joined,leaving,deleting,gone,dropped" doc:"wanted: no server exists; sent: one may exist; created: it exists; joined: its node was Ready"`
	Cluster    string    `json:"cluster,omitempty" doc:"absent if the cluster was deleted"`
	Role       string    `json:"role" enum:"controlplane,worker"`
	Type       string    `json:"type"`
	Location   string    `json:"location" doc:"location of the server, or else of the last or first attempt"`
	Agreed     Price     `json:"agreed" doc:"maximum monthly price at creation"`
	ProviderID string    `json:"providerId,omitempty" doc:"Hetzner's id of the server"`
	Server     string    `json:"server,omitempty" doc:"id of the server's record"`
	Problem    string    `json:"problem,omitempty" doc:"why it failed"`
	RetryAt    time.Time `json:"retryAt,omitzero" doc:"time of the next attempt; absent: only if a user retries its operation"`
	Actor      string    `json:"actor"`
	CreatedAt  time.Time `json:"createdAt"`

	Unfilled           bool `json:"unfilled,omitempty" doc:"it failed without creating a server, and creates none unless a user retries it; never set in a node pool"`
	InPool             bool `json:"inPool,omitempty" doc:"it belongs to a node pool, which retries it"`
	AwaitsControlPlane bool `json:"awaitsControlPlane,omitempty" doc:"its server would be the second control plane, and is not installed until there is a third"`
}

// PlacedOrders is the result of CreateServers.
type PlacedOrders struct {
	Orders    []Order   `json:"orders"`
	Monthly   Price     `json:"monthly"`
	Operation Operation `json:"operation" doc:"it creates and installs the servers of all unfinished orders of the cluster"`
}

// Catalog returns today's server types and prices. account may be "" if there is only one Cloud project.
func (c *Client) Catalog(ctx context.Context, account string) (Catalog, error) {
	return call[Catalog](ctx, c, http.MethodGet, apiPath("/server-types"), url.Values{"account": {account}}, nil)
}

// QuoteServers returns what CreateServers would order, and its monthly sum. It changes nothing.
func (c *Client) QuoteServers(ctx context.Context, n NewServers) (Quote, error) {
	return call[Quote](ctx, c, http.MethodPost, apiPath("/orders/quote"), nil, n)
}

// CreateServers orders Cloud servers, which cost money, and installs them as nodes. n.Agreed must be the Monthly of a quote.
func (c *Client) CreateServers(ctx context.Context, n NewServers) (PlacedOrders, error) {
	header := http.Header{}
	if n.IdempotencyKey != "" {
		header.Set("Idempotency-Key", n.IdempotencyKey)
	}
	return callWithHeader[PlacedOrders](ctx, c, http.MethodPost, apiPath("/orders"), nil, header, n)
}

// Orders lists the open orders of a cluster, or of all clusters for "", oldest first.
func (c *Client) Orders(ctx context.Context, cluster string) (List[Order], error) {
	return call[List[Order]](ctx, c, http.MethodGet, apiPath("/orders"), url.Values{"cluster": {cluster}}, nil)
}

// DropOrder gives up the open order with this id or name. It deletes no server: one that exists stays, and goes on costing money.
func (c *Client) DropOrder(ctx context.Context, ref string) (Order, error) {
	return call[Order](ctx, c, http.MethodPost, apiPath("/orders/%s/drop", ref), nil, nil)
}
