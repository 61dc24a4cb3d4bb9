package client

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Amount is a net amount of money.
type Amount struct {
	Net      string `json:"net" doc:"summed exactly, then rounded to cents, like 107.97"`
	Currency string `json:"currency"`
}

// CostSum is a monthly cost. It is a lower bound if Unknown is not zero.
type CostSum struct {
	Amounts    []Amount `json:"amounts,omitempty" doc:"sum of the known prices, for each currency"`
	Unknown    int      `json:"unknown,omitempty" doc:"number of resources whose price is unknown"`
	Incomplete bool     `json:"incomplete,omitempty" doc:"an account's data is missing or outdated"`
}

// String returns a text such as "107.97 EUR + 2 unknown".
func (s CostSum) String() string {
	if len(s.Amounts) == 0 {
		if s.Unknown > 0 || s.Incomplete {
			return "unknown"
		}
		return "0.00"
	}
	var parts []string
	for _, a := range s.Amounts {
		parts = append(parts, a.Net+" "+a.Currency)
	}
	if s.Unknown > 0 {
		parts = append(parts, strconv.Itoa(s.Unknown)+" unknown")
	}
	if s.Incomplete {
		return strings.Join(parts, " + ") + " (incomplete)"
	}
	return strings.Join(parts, " + ")
}

// CostItem is a number of resources with the same type, node pool and price.
type CostItem struct {
	Kind     string  `json:"kind" doc:"server, primary-ip, floating-ip, load-balancer, volume or snapshot"`
	Type     string  `json:"type,omitempty" doc:"product or size"`
	Pool     string  `json:"pool,omitempty"`
	Count    int     `json:"count"`
	Monthly  CostSum `json:"monthly" doc:"of all these resources"`
	Unpriced string  `json:"unpriced,omitempty" doc:"ID of one of these servers, if a user must enter their prices"`
}

// Title returns a text such as "load balancer lb11".
func (i CostItem) Title() string {
	return strings.TrimSpace(strings.NewReplacer("-ip", " IP", "-", " ").Replace(i.Kind) + " " + i.Type)
}

// Cost is the net monthly cost of a set of resources, at current prices.
type Cost struct {
	Monthly  CostSum    `json:"monthly"`
	Items    []CostItem `json:"items,omitempty"`
	ReadAt   time.Time  `json:"readAt,omitzero" doc:"time of the oldest data from Hetzner Cloud"`
	Problems []string   `json:"problems,omitempty" doc:"why the cost is incomplete"`
}

// ClusterCost is the cost of a cluster.
type ClusterCost struct {
	Cluster Ref `json:"cluster"`
	Cost
	Pools map[string]CostSum `json:"pools,omitempty" doc:"cost of each node pool's servers and their addresses"`
}

// Costs is the cost of all that the caller may read. The pointers are nil unless the caller has a global role.
type Costs struct {
	Clusters   []ClusterCost `json:"clusters"`
	Unassigned *Cost         `json:"unassigned,omitempty" doc:"what is in no cluster, and is not orphaned"`
	Orphaned   *Cost         `json:"orphaned,omitempty"`
	Fleet      *Cost         `json:"fleet,omitempty" doc:"the total, without items"`
}

// Of returns the cost of a cluster. It is unknown if c lacks the cluster.
func (c Costs) Of(clusterID string) ClusterCost {
	for _, cost := range c.Clusters {
		if cost.Cluster.ID == clusterID {
			return cost
		}
	}
	return ClusterCost{Cost: Cost{Monthly: CostSum{Incomplete: true}}}
}

// Costs returns the monthly cost of all clusters, and of the fleet.
func (c *Client) Costs(ctx context.Context) (Costs, error) {
	return call[Costs](ctx, c, http.MethodGet, apiPath("/cost"), nil, nil)
}

// ClusterCost returns the monthly cost of a cluster.
func (c *Client) ClusterCost(ctx context.Context, ref string) (ClusterCost, error) {
	return call[ClusterCost](ctx, c, http.MethodGet, apiPath("/clusters/%s/cost", ref), nil, nil)
}
