package etcd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// Look is what the control planes of a cluster say of its etcd at one moment.
type Look struct {
	Members []Member // by hostname
	Why     string   // what is wrong with its quorum, "" if nothing is
	// Alarmed says that Why is only an alarm: etcd has a leader, and its members can be changed.
	Alarmed bool
	// Electing says that its members do not agree yet on who leads.
	Electing bool
	// Unheard says that no control plane's Talos answered.
	Unheard bool
}

// Member is a member of etcd, as control planes list it, with what it says itself.
type Member struct {
	ID       uint64
	Hostname string // "" of a learner that has just joined
	Learner  bool
	Leader   bool
	Running  bool   // its own node says so
	Replaced bool   // its node says that it is another member now
	Problem  string // why its node did not say anything, "" if it did or was not asked
	Behind   uint64 // changes that it has still to make
	Size     int64  // bytes of its database's file; 0 if it did not answer
	InUse    int64  // of them, that hold data
	Version  string // of its etcd
	Alarms   []string
	Server   string // id of the server whose node it is, "" if none of ours is
	State    string // of its etcd service; "" if it did not answer
	Address  string
	SeenBy   []string // hostnames of the control planes that list it
	Missed   []string // of those that list members, but not this one

	confirmed bool // a control plane lists it that was not given up as lost
}

// Name is what a person calls it by.
func (m Member) Name() string { return cmp.Or(m.Hostname, strconv.FormatUint(m.ID, 16)) }

// Of says whether it is the member of a server. One that has just joined has no name yet: it is known by its address.
func (m Member) Of(s fleet.Server) bool {
	if m.Hostname != "" || m.Server != "" {
		return m.Hostname == s.Hostname() || m.Server == s.ID
	}
	return s.HasAddress(m.Address)
}

// Apart says that a control plane runs an etcd of its own, with nobody else in it, while the others count on it. That happens to one that stops in
// the moment in which it joins: Talos finds a folder of etcd that is not empty, and takes it for a member; etcd finds no data, and begins anew.
func (l Look) Apart(s fleet.Server) bool {
	i := slices.IndexFunc(l.Members, func(m Member) bool { return m.Server == s.ID && m.Running })
	if i < 0 || len(l.Members[i].Missed) == 0 || l.Members[i].Behind == 0 { // the others have it, or know no more than it does
		return false
	}
	counted := len(l.Members[i].Missed) > 1
	for j, m := range l.Members {
		if j != i && slices.Contains(m.SeenBy, s.Hostname()) {
			return false
		}
		counted = counted || j != i && m.Of(s)
	}
	return counted
}

// hear notes what a control plane says: of itself, if it is this member.
func (m *Member) hear(w Answer, newest uint64) {
	for _, a := range w.status.Alarms {
		if a.Member == m.ID && !slices.Contains(m.Alarms, a.Kind) {
			m.Alarms = append(m.Alarms, a.Kind)
		}
	}

	own, named := w.err == nil && w.status.ID == m.ID, w.by == m.Hostname && w.by != ""
	if own || named {
		m.Server = cmp.Or(m.Server, w.server)
	}
	switch {
	case own:
		m.Running, m.State, m.Replaced, m.Problem = true, "Running", false, ""
		m.Behind = newest - min(newest, w.status.Applied)
		m.Size, m.InUse, m.Version = w.status.Size, w.status.InUse, w.status.Version
	case m.Running || !named:
	case w.err == nil:
		m.Replaced = true
	case !errors.Is(w.err, errNotAsked):
		m.Problem = talos.ErrorText(talos.Reason(w.err))
	}
}

// Records are the members as they are written down.
func (l Look) Records() []fleet.EtcdMember {
	var all []fleet.EtcdMember
	for _, m := range l.Members {
		all = append(all, fleet.EtcdMember{ID: m.ID, Name: m.Hostname, Running: m.Running, Leader: m.Leader, Learner: m.Learner, Address: m.Address})
	}
	return all
}

// Look asks the control planes of a running cluster how its etcd does.
func (c *Client) Look(ctx context.Context, cluster fleet.Cluster, planes []fleet.Server) Look {
	said := make([]Answer, len(planes))
	var all sync.WaitGroup
	for i, s := range planes {
		all.Go(func() { said[i] = c.askServer(ctx, &cluster, s) })
	}
	all.Wait()
	look := c.Merge(ctx, cluster, said)
	look.Unheard = !slices.ContainsFunc(said, func(w Answer) bool { return w.heard })
	return look
}

// Answer is what one control plane says of etcd.
type Answer struct {
	by      string // its hostname
	server  string // its id; "" if it is none of ours
	members []talos.Member
	status  talos.EtcdStatus
	err     error
	heard   bool // its Talos answers, whatever its etcd does
	lost    bool // the cluster has given it up
}

var errNotAsked = errors.New("not asked")

// NotAsked returns the answer that stands for a server whose etcd was not queried.
func NotAsked(s fleet.Server) Answer {
	return Answer{by: s.Hostname(), server: s.ID, err: errNotAsked}
}

// Err returns why the control plane did not answer, or nil if it did.
func (w Answer) Err() error { return w.err }

// Learner reports whether the control plane's own member has no vote yet.
func (w Answer) Learner() bool { return w.status.Learner }

