package client

import (
	"context"
	"net/http"
)

// Adopt is the request for AdoptNodes. It selects what to take over from a running cluster.
type Adopt struct {
	Servers       []string `json:"servers,omitempty" doc:"names or ids; absent: the cluster's servers that are not installed, and all servers without a cluster"`
	LeaveSettings bool     `json:"leaveSettings,omitempty" doc:"only list the differences between the nodes and the records; create no patches"`

	// The remaining fields are for a cluster that the manager does not know yet. Given a talosconfig or secrets, the manager
	// takes over the whole cluster at once.
	Talosconfig string   `json:"talosconfig,omitempty" doc:"talosconfig with the role os:admin, to adopt an unmanaged cluster with all its nodes"`
	Context     string   `json:"context,omitempty" doc:"context of the talosconfig; absent: its current context"`
	Secrets     string   `json:"secrets,omitempty" doc:"machine config of a control plane, or a secrets bundle; use it instead of a talosconfig, or with an expired one"`
	Nodes       []string `json:"nodes,omitempty" doc:"addresses of all nodes; absent: they are discovered from the cluster"`
	DryRun      bool     `json:"dryRun,omitempty" doc:"for an unmanaged cluster: show what would be adopted, without saving"`
	Yes         bool     `json:"yes,omitempty" doc:"for an unmanaged cluster: adopt it even if the dry run has entries in notTakenOver"`
}

// Adoption is the result of AdoptNodes. Adoption changes nothing on the machines.
type Adoption struct {
	Nodes        []AdoptedNode `json:"nodes" nullable:"false" doc:"servers that run as nodes of the cluster, and servers named in the request"`
	Silent       int           `json:"silent" doc:"number of other servers that were probed and are not nodes of the cluster"`
	TakenOver    []string      `json:"takenOver,omitempty" doc:"versions and settings that were imported from the nodes"`
	NotTakenOver []string      `json:"notTakenOver,omitempty" doc:"remaining differences between the nodes and the records"`
	DryRun       bool          `json:"dryRun,omitempty" doc:"nothing was saved"`
}

// AdoptedNode is the adoption result for one server.
type AdoptedNode struct {
	Server       Ref    `json:"server"`
	Hostname     string `json:"hostname,omitempty" doc:"hostname of the node; absent: no node responded"`
	Role         string `json:"role,omitempty" enum:"controlplane,worker"`
	TalosVersion string `json:"talosVersion,omitempty"`
	Adopted      bool   `json:"adopted" doc:"the server is now managed as a node"`
	Added        bool   `json:"added,omitempty" doc:"no account lists the server: it was added by its address"`
	Problem      string `json:"problem,omitempty" doc:"why it was not adopted"`
	Hint         string `json:"hint,omitempty"`
	Kind         Kind   `json:"kind,omitempty" doc:"kind of the problem"`
}

// AdoptNodes takes over a cluster that was created elsewhere, or the nodes of a cluster whose secrets were imported.
func (c *Client) AdoptNodes(ctx context.Context, cluster string, a Adopt) (Adoption, error) {
	return call[Adoption](ctx, c, http.MethodPost, apiPath("/clusters/%s/adopt", cluster), nil, a)
}
