package client

import (
	"context"
	"net/http"
	"time"
)

// WorkerGroup is a number of like Cloud workers that the manager keeps.
type WorkerGroup struct {
	Cluster      string   `json:"cluster"`
	Name         string   `json:"name"`
	Account      string   `json:"account"`
	Type         string   `json:"type" doc:"server type for new servers"`
	Locations    []string `json:"locations" nullable:"false" doc:"locations for new servers"`
	Count        int      `json:"count" doc:"desired number of nodes"`
	Ready        int      `json:"ready" doc:"members that are Ready and not being removed"`
	AwaitingCNI  int      `json:"awaitingCNI,omitempty" doc:"members that are not Ready only because no CNI is installed"`
	ReplaceAfter string   `json:"replaceAfter" doc:"how long a node may be down before auto-repair replaces it, or never"`
	Agreed       string   `json:"agreed,omitempty" doc:"maximum monthly price of a new server, as text"`

	Config    string            `json:"config,omitempty" doc:"config of its members; absent: the cluster's"`
	Schematic string            `json:"schematic,omitempty" doc:"schematic of its members; absent: the cluster's"`
	Labels    map[string]string `json:"labels,omitempty" doc:"labels of its nodes"`
	Taints    []string          `json:"taints,omitempty" doc:"taints of its nodes, like dedicated=db:NoSchedule"`
	Replacing []string          `json:"replacing,omitempty" doc:"members that a roll has yet to replace"`

	Summary     string        `json:"summary" doc:"like: 3 of 5, limit reached"`
	NextTry     time.Time     `json:"nextTry,omitzero" doc:"next attempt to order the missing servers"`
	NeedsPerson bool          `json:"needsPerson,omitempty" doc:"it needs manual intervention"`
	Paused      bool          `json:"paused,omitempty" doc:"it orders, repairs and deletes nothing until a change sets count"`
	Hint        string        `json:"hint,omitempty"`
	Busy        bool          `json:"busy,omitempty" doc:"members are joining or leaving, and are not blocked"`
	Operation   string        `json:"operation,omitempty" doc:"id of an operation that is ordering, replacing or removing a member"`
	Members     []GroupMember `json:"members" nullable:"false"`
}

// The states of a member of a group.
const (
	MemberOrdered  = "ordered" // its server may not exist yet
	MemberJoining  = "joining"
	MemberFailed   = "failed" // it has never joined
	MemberReady    = "ready"
	MemberNotReady = "not ready"
	MemberLeaving  = "leaving"
)

// GroupMember is a server of a group, or the order of one.
type GroupMember struct {
	Name     string `json:"name"`
	ServerID string `json:"serverId,omitempty" doc:"absent while it has no record"`
	State    string `json:"state" enum:"ordered,joining,failed,ready,not ready,leaving"`
	Type     string `json:"type,omitempty"`
	Location string `json:"location,omitempty"`
	Foreign  bool   `json:"foreign,omitempty" doc:"not created by the manager, so it is released and never deleted"`
}

// GroupConsent is a yes to what a change of groups costs and deletes.
type GroupConsent struct {
	Monthly string   `json:"monthly,omitempty" doc:"net monthly cost from the preview, like 107.97; rejected if the current cost is higher"`
	Remove  []string `json:"remove,omitempty" doc:"members to remove. This change never deletes any others"`
	Claims  []string `json:"claims,omitempty" doc:"claims, as namespace/name, whose volumes may be deleted or stranded. For any other, the removal asks first"`

	Workloads []string `json:"workloads,omitempty" doc:"workloads, as namespace/name, that may stay down without the members. For any other, the removal asks first"`
}

// WorkerGroupChange creates, changes or ends a group. What it leaves out stays as it is.
type WorkerGroupChange struct {
	Account      string   `json:"account,omitempty" doc:"Cloud project of a new node pool; absent: that of the cluster's servers, or the only one"`
	Type         string   `json:"type,omitempty" doc:"type of new servers, like cpx32"`
	Locations    []string `json:"locations,omitempty" doc:"locations to spread new servers across"`
	Count        *int     `json:"count,omitempty" doc:"desired number of nodes; absent: adjusted for added and removed members"`
	ReplaceAfter string   `json:"replaceAfter,omitempty" doc:"how long a node may be down before auto-repair replaces it, like 30m, or never; 30m for a new pool"`
	Add          []string `json:"add,omitempty" doc:"existing Cloud workers of the cluster to add to the pool"`
	End          bool     `json:"end,omitempty" doc:"delete the node pool, but keep its servers as ordinary workers"`
	Delete       bool     `json:"delete,omitempty" doc:"scale the pool to 0, and delete it once its servers are gone"`
	Pause        bool     `json:"pause,omitempty" doc:"stop ordering, repairing and deleting until a change sets count"`
	GroupConsent

	Config    *string            `json:"config,omitempty" doc:"config of all members; empty: the cluster's"`
	Schematic *string            `json:"schematic,omitempty" doc:"schematic of all members; empty: the cluster's"`
	Labels    *map[string]string `json:"labels,omitempty" doc:"replaces the labels that the pool sets on its nodes"`
	Taints    *[]string          `json:"taints,omitempty" doc:"replaces the taints that the pool sets on its nodes"`

	Roll       bool     `json:"roll,omitempty" doc:"replace the members with new servers, one at a time"`
	Replace    []string `json:"replace,omitempty" doc:"confirms the members that a roll deletes, from the preview"`
	CancelRoll bool     `json:"cancelRoll,omitempty" doc:"replace no further members"`
}

// WorkerGroupPlan describes what a change of a group does.
type WorkerGroupPlan struct {
	Cluster string   `json:"cluster"`
	Name    string   `json:"name"`
	Order   int      `json:"order,omitempty" doc:"number of servers to order"`
	Does    []string `json:"does" nullable:"false" doc:"what it orders, costs and deletes, as text"`
	// Change is the request that says yes to this plan.
	Change WorkerGroupChange `json:"change" doc:"the request that confirms this plan, with the monthly cost and the members to remove"`

	Currency string   `json:"currency,omitempty" doc:"currency of the monthly cost, like EUR"`
	HoldData []string `json:"holdData,omitempty" doc:"members whose removal deletes or strands the claims in change"`

	Plan *ResourcePlan `json:"plan,omitempty"`
}

// WorkerGroups lists the groups of a cluster. It queries no node and no provider.
func (c *Client) WorkerGroups(ctx context.Context, cluster string) (List[WorkerGroup], error) {
	return call[List[WorkerGroup]](ctx, c, http.MethodGet, apiPath("/clusters/%s/workers", cluster), nil, nil)
}

// PreviewWorkerGroup returns what a change would order, cost and delete.
func (c *Client) PreviewWorkerGroup(ctx context.Context, cluster, group string, change WorkerGroupChange) (WorkerGroupPlan, error) {
	return call[WorkerGroupPlan](ctx, c, http.MethodPost, apiPath("/clusters/%s/workers/%s/preview", cluster, group), nil, change)
}

// SetWorkerGroup saves a change. It is refused unless it has the sum and the names that its preview puts into Change.
func (c *Client) SetWorkerGroup(ctx context.Context, cluster, group string, change WorkerGroupChange) (WorkerGroupPlan, error) {
	return call[WorkerGroupPlan](ctx, c, http.MethodPatch, apiPath("/clusters/%s/workers/%s", cluster, group), nil, change)
}
