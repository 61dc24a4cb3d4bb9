package etcd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// View is the state of a cluster's etcd as its control planes report it at one moment.
type View struct {
	Members []Member // sorted by hostname
	Problem string   // what is wrong with the quorum, or ""
	// Alarmed is set if Problem is only an alarm: etcd has a leader, and its members can be changed.
	Alarmed bool
	// Electing is set if the members do not yet agree on a leader.
	Electing bool
	// Unreachable is set if no control plane's Talos answered.
	Unreachable bool
}

// Member is an etcd member as the control planes list it, combined with its own status.
type Member struct {
	ID        uint64
	Hostname  string // "" for a learner that has just joined
	Learner   bool
	Leader    bool
	Running   bool   // according to its own node
	Replaced  bool   // its node now runs a member with another ID
	Problem   string // why its node did not answer; "" if it did or was not queried
	Behind    uint64 // raft entries that it has yet to apply
	Size      int64  // bytes in its database file; 0 if it did not answer
	InUse     int64  // bytes of Size that hold data
	Version   string // etcd version
	Alarms    []string
	ServerID  string // "" if it runs on none of our servers
	State     string // of its etcd service; "" if it did not answer
	Address   string
	SeenBy    []string // hostnames of the control planes that list it
	NotSeenBy []string // hostnames of the control planes whose member list lacks it

	confirmed bool // listed by a control plane that was not given up as lost
}

// Name returns the hostname or, without one, the member ID in hex.
func (m Member) Name() string { return cmp.Or(m.Hostname, strconv.FormatUint(m.ID, 16)) }

// standIn returns a server for a member that has no record.
func (m Member) standIn() fleet.Server { return fleet.Server{Name: m.Hostname, IPv4: m.Address} }

// RunsOn reports whether the member belongs to the server. A member that has just joined has no name yet and is matched by address.
func (m Member) RunsOn(s fleet.Server) bool {
	if m.Hostname != "" || m.ServerID != "" {
		return m.Hostname == s.Hostname() || m.ServerID == s.ID
	}
	return s.HasAddress(m.Address)
}

// RunsSeparateEtcd reports whether a control plane runs a single-member etcd of its own while the others count on it. That
// happens if it stops while joining: Talos finds a non-empty etcd directory and assumes membership, and etcd finds no data and
// starts a new cluster.
func (view View) RunsSeparateEtcd(s fleet.Server) bool {
	i := slices.IndexFunc(view.Members, func(m Member) bool { return m.ServerID == s.ID && m.Running })
	if i < 0 || len(view.Members[i].NotSeenBy) == 0 || view.Members[i].Behind == 0 { // the others list it, or are no further than it is
		return false
	}
	expectedByOthers := len(view.Members[i].NotSeenBy) > 1
	for j, m := range view.Members {
		if j != i && slices.Contains(m.SeenBy, s.Hostname()) {
			return false
		}
		expectedByOthers = expectedByOthers || j != i && m.RunsOn(s)
	}
	return expectedByOthers
}

// updateFrom merges a control plane's answer into m: the alarms, and the member's status if the answer is its own.
func (m *Member) updateFrom(answer Answer, newestIndex uint64) {
	for _, a := range answer.status.Alarms {
		if a.Member == m.ID && !slices.Contains(m.Alarms, a.Kind) {
			m.Alarms = append(m.Alarms, a.Kind)
		}
	}

	own, sameHostname := answer.err == nil && answer.status.ID == m.ID, answer.hostname == m.Hostname && answer.hostname != ""
	if own || sameHostname {
		m.ServerID = cmp.Or(m.ServerID, answer.serverID)
	}
	switch {
	case own:
		m.Running, m.State, m.Replaced, m.Problem = true, "Running", false, ""
		m.Behind = newestIndex - min(newestIndex, answer.status.Applied)
		m.Size, m.InUse, m.Version = answer.status.Size, answer.status.InUse, answer.status.Version
	case m.Running || !sameHostname:
	case answer.err == nil:
		m.Replaced = true
	case !errors.Is(answer.err, errNotQueried):
		m.Problem = talos.ErrorText(talos.UnwrapCallError(answer.err))
	}
}

