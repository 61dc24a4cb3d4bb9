package nodepool

import (
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The pauses of a pool. Hetzner has closed an account whose failed runs were repeated without one.
const (
	// warmUp is how long after its start a manager replaces nothing.
	warmUp = 5 * time.Minute
	// failurePause is how long a new server that has failed stays before another takes its place.
	failurePause = 15 * time.Minute
	// maxShortLived limits the servers that a pool orders and loses within an hour.
	maxShortLived = 3
)

// facts is all that a pool decides on.
type facts struct {
	cluster  fleet.Cluster
	group    fleet.WorkerGroup
	orders   []fleet.Order // the closed ones, too
	members  []memberFacts
	detached []DetachedMember

	now, startedAt time.Time
	maxGap         time.Duration // between two checks that count as one watch
	pace           float64

	// The rest is known only if a member is not ready, or a roll may advance.
	seesCluster bool     // Kubernetes answers, and all control planes are Ready and answer
	isBusy      bool     // an operation works on the cluster as a whole
	othersDown  []string // nodes outside the pool that are not Ready, and not switched off
	replacement fleet.Operation
}

// memberFacts is a member with what was just observed of it.
type memberFacts struct {
	Member
	isDown    bool // Kubernetes responds, and does not list it as Ready
	isSilent  bool // Kubernetes does not list it as Ready, and its Talos does not answer us
	isDeleted bool // the provider has no server with its ID
	isOn      bool // the provider says so
	isListed  bool // Kubernetes has its node, whatever the records say
	heldBy    userAction

	presentsCertificate bool // it runs at the provider, and its Talos port presents a TLS certificate of any CA
	isRegistryBlocked   bool // its install has failed because registry.k8s.io blocks its address
}

// userAction is what a user has done to a member, or is doing. The pool leaves such a member alone.
type userAction int

const (
	untouched userAction = iota
	cordoned
	poweredOff
	activeOperation
	unfinishedOperation
	otherSystem
)

func (a userAction) String() string {
	return [...]string{
		"is untouched", "is cordoned", "is powered off", "has an active operation", "has an unfinished operation",
		"runs a rescue system, or another system with SSH",
	}[a]
}

// decision is what a pool does next.
type decision struct {
	order   int    // the number of servers to order
	surge   int    // how many of them may exceed the count
	retire  string // ID of a member whose successor in a roll is Ready
	discard string // ID of a member that is lost already, or has never held data
	replace string // ID of a dead member's server
	silence fleet.GroupSilence
	hold    fleet.GroupHold
}

func (f facts) paced(d time.Duration) time.Duration { return time.Duration(float64(d) / f.pace) }

func (f facts) inState(state string) []memberFacts {
	return slices.DeleteFunc(slices.Clone(f.members), func(m memberFacts) bool { return m.State != state })
}

// decide returns what a pool does next. Servers that a user has agreed to remove are not its business.
func decide(f facts) decision {
	for _, m := range f.members {
		switch {
		case !m.isDeleted || f.group.IsRemoving(m.ID) || m.heldBy != untouched:
		case m.isSilent && f.seesCluster:
			return decision{discard: m.ID}
		default: // the token of another project makes all servers look deleted
			return decision{hold: fleet.GroupHold{Reason: "Hetzner no longer lists " + m.Name + ", but its node may still be running"}}
		}
	}
	if failed := f.inState(client.MemberFailed); len(failed) > 0 {
		return decideOnFailures(f, failed)
	}

	d := decideOnSilence(f)
	missing := f.group.Missing(f.orders)
	if missing <= 0 && d.replace == "" {
		return decideOnRoll(f, d)
	}
	if hold := orderHold(f); hold.Reason != "" {
		return decision{silence: d.silence, hold: hold}
	}
	return limitToAgreedCount(f, d, missing)
}

// limitToAgreedCount orders what is missing, but keeps the pool's billed servers within its count, plus one successor
// while a member is replaced.
func limitToAgreedCount(f facts, d decision, missing int) decision {
	extra, successors := len(f.detached), successorAllowance(f.detached)
	for _, o := range f.orders {
		if m, _ := f.member(o.ID); o.State.IsOpen() && f.group.IsRemoving(o.ID) && !m.isDeleted {
			extra, successors = extra+1, 1
		}
	}
	if missing <= 0 && extra == 0 {
		return d
	}

	d.order, d.replace = max(0, missing-extra+successors), ""
	if d.order == 0 && len(f.detached) > 0 {
		d.hold = detachedHold(f)
	}
	return d
}

func detachedHold(f facts) fleet.GroupHold {
	name := f.detached[0].Name
	return fleet.GroupHold{
		Reason: name + " left the pool but is still billed, so another server needs confirmation", NeedsPerson: true,
		Hint: fleet.Advicef("%s. Or delete it: %s", f.confirmHint("to pay for both"), fleet.Command("server destroy", name)),
	}
}

// decideOnFailures gives a new server that has not joined one successor.
func decideOnFailures(f facts, failed []memberFacts) decision {
	m, g := failed[0], f.group
	followsFailure := !g.FailedAt.IsZero() && !slices.ContainsFunc(f.orders, func(o fleet.Order) bool {
		return o.State == fleet.OrderJoined && o.CreatedAt.After(g.FailedAt)
	})
	hold := fleet.GroupHold{
		Reason: m.Name + " has not joined", NeedsPerson: true,
		Hint: fleet.Advicef("see why: %s", fleet.Command("server orders", "")),
	}
	switch due := m.Order.StoppedAt.Add(f.paced(failurePause)); {
	case m.isRegistryBlocked: // if it were deleted first, its successor could get the same address
		hold.Reason = "registry.k8s.io blocks the IP address of " + m.Name
		hold.Hint = fleet.Advicef("create another server: %s. When it has joined, swap the two: %s",
			fleet.Command("server create", "", "--cluster", f.cluster.Name, "--type", m.Order.Type, "--location", m.Order.Location),
			g.Command("scale", f.cluster.Name, "--add", fleet.NamePlaceholder, "--remove", m.Name))
	case g.Roll.Active():
		hold = failedRollHold(f, m)
	case len(failed) > 1 || followsFailure:
		hold.Reason = "two new servers in a row have failed"
	case m.isListed: // it has joined late, or after the backup from which the records come, and may hold data
		hold.Reason = "the install of " + m.Name + " has stopped, but its node is in the cluster"
	case g.ReplaceAfter == 0 || m.Order.Cancelled || m.Order.ServerID == "" || m.heldBy != untouched:
	case f.now.Before(due):
		hold.RetryAt, hold.NeedsPerson = due, false
	case !f.seesCluster && !f.cluster.BootstrappedAt.IsZero():
		hold.Reason, hold.NeedsPerson = m.Name+" is not replaced: a control plane is unhealthy or unreachable", false
	default:
		return decision{discard: m.ID}
	}
	return decision{hold: hold}
}

// orderHold returns why the pool orders nothing now, as far as its records tell.
func orderHold(f facts) fleet.GroupHold {
	g := f.group
	var shortLived []fleet.Order
	for _, o := range f.orders {
		switch {
		case (o.State == fleet.OrderLeaving || o.State == fleet.OrderDeleting) && !g.IsRemoving(o.ID): // that may yet be cancelled
			return fleet.GroupHold{Reason: "a new server is ordered once " + o.Name + " is deleted"}
		case !o.ClosedAt.After(g.SetAt) || g.IsRemoving(o.ID):
		case o.State == fleet.OrderDropped:
			return fleet.GroupHold{Reason: "the order for " + o.Name + " was cancelled", NeedsPerson: true, Hint: f.confirmHint("to order again")}
		case o.CreatedAt.After(g.SetAt) && f.now.Sub(o.CreatedAt) < f.paced(time.Hour):
			shortLived = append(shortLived, o)
		}
	}
	if len(shortLived) >= maxShortLived {
		return fleet.GroupHold{Reason: "new servers keep failing", RetryAt: shortLived[0].CreatedAt.Add(f.paced(time.Hour))}
	}
	if f.now.Before(g.Hold.RetryAt) {
		return g.Hold
	}
	return fleet.GroupHold{}
}

func (f facts) confirmHint(purpose string) fleet.Advice {
	return fleet.Advicef("%s: %s", purpose, f.group.Command("scale", f.cluster.Name, "--count", fmt.Sprint(f.group.Count)))
}

// decideOnSilence watches a silent member, and replaces it once it has been watched for long enough.
func decideOnSilence(f facts) (d decision) {
	i := slices.IndexFunc(f.members, func(m memberFacts) bool {
		isOverdue := m.presentsCertificate && f.now.Sub(m.Server.StateSince) >= f.paced(f.group.ReplaceAfter)
		return m.State == client.MemberNotReady && (m.isSilent || isOverdue) && !f.group.Roll.Includes(m.ID)
	})
	if i < 0 || f.group.ReplaceAfter == 0 || f.replacement.ID != "" && !f.replacement.State.IsFinal() {
		return d
	}
	m := f.members[i]
	if d.hold = replaceHold(f, m); d.hold.Reason != "" {
		return d
	}
	if op := f.replacement; op.ID != "" && op.State != fleet.Succeeded && op.CreatedAt.After(m.Server.StateSince) {
		d.hold = fleet.GroupHold{Reason: "auto-repair of a dead worker has stopped", NeedsPerson: true, Hint: fleet.Advicef("to continue: %s", fleet.Command("operation retry", op.ID))}
		return d
	}

	d.silence = f.group.Silence
	if d.silence.ServerID != m.Server.ID || fleet.Elapsed(f.now, d.silence.CheckedAt) > f.maxGap {
		d.silence = fleet.GroupSilence{ServerID: m.Server.ID, Since: f.now}
	}
	d.silence.CheckedAt = f.now
	if f.now.Sub(d.silence.Since) >= f.paced(f.group.ReplaceAfter) && f.now.Sub(f.startedAt) >= f.paced(warmUp) {
		d.replace = m.Server.ID
	}
	return d
}

// replaceHold returns why a silent member must not be replaced, however long it stays silent.
func replaceHold(f facts, m memberFacts) fleet.GroupHold {
	down := slices.Clone(f.othersDown)
	isGrowing := false
	for _, other := range f.members {
		if other.ID != m.ID && other.State == client.MemberNotReady {
			down = append(down, other.Name)
		}
		isGrowing = isGrowing || other.State != client.MemberReady && other.State != client.MemberNotReady
	}

	var why string
	switch {
	case !f.seesCluster:
		why = "a control plane is unhealthy or unreachable"
	case f.isBusy:
		why = "an operation is running on the cluster"
	case m.presentsCertificate && m.heldBy != activeOperation:
		return fleet.GroupHold{Reason: describeAlive(m.Name), NeedsPerson: true, Hint: aliveHint(f.cluster, m)}
	case m.heldBy != untouched:
		why = "it " + m.heldBy.String()
	case len(down) > 0:
		return fleet.GroupHold{
			Reason:      fmt.Sprintf("%s are down, so none is replaced: the cause may be elsewhere", fleet.JoinTruncated(append([]string{m.Name}, down...), 3)),
			NeedsPerson: true, Hint: fleet.Advicef("check the cluster: %s", fleet.Command("cluster health", f.cluster.Name)),
		}
	case isGrowing:
		why = "other members are joining or leaving"
	case !m.isOn:
		why = "Hetzner does not report it as running"
	default:
		return fleet.GroupHold{}
	}
	return fleet.GroupHold{Reason: m.Name + " is not replaced: " + why}
}

func describeAlive(name string) string {
	return name + " is not replaced: its Talos port presents a TLS certificate, so it may be in use"
}

func aliveHint(c fleet.Cluster, m memberFacts) fleet.Advice {
	if !m.isSilent {
		return fleet.Advicef("find out why it is not Ready: %s", fleet.Command("cluster health", c.Name))
	}
	return fleet.Advicef("check what runs on it: %s. To detach it without touching it: %s",
		fleet.Command("cluster health", c.Name), fleet.Command("server leave", m.Server.Ref(), "--lost"))
}