func (c *Client) askServer(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (w Answer) {
	node, err := c.Node(ctx, cluster, s)
	if err != nil {
		return Answer{by: s.Hostname(), server: s.ID, err: err}
	}
	defer node.Close()
	_ = talos.Look(ctx, func(ctx context.Context) error {
		if _, err := node.Version(ctx); err != nil { // else nobody could tell a silent node from one whose etcd does not run
			w = Answer{by: s.Hostname(), server: s.ID, err: err}
			return err
		}
		w = Ask(ctx, node, s)
		w.heard = true
		return w.err
	})
	return w
}

// Ask asks a control plane for its own member, and for the others if they have a leader: the list hangs without one.
func Ask(ctx context.Context, node *talos.Node, s fleet.Server) Answer {
	w := Answer{by: s.Hostname(), server: s.ID, lost: s.IsLost() && s.Lost.ClusterID == s.Assignment.ClusterID}
	if w.status, w.err = node.EtcdStatus(ctx); w.err != nil || w.status.Learner || w.status.Leader == 0 {
		return w
	}
	if w.members, w.err = node.Members(ctx); w.status.ID != 0 && !errors.Is(w.err, context.Canceled) {
		w.err = nil // its member runs, whatever it said of the others
	}
	return w
}

// Merge puts together what control planes say. Without a quorum etcd lists no members: they are those of before then, as far as they
// run. One of no server here is asked itself.
func (c *Client) Merge(ctx context.Context, cluster fleet.Cluster, said []Answer) Look {
	said = withoutOldEtcd(cluster, said)
	members := listed(said)
	if members == nil {
		for _, m := range cluster.Health.Members {
			members = append(members, Member{ID: m.ID, Hostname: m.Name, Learner: m.Learner, Address: m.Address})
		}
	}
	leader, why, alarmed := quorumOf(said)
	var newest uint64
	var terms []uint64
	for _, w := range said {
		if w.err == nil {
			newest, terms = max(newest, w.status.Index), append(terms, w.status.Term)
		}
	}

	var all sync.WaitGroup
	for i := range members {
		m := &members[i]
		m.Leader = leader != 0 && m.ID == leader
		for _, w := range said {
			m.hear(w, newest)
		}
		if !m.Running && m.Address != "" && !slices.ContainsFunc(said, func(w Answer) bool { return w.by == m.Hostname }) {
			all.Go(func() { m.hear(c.askServer(ctx, &cluster, fleet.Server{Name: m.Hostname, IPv4: m.Address}), newest) })
		}
	}
	all.Wait()

	return Look{Members: members, Why: why, Alarmed: alarmed, Electing: len(terms) > 0 && slices.Min(terms) != slices.Max(terms)}
}

// listed are the members that control planes list: where they differ, etcd is in trouble. nil: nobody lists any.
func listed(said []Answer) []Member {
	var all []Member
	var asked []string
	for _, w := range said {
		if w.err != nil || len(w.members) == 0 {
			continue
		}
		asked = append(asked, w.by)
		for _, m := range w.members {
			i := slices.IndexFunc(all, func(e Member) bool { return e.ID == m.ID })
			if i < 0 {
				i, all = len(all), append(all, Member{ID: m.ID, Hostname: m.Hostname, Learner: m.Learner, Address: m.Address})
			}
			all[i].SeenBy = append(all[i].SeenBy, w.by)
			all[i].confirmed = all[i].confirmed || !w.lost
		}
	}

	for i := range all {
		for _, by := range asked {
			if !slices.Contains(all[i].SeenBy, by) {
				all[i].Missed = append(all[i].Missed, by)
			}
		}
	}
	slices.SortFunc(all, func(a, b Member) int { return fleet.CompareNames(a.Hostname, b.Hostname) })
	return all
}

// quorumOf finds etcd's leader, and what is wrong with its quorum. A full etcd has a leader, and an alarm: it takes no writes.
func quorumOf(said []Answer) (leader uint64, why string, alarmed bool) {
	why, alarm := "no control plane says how etcd does", ""
	for _, w := range said {
		if w.err != nil {
			continue
		}
		leader = cmp.Or(w.status.Leader, leader)
		if len(w.status.Problems) > 0 {
			why = "etcd: " + strings.TrimPrefix(w.status.Problems[0], "etcdserver: ")
		}
		if len(w.status.Alarms) > 0 {
			alarm = "etcd has the alarm " + w.status.Alarms[0].Kind
		}
	}
	if leader == 0 {
		return 0, why, false
	}
	return leader, alarm, alarm != ""
}

// Confirms reports whether a server runs a member of etcd that is listed by a control plane which was not given up. A lost server for
// which that holds has joined the cluster anew.
func (l Look) Confirms(s fleet.Server) bool {
	return slices.ContainsFunc(l.Members, func(m Member) bool { return m.Server == s.ID && m.Running && m.confirmed })
}

// withoutOldEtcd drops the answers of lost control planes whose member is not in the cluster's etcd: they describe the etcd from
// before a recovery. Without a quorum nobody lists members, so the recorded ones count.
func withoutOldEtcd(cluster fleet.Cluster, said []Answer) []Answer {
	current := map[uint64]bool{}
	for _, w := range said {
		if w.lost {
			continue
		}
		for _, m := range w.members {
			current[m.ID] = true
		}
	}
	if len(current) == 0 {
		for _, m := range cluster.Health.Members {
			current[m.ID] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(said), func(w Answer) bool { return w.lost && w.err == nil && !current[w.status.ID] })
}
