package fleet

import (
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// DefaultGroup is the name of a cluster's group of workers if people give none.
const DefaultGroup = "worker"

// Defaults and limits of a node pool.
const (
	DefaultRepairAfter = 30 * time.Minute
	MaxPoolSize        = 100
)

// WorkerGroup is a number of like Cloud workers that the manager keeps. Its members are the open orders that name it, and Added.
type WorkerGroup struct {
	ID        string
	ClusterID string
	AccountID string
	Name      string // unique in the cluster; the names of its servers begin with it
	CreatedAt time.Time
	Revision  int64 // counts the changes to its settings and members, for optimistic locking
	GroupSpec
	GroupProgress
	NodeSettings
	Roll GroupRoll
}

// NodeSettings is what a node pool gives each of its members.
type NodeSettings struct {
	ConfigID    string // copied to the member's assignment, like SchematicID; empty: the cluster's
	SchematicID string
	Labels      map[string]string
	Taints      []Taint
}

// Rule returns the labels and taints as a rule that matches any server.
func (n NodeSettings) Rule() Rule { return Rule{Labels: n.Labels, Taints: n.Taints} }

// TaintStrings returns the taints in the notation of kubectl. The result is never nil.
func (n NodeSettings) TaintStrings() []string { return lists.Map(n.Taints, Taint.String) }

// GroupRoll is a user's consent to replace members, one at a time.
type GroupRoll struct {
	Members  []string  `json:"members,omitempty"` // IDs of their orders; each stays listed until it has left the pool
	Replaced int       `json:"replaced,omitempty"`
	Actor    string    `json:"actor,omitempty"`
	By       Requester `json:"by,omitzero"`
	Losses   []string  `json:"losses,omitempty"` // see GroupRemoval
}

// Active reports whether any member has yet to be replaced.
func (r GroupRoll) Active() bool { return len(r.Members) > 0 }

// Includes reports whether a member has yet to be replaced.
func (r GroupRoll) Includes(memberID string) bool { return slices.Contains(r.Members, memberID) }

// GroupSpec holds the settings of a group.
type GroupSpec struct {
	Type         string        `json:"type"`
	Locations    []string      `json:"locations"`
	Count        int           `json:"count"`
	Agreed       Price         `json:"agreed"`                 // the most that one server may cost a month
	ReplaceAfter time.Duration `json:"replaceAfter,omitempty"` // 0: a dead node is never replaced
}

// GroupProgress is what a group remembers from one check to the next.
type GroupProgress struct {
	Added    []string       `json:"added,omitempty"`    // IDs of the servers that have no order. They are never deleted
	Removals []GroupRemoval `json:"removals,omitempty"` // in the order in which they go
	SetAt    time.Time      `json:"setAt,omitzero"`     // when a person last saved it; earlier failures no longer count
	FailedAt time.Time      `json:"failedAt,omitzero"`  // when it last gave up a new server that had not joined
	Silence  GroupSilence   `json:"silence,omitzero"`
	Hold     GroupHold      `json:"hold,omitzero"`
	Deleting bool           `json:"deleting,omitempty"` // the pool is deleted once it has no members
	// Detached lists the members that left without being deleted since the cost was last confirmed.
	Detached []DetachedMember `json:"detached,omitempty"`
}

// DetachedMember is a former member. It counts against its pool's agreed cost while its server exists.
type DetachedMember struct {
	OrderID  string `json:"order"`
	Replaced bool   `json:"replaced,omitempty"` // by auto-repair, which may order one successor
}

// GroupRemoval is a member that may be destroyed. The group no longer counts it.
type GroupRemoval struct {
	MemberID string    `json:"member"` // of its order, or else of its server
	Actor    string    `json:"actor"`
	At       time.Time `json:"at"`
	By       Requester `json:"by,omitzero"`
	Losses   []string  `json:"losses,omitempty"` // the claims and workloads that the user has given up
}

// GroupSilence is the time for which the manager has watched one member being silent, without a gap.
type GroupSilence struct {
	ServerID  string    `json:"server"`
	Since     time.Time `json:"since"`
	CheckedAt time.Time `json:"checkedAt"`
}

// GroupHold says why a group does not order or replace a server now.
type GroupHold struct {
	Reason      string    `json:"reason"` // a phrase: "limit reached"
	RetryAt     time.Time `json:"retryAt,omitzero"`
	NeedsPerson bool      `json:"needsPerson,omitempty"`
	Hint        Advice    `json:"hint,omitzero"`
	Transient   bool      `json:"transient,omitempty"` // it should end soon, so --wait keeps waiting

	// Paused is set by a user, or if the pool's records may be stale. It then does nothing until a user resumes it.
	Paused bool `json:"paused,omitempty"`
	ByUser bool `json:"byUser,omitempty"`
	// Imported is set if a paused pool came from files. NonMembers names the ordinary servers in these files.
	Imported   bool     `json:"imported,omitempty"`
	NonMembers []string `json:"nonMembers,omitempty"`
}

// Command returns the command "pool VERB" for the pool. Its stored action and arguments have the released form.
func (g WorkerGroup) Command(verb, cluster string, args ...string) Remedy {
	r := Command("pool "+verb, cluster, append([]string{g.Name}, args...)...)
	if r.Action, r.Args = "cluster workers", args; g.Name != DefaultGroup {
		r.Args = append([]string{"--group", g.Name}, args...)
	}
	return r
}

// PausedHold returns the hold that pauses the pool. cause completes "paused because".
func (g WorkerGroup) PausedHold(cluster, cause string) GroupHold {
	return GroupHold{Reason: "paused because " + cause, Paused: true, NeedsPerson: true, Hint: g.ResumeHint(cluster)}
}

// ResumeHint explains how to resume a paused pool.
func (g WorkerGroup) ResumeHint(cluster string) Advice {
	return Advicef("to review what it would order and delete, and resume it: %s", g.Command("resume", cluster))
}

// IsRemoving reports whether a member is among the removals.
func (g WorkerGroup) IsRemoving(memberID string) bool {
	return slices.ContainsFunc(g.Removals, func(r GroupRemoval) bool { return r.MemberID == memberID })
}

// CountsOrder reports whether an order of the group counts towards its number.
func (g WorkerGroup) CountsOrder(o Order) bool {
	return o.State.IsOpen() && o.State != OrderLeaving && o.State != OrderDeleting && !g.IsRemoving(o.ID)
}

// Missing returns how many servers the group lacks, given its orders. It is negative if the group has too many.
func (g WorkerGroup) Missing(orders []Order) int {
	missing := g.Count
	for _, o := range orders {
		if g.CountsOrder(o) {
			missing--
		}
	}
	for _, id := range g.Added {
		if !g.IsRemoving(id) {
			missing--
		}
	}
	return missing
}
