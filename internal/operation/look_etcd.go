package operation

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

// EtcdLook is what the control planes of a cluster say of its etcd at one moment.
type EtcdLook struct {
	Members []EtcdMember // by hostname
	Why     string       // what is wrong with its quorum, "" if nothing is
	// Alarmed says that Why is only an alarm: etcd has a leader, and its members can be changed.
	Alarmed bool
	// Electing says that its members do not agree yet on who leads.
	Electing bool
	// Unheard says that no control plane's Talos answered.
	Unheard bool
}

// EtcdMember is a member of etcd, as control planes list it, with what it says itself.
type EtcdMember struct {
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
func (m EtcdMember) Name() string { return cmp.Or(m.Hostname, strconv.FormatUint(m.ID, 16)) }

// Of says whether it is the member of a server. One that has just joined has no name yet: it is known by its address.
func (m EtcdMember) Of(s fleet.Server) bool {
	if m.Hostname != "" || m.Server != "" {
		return m.Hostname == s.Hostname() || m.Server == s.ID
	}
	return s.HasAddress(m.Address)
}

// Apart says that a control plane runs an etcd of its own, with nobody else in it, while the others count on it. That happens to one that stops in
// the moment in which it joins: Talos finds a folder of etcd that is not empty, and takes it for a member; etcd finds no data, and begins anew.
func (l EtcdLook) Apart(s fleet.Server) bool {
	i := slices.IndexFunc(l.Members, func(m EtcdMember) bool { return m.Server == s.ID && m.Running })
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
func (m *EtcdMember) hear(w etcdWord, newest uint64) {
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
		m.Problem = Plainly(talos.Reason(w.err))
	}
}

// Records are the members as they are written down.
func (l EtcdLook) Records() []fleet.EtcdMember {
	var all []fleet.EtcdMember
	for _, m := range l.Members {
		all = append(all, fleet.EtcdMember{ID: m.ID, Name: m.Hostname, Running: m.Running, Leader: m.Leader, Learner: m.Learner, Address: m.Address})
	}
	return all
}

// LookAtEtcd asks the control planes of a running cluster how its etcd does.
func (o *Operations) LookAtEtcd(ctx context.Context, cluster fleet.Cluster, planes []fleet.Server) EtcdLook {
	said := make([]etcdWord, len(planes))
	var all sync.WaitGroup
	for i, s := range planes {
		all.Go(func() { said[i] = o.etcdOf(ctx, &cluster, s) })
	}
	all.Wait()
	look := o.etcdFrom(ctx, cluster, said)
	look.Unheard = !slices.ContainsFunc(said, func(w etcdWord) bool { return w.heard })
	return look
}

// etcdWord is what one control plane says of etcd.
type etcdWord struct {
	by      string // its hostname
	server  string // its id; "" if it is none of ours
	members []talos.Member
	status  talos.EtcdStatus
	err     error
	heard   bool // its Talos answers, whatever its etcd does
	lost    bool // the cluster has given it up
}

func (o *Operations) etcdOf(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (w etcdWord) {
	node, err := o.Node(ctx, cluster, s)
	if err != nil {
		return etcdWord{by: s.Hostname(), server: s.ID, err: err}
	}
	defer node.Close()
	_ = talos.Look(ctx, func(ctx context.Context) error {
		if _, err := node.Version(ctx); err != nil { // else nobody could tell a silent node from one whose etcd does not run
			w = etcdWord{by: s.Hostname(), server: s.ID, err: err}
			return err
		}
		w = askEtcd(ctx, node, s)
		w.heard = true
		return w.err
	})
	return w
}

// askEtcd asks a control plane for its own member, and for the others if they have a leader: the list hangs without one.
func askEtcd(ctx context.Context, node *talos.Node, s fleet.Server) etcdWord {
	w := etcdWord{by: s.Hostname(), server: s.ID, lost: s.IsLost() && s.Lost.ClusterID == s.Assignment.ClusterID}
	if w.status, w.err = node.EtcdStatus(ctx); w.err != nil || w.status.Learner || w.status.Leader == 0 {
		return w
	}
	if w.members, w.err = node.Members(ctx); w.status.ID != 0 && !errors.Is(w.err, context.Canceled) {
		w.err = nil // its member runs, whatever it said of the others
	}
	return w
}

// etcdFrom puts together what control planes say. Without a quorum etcd lists no members: they are those of before then, as far as they
// run. One of no server here is asked itself.
func (o *Operations) etcdFrom(ctx context.Context, cluster fleet.Cluster, said []etcdWord) EtcdLook {
	said = withoutOldEtcd(cluster, said)
	members := listed(said)
	if members == nil {
		for _, m := range cluster.Health.Members {
			members = append(members, EtcdMember{ID: m.ID, Hostname: m.Name, Learner: m.Learner, Address: m.Address})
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
		if !m.Running && m.Address != "" && !slices.ContainsFunc(said, func(w etcdWord) bool { return w.by == m.Hostname }) {
			all.Go(func() { m.hear(o.etcdOf(ctx, &cluster, fleet.Server{Name: m.Hostname, IPv4: m.Address}), newest) })
		}
	}
	all.Wait()

	return EtcdLook{Members: members, Why: why, Alarmed: alarmed, Electing: len(terms) > 0 && slices.Min(terms) != slices.Max(terms)}
}

// listed are the members that control planes list: where they differ, etcd is in trouble. nil: nobody lists any.
func listed(said []etcdWord) []EtcdMember {
	var all []EtcdMember
	var asked []string
	for _, w := range said {
		if w.err != nil || len(w.members) == 0 {
			continue
		}
		asked = append(asked, w.by)
		for _, m := range w.members {
			i := slices.IndexFunc(all, func(e EtcdMember) bool { return e.ID == m.ID })
			if i < 0 {
				i, all = len(all), append(all, EtcdMember{ID: m.ID, Hostname: m.Hostname, Learner: m.Learner, Address: m.Address})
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
	slices.SortFunc(all, func(a, b EtcdMember) int { return fleet.CompareNames(a.Hostname, b.Hostname) })
	return all
}

// quorumOf finds etcd's leader, and what is wrong with its quorum. A full etcd has a leader, and an alarm: it takes no writes.
func quorumOf(said []etcdWord) (leader uint64, why string, alarmed bool) {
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