// Records returns the members in their stored form.
func (view View) Records() []fleet.EtcdMember {
	var all []fleet.EtcdMember
	for _, m := range view.Members {
		all = append(all, fleet.EtcdMember{ID: m.ID, Name: m.Hostname, Running: m.Running, Leader: m.Leader, Learner: m.Learner, Address: m.Address})
	}
	return all
}

// Inspect queries the given control planes in parallel for the state of the cluster's etcd.
func (c *Client) Inspect(ctx context.Context, cluster fleet.Cluster, planes []fleet.Server) View {
	answers := make([]Answer, len(planes))
	var wg panics.WaitGroup
	for i, s := range planes {
		wg.Go(func() { answers[i] = c.queryServer(ctx, &cluster, s) })
	}
	wg.Wait()
	view := c.Merge(ctx, cluster, answers)
	view.Unreachable = !slices.ContainsFunc(answers, func(answer Answer) bool { return answer.reachable })
	return view
}

// Answer is one control plane's report on etcd.
type Answer struct {
	hostname  string
	serverID  string // "" if it is none of our servers
	members   []talos.EtcdMember
	status    talos.EtcdStatus
	err       error
	reachable bool // its Talos answers, even if etcd does not
	lost      bool // the cluster has given it up as lost
}

var errNotQueried = errors.New("not queried")

// NotQueriedAnswer returns a placeholder answer for a server whose etcd was not queried.
func NotQueriedAnswer(s fleet.Server) Answer {
	return Answer{hostname: s.Hostname(), serverID: s.ID, err: errNotQueried}
}

// Err returns why the control plane did not answer, or nil if it did.
func (answer Answer) Err() error { return answer.err }

// IsLearner reports whether the control plane's own member has no vote yet.
func (answer Answer) IsLearner() bool { return answer.status.Learner }

