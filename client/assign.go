package client

import (
	"context"
	"net/http"
)

// AssignRequest is the request for AssignServers. It has either Cluster or NewCluster.
type AssignRequest struct {
	Cluster    string       `json:"cluster,omitempty" doc:"existing cluster, by name or id"`
	NewCluster *NewCluster  `json:"newCluster,omitempty" doc:"cluster to create, without secrets; its endpoint defaults to its load balancer, else to the first control plane"`
	Servers    []ServerRole `json:"servers" minItems:"1" doc:"assigned in this order"`
	DryRun     bool         `json:"dryRun,omitempty" doc:"only return the endpoint, roles, node names and addresses; the servers' machine configs are not validated"`
}

// ServerRole is a server with the role that it should get.
type ServerRole struct {
	Server string `json:"server" doc:"name or id"`
	Role   string `json:"role,omitempty" enum:"controlplane,worker" doc:"default: its current role, else from its name; a cluster without a control plane gets one or three"`
}

// AssignResult is the result of AssignServers.
type AssignResult struct {
	Cluster  Ref              `json:"cluster" doc:"in a dry run, a new cluster has no id"`
	Endpoint string           `json:"endpoint" doc:"Kubernetes API endpoint"`
	Servers  []AssignedServer `json:"servers" doc:"in the order of the request"`

	Notes        []string `json:"notes,omitempty" doc:"notes on the new cluster's setup"`
	TokenWarning string   `json:"tokenWarning,omitempty" doc:"set if the new cluster's add-ons require shareToken"`
}

// AssignedServer is the result of AssignServers for one server.
type AssignedServer struct {
	Server       Ref    `json:"server"`
	Role         string `json:"role"`
	Hostname     string `json:"hostname" doc:"name of the node"`
	HostnameNote string `json:"hostnameNote,omitempty" doc:"warning if the saved node name differs from the server's name"`
	PrivateIP    string `json:"privateIP,omitempty" doc:"address in the cluster's private network"`
}

// AssignServers adds servers to a cluster, each with a role, a unique node name and an unused private address. It installs
// nothing, and refuses servers of other clusters. It stops at the first error. To continue, repeat the request, with
// Cluster if the cluster exists by then.
func (c *Client) AssignServers(ctx context.Context, req AssignRequest) (AssignResult, error) {
	return call[AssignResult](ctx, c, http.MethodPost, apiPath("/servers/assign"), nil, req)
}
