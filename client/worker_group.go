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
	Type         string   `json:"type" doc:"of new servers"`
	Locations    []string `json:"locations" nullable:"false" doc:"of new servers"`
	Count        int      `json:"count" doc:"the number that is kept"`
	Ready        int      `json:"ready" doc:"members whose node is Ready, and that stay"`
	AwaitingCNI  int      `json:"awaitingCNI,omitempty" doc:"members that are not Ready only because no CNI is installed"`
	ReplaceAfter string   `json:"replaceAfter" doc:"how long a node may be dead before it is replaced, or never"`
	Agreed       string   `json:"agreed,omitempty" doc:"the most that a new server may cost a month, in words"`

	Summary     string        `json:"summary" doc:"like: 3 of 5, limit reached"`
	NextTry     time.Time     `json:"nextTry,omitzero" doc:"when it tries again to order what is missing"`
	NeedsPerson bool          `json:"needsPerson,omitempty" doc:"it does not go on by itself"`
	Paused      bool          `json:"paused,omitempty" doc:"it orders, repairs and deletes nothing until a change sets count"`
	Hint        string        `json:"hint,omitempty"`
	Busy        bool          `json:"busy,omitempty" doc:"members are joining or leaving, and nothing holds that up"`
	Operation   string        `json:"operation,omitempty" doc:"id of an operation that now orders, replaces or removes a member"`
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
	Foreign  bool   `json:"foreign,omitempty" doc:"the manager has not created it, so it is let go of and never deleted"`
}

// GroupConsent is a yes to what a change of groups costs and deletes.
type GroupConsent struct {
	Monthly string   `json:"monthly,omitempty" doc:"the net sum a month that the preview named, like 107.97; refused if today's is higher"`
	Remove  []string `json:"remove,omitempty" doc:"the members that go. No other is ever deleted for this change"`
}

// WorkerGroupChange creates, changes or ends a group. What it leaves out stays as it is.
type WorkerGroupChange struct {
	Account      string   `json:"account,omitempty" doc:"the Cloud project of a new group; absent: that of the cluster's servers, or the only one"`
	Type         string   `json:"type,omitempty" doc:"type of new servers, like cpx32"`
	Locations    []string `json:"locations,omitempty" doc:"locations of new servers, which are spread over them"`
	Count        *int     `json:"count,omitempty" doc:"the number to keep; absent: it changes by the members that are added and removed"`
	ReplaceAfter string   `json:"replaceAfter,omitempty" doc:"how long a node may be dead before it is replaced, like 30m, or never; a new group has 30m"`
	Add          []string `json:"add,omitempty" doc:"Cloud workers of the cluster that become members"`
	End          bool     `json:"end,omitempty" doc:"end the group; its servers stay as ordinary workers"`
	Delete       bool     `json:"delete,omitempty" doc:"scale the pool to 0, and delete it once its servers are gone"`
	Pause        bool     `json:"pause,omitempty" doc:"stop ordering, repairing and deleting until a change sets count"`
	GroupConsent
}

// WorkerGroupPlan describes what a change of a group does.
type WorkerGroupPlan struct {
	Cluster string   `json:"cluster"`
	Name    string   `json:"name"`
	Order   int      `json:"order,omitempty" doc:"the number of servers that are ordered"`
	Does    []string `json:"does" nullable:"false" doc:"what it orders, costs and deletes, in sentences"`
	// Change is the request that says yes to this plan.
	Change WorkerGroupChange `json:"change" doc:"the request that says yes to this plan: it has the sum, and the names of the members that go"`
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