func (c *Client) queryServer(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (answer Answer) {
	node, err := c.Connect(ctx, cluster, s)
	if err != nil {
		return Answer{hostname: s.Hostname(), serverID: s.ID, err: err}
	}
	defer node.Close()
	_ = c.Timeouts.Query(ctx, func(ctx context.Context) error {
		if _, err := node.Version(ctx); err != nil { // distinguishes an unreachable node from a stopped etcd
			answer = Answer{hostname: s.Hostname(), serverID: s.ID, err: err}
			return err
		}
		answer = Query(ctx, node, s)
		answer.reachable = true
		return answer.err
	})
	return answer
}

// queryMember prefers the address of the member's server, in whatever state: etcd's own address may be private.
func (c *Client) queryMember(ctx context.Context, cluster *fleet.Cluster, m Member) Answer {
	planes, err := c.Store.ControlPlanes(ctx, *cluster)
	if err != nil {
		return Answer{hostname: m.Hostname, err: err}
	}
	for _, s := range planes {
		if m.RunsOn(s) && s.HasAddress(m.Address) { // a successor may have only the name, or only the address
			return c.queryServer(ctx, cluster, s)
		}
	}
	return c.queryServer(ctx, cluster, m.standIn())
}

// Query fetches a control plane's own member status and, if there is a leader, the member list. The list call hangs without a leader.
func Query(ctx context.Context, node *talos.Node, s fleet.Server) Answer {
	answer := Answer{hostname: s.Hostname(), serverID: s.ID, lost: s.IsLost() && s.Lost.ClusterID == s.Assignment.ClusterID}
	if answer.status, answer.err = node.EtcdStatus(ctx); answer.err != nil || answer.status.Learner || answer.status.Leader == 0 {
		return answer
	}
	if answer.members, answer.err = node.EtcdMembers(ctx); answer.status.ID != 0 && !errors.Is(answer.err, context.Canceled) {
		answer.err = nil // its member runs, even if the list call failed
	}
	return answer
}

// Merge combines the control planes' answers. Without a quorum etcd lists no members, so the recorded ones are used. A member
// that is missing from the answers is queried too.
func (c *Client) Merge(ctx context.Context, cluster fleet.Cluster, answers []Answer) View {
	answers = dropPreRecoveryAnswers(cluster, answers)
	members := mergeMemberLists(answers)
	if members == nil {
		for _, m := range cluster.Health.Members {
			members = append(members, Member{ID: m.ID, Hostname: m.Name, Learner: m.Learner, Address: m.Address})
		}
	}
	leader, problem, alarmed := findLeader(answers)
	var newestIndex uint64
	var terms []uint64
	for _, answer := range answers {
		if answer.err == nil {
			newestIndex, terms = max(newestIndex, answer.status.Index), append(terms, answer.status.Term)
		}
	}

	var wg panics.WaitGroup
	for i := range members {
		m := &members[i]
		m.Leader = leader != 0 && m.ID == leader
		for _, answer := range answers {
			m.updateFrom(answer, newestIndex)
		}
		if !m.Running && m.Address != "" && !slices.ContainsFunc(answers, func(answer Answer) bool { return answer.hostname == m.Hostname }) {
			wg.Go(func() { m.updateFrom(c.queryMember(ctx, &cluster, *m), newestIndex) })
		}
	}
	wg.Wait()

	return View{Members: members, Problem: problem, Alarmed: alarmed, Electing: len(terms) > 0 && slices.Min(terms) != slices.Max(terms)}
}

// mergeMemberLists returns the union of the control planes' member lists, or nil if none has one. Lists that differ indicate a fault.
func mergeMemberLists(answers []Answer) []Member {
	var all []Member
	var reporters []string
	for _, answer := range answers {
		if answer.err != nil || len(answer.members) == 0 {
			continue
		}
		reporters = append(reporters, answer.hostname)
		for _, m := range answer.members {
			i := slices.IndexFunc(all, func(e Member) bool { return e.ID == m.ID })
			if i < 0 {
				i, all = len(all), append(all, Member{ID: m.ID, Hostname: m.Hostname, Learner: m.Learner, Address: m.Address})
			}
			all[i].SeenBy = append(all[i].SeenBy, answer.hostname)
			all[i].confirmed = all[i].confirmed || !answer.lost
		}
	}

	for i := range all {
		for _, reporter := range reporters {
			if !slices.Contains(all[i].SeenBy, reporter) {
				all[i].NotSeenBy = append(all[i].NotSeenBy, reporter)
			}
		}
	}
	slices.SortFunc(all, func(a, b Member) int { return fleet.CompareNames(a.Hostname, b.Hostname) })
	return all
}

// findLeader returns etcd's leader and what is wrong with its quorum. A full etcd has a leader but raises an alarm and rejects writes.
func findLeader(answers []Answer) (leader uint64, problem string, alarmed bool) {
	problem, alarm := "no control plane reports the state of etcd", ""
	for _, answer := range answers {
		if answer.err != nil {
			continue
		}
		leader = cmp.Or(answer.status.Leader, leader)
		if len(answer.status.Problems) > 0 {
			problem = "etcd: " + strings.TrimPrefix(answer.status.Problems[0], "etcdserver: ")
		}
		if len(answer.status.Alarms) > 0 {
			alarm = "etcd has the alarm " + answer.status.Alarms[0].Kind
		}
	}
	if leader == 0 {
		return 0, problem, false
	}
	return leader, alarm, alarm != ""
}

// IsConfirmedMember reports whether the server runs a member that is listed by a control plane not given up as lost. A lost
// server for which this holds has rejoined the cluster.
func (view View) IsConfirmedMember(s fleet.Server) bool {
	return slices.ContainsFunc(view.Members, func(m Member) bool { return m.ServerID == s.ID && m.Running && m.confirmed })
}

// dropPreRecoveryAnswers drops the answers of lost control planes whose member is not in the cluster's etcd, because they describe the
// etcd from before a recovery. Without a quorum no members are listed, so the recorded ones count.
func dropPreRecoveryAnswers(cluster fleet.Cluster, answers []Answer) []Answer {
	current := map[uint64]bool{}
	for _, answer := range answers {
		if answer.lost {
			continue
		}
		for _, m := range answer.members {
			current[m.ID] = true
		}
	}
	if len(current) == 0 {
		for _, m := range cluster.Health.Members {
			current[m.ID] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(answers), func(answer Answer) bool { return answer.lost && answer.err == nil && !current[answer.status.ID] })
}
