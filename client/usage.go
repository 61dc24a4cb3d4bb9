package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// ResourceUsage is the use of one resource: cores for CPU, and bytes for memory and disk. Unknown values are nil.
type ResourceUsage struct {
	Used      *float64 `json:"used,omitempty" doc:"cores for CPU, bytes for memory and disk; absent: unknown"`
	Requested *float64 `json:"requested,omitempty" doc:"sum of the requests of scheduled pods"`
	Capacity  *float64 `json:"capacity,omitempty"`
}

// Usage is the load of a node or a cluster at one time. Unknown values are nil.
type Usage struct {
	Time     time.Time     `json:"time,omitzero" doc:"when it was sampled"`
	CPU      ResourceUsage `json:"cpu"`
	Memory   ResourceUsage `json:"memory"`
	Disk     ResourceUsage `json:"disk"`
	Received *float64      `json:"received,omitempty" doc:"network traffic in bytes per second"`
	Sent     *float64      `json:"sent,omitempty" doc:"network traffic in bytes per second"`
	Pods     *int          `json:"pods,omitempty" doc:"number of scheduled pods that have not terminated"`
}

// NodeUsage is the current load of a node. Without a recent sample, its values are unknown.
type NodeUsage struct {
	Server Ref `json:"server"`
	Usage
}

// ClusterUsage is the sum of the current load of a cluster's nodes.
type ClusterUsage struct {
	Cluster Ref `json:"cluster"`
	Usage
	Unsampled int         `json:"unsampled,omitempty" doc:"number of nodes that the sums lack"`
	Disabled  bool        `json:"disabled,omitempty" doc:"sampling is switched off"`
	Nodes     []NodeUsage `json:"nodes,omitempty"`
}

// UsageRange is the length of a usage history.
type UsageRange string

// The ranges that the manager keeps.
const (
	LastHour  UsageRange = "1h"
	LastDay   UsageRange = "24h"
	LastMonth UsageRange = "30d"
)

// ClusterUsage returns the latest sample of each node of a cluster, and their sum. It contacts no node.
func (c *Client) ClusterUsage(ctx context.Context, ref string) (ClusterUsage, error) {
	return call[ClusterUsage](ctx, c, http.MethodGet, apiPath("/clusters/%s/usage", ref), nil, nil)
}

// ClusterUsageHistory returns evenly spaced averages up to now, oldest first. A gap has only its time.
func (c *Client) ClusterUsageHistory(ctx context.Context, ref string, span UsageRange) (List[Usage], error) {
	q := url.Values{"range": {string(span)}}
	return call[List[Usage]](ctx, c, http.MethodGet, apiPath("/clusters/%s/usage/history", ref), q, nil)
}

// ServerUsageHistory is like ClusterUsageHistory, for a node in its current cluster.
func (c *Client) ServerUsageHistory(ctx context.Context, ref string, span UsageRange) (List[Usage], error) {
	q := url.Values{"range": {string(span)}}
	return call[List[Usage]](ctx, c, http.MethodGet, apiPath("/servers/%s/usage/history", ref), q, nil)
}
