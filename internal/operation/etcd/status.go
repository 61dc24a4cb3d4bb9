package etcd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// Status is how the etcd of a cluster does, for a person who wants to mend it.
type Status struct {
	Look
	Health  Health
	At      time.Time
	Servers []fleet.Server // control planes of our records
	Cluster fleet.Cluster
}

// Status asks every member of a cluster's etcd how it does.
func (c *Client) Status(ctx context.Context, clusterRef string) (Status, error) {
	cluster, err := c.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return Status{}, err
	}
	if cluster.BootstrappedAt.IsZero() {
		return Status{}, fleet.Errorf(fleet.Refused, "cluster %s has no etcd yet", cluster.Name).WithHint("start it: %s", fleet.Command("cluster bootstrap", cluster.Name))
	}
	planes, err := c.Candidates(ctx, cluster)
	if err != nil {
		return Status{}, err
	}

	look := c.Look(ctx, cluster, planes)
	health := HealthOf(look.Members, func(m Member) bool { return m.State == "Running" })
	return Status{Look: look, Health: health, At: c.Now(), Servers: planes, Cluster: cluster}, ctx.Err()
}

// Leader is the member that leads; false: nobody does.
func (st Status) Leader() (Member, bool) {
	i := slices.IndexFunc(st.Members, func(m Member) bool { return m.Leader })
	if i < 0 {
		return Member{}, false
	}
	return st.Members[i], true
}

// Removable says whether a member is dead as far as its own node tells: RemoveMember looks closer.
func (st Status) Removable(m Member) bool {
	return !m.Running && !st.Health.Split && (st.Why == "" || st.Alarmed)
}

// Problems says in sentences what is not well with etcd, each with what helps; the most urgent first.
func (st Status) Problems() (all []string) {
	switch h := st.Health; {
	case h.Voters == 0, st.Unheard && h.Running == 0:
		return []string{fmt.Sprintf("no control plane says how etcd does. Look at them: %s. If they are lost for good: %s", fleet.Command("cluster health", st.Cluster.Name), fleet.Command("cluster recover", st.Cluster.Name))}
	case slices.ContainsFunc(st.Servers, st.Apart):
		s := st.Servers[slices.IndexFunc(st.Servers, st.Apart)]
		all = append(all, fmt.Sprintf("%s runs an etcd of its own: it has stopped while it joined the others. Have it join again: %s", s.Name, fleet.Command("server renew-etcd", s.Name)))
	case h.Split:
		all = append(all, "control planes list different members: etcd may be split. Change nothing before you know why")
	case h.Running < h.Quorum:
		all = append(all, fmt.Sprintf("there is no quorum: %d of %d members run, %d are needed. Bring back one that is missing: %s. If none comes back: %s", h.Running, h.Voters, h.Quorum, fleet.Command("cluster health", st.Cluster.Name), fleet.Command("cluster recover", st.Cluster.Name)))
	}

	for _, m := range st.Members {
		server := slices.IndexFunc(st.Servers, func(s fleet.Server) bool { return s.ID == m.Server })
		switch {
		case m.Learner && server >= 0 && !StillJoins(st.Servers[server], st.At):
			all = append(all, fmt.Sprintf("%s has no vote. If it joined more than a minute ago, it is stuck and no other can join: %s", m.Name(), fleet.Command("server renew-etcd", st.Servers[server].Name)))
		case !m.Running && st.Removable(m):
			all = append(all, fmt.Sprintf("%s does not run%s. If its server is lost for good: %s", m.Name(), because(m), fleet.Command("etcd remove", st.Cluster.Name, m.Name())))
		case !m.Running && !m.Learner:
			all = append(all, m.Name()+" does not run"+because(m))
		}
		for _, kind := range m.Alarms {
			all = append(all, st.alarm(m, kind))
		}
	}
	return all
}

func because(m Member) string {
	switch {
	case m.Replaced:
		return ": its node is another member now"
	case m.Problem != "":
		return " (" + m.Problem + ")"
	}
	return ""
}

// alarm says what an alarm of a member means.
func (st Status) alarm(m Member, kind string) string {
	if kind != "NOSPACE" {
		return fmt.Sprintf("%s has the alarm %s: its data is damaged", m.Name(), kind)
	}
	return fmt.Sprintf("%s has the alarm NOSPACE: its database was full, and etcd takes no writes. Make room: %s. Then: %s",
		m.Name(), fleet.Command("etcd defragment", st.Cluster.Name), fleet.Command("etcd alarms", st.Cluster.Name, "--disarm"))
}

// Notes says what a person may want to know of members that are well.
func (st Status) Notes() (all []string) {
	for _, m := range st.Members {
		switch {
		case m.Learner && (m.Server == "" || slices.ContainsFunc(st.Servers, func(s fleet.Server) bool { return s.ID == m.Server && StillJoins(s, st.At) })):
			all = append(all, m.Name()+" is joining: it has no vote yet, which takes up to a minute")
		case m.Server == "":
			all = append(all, m.Name()+" is no server of this cluster by our records")
		}
		if m.Lags() {
			all = append(all, fmt.Sprintf("%s has %d changes to catch up with", m.Name(), m.Behind))
		}
	}
	return all
}

// Find finds one by its hostname, its server's name, or its ID as talosctl prints it.
func (st Status) Find(name string) (Member, error) {
	var found []Member
	for _, m := range st.Members {
		called := slices.ContainsFunc(st.Servers, func(s fleet.Server) bool { return s.ID == m.Server && s.Name == name })
		if called || m.Hostname == name || strconv.FormatUint(m.ID, 16) == strings.TrimLeft(strings.TrimPrefix(strings.ToLower(name), "0x"), "0") {
			found = append(found, m)
		}
	}

	list := fleet.Command("etcd members", st.Cluster.Name)
	switch {
	case name == "" || len(found) == 0:
		return Member{}, fleet.Errorf(fleet.NotFound, "etcd of cluster %s has no member %q", st.Cluster.Name, name).WithHint("%s lists them", list)
	case len(found) > 1:
		return Member{}, fleet.Errorf(fleet.Invalid, "etcd of cluster %s has %d members that are called %s", st.Cluster.Name, len(found), name).WithHint("name it by its ID: %s", list)
	}
	return found[0], nil
}

// Unhealthy says why etcd is not well, "" if it is. An alarm does not count: who mends it has to work on.
func (st Status) Unhealthy() string {
	look := st.Look
	if look.Alarmed {
		look.Why = ""
	}
	return look.Unsettled(func(Member) bool { return true })
}

// Refuse says that something is not done to etcd as it is.
func (st Status) Refuse(what, why string) error {
	return fleet.Errorf(fleet.Refused, "%s of cluster %s: %s", what, st.Cluster.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("look at etcd: %s", fleet.Command("etcd status", st.Cluster.Name))
}

// ForfeitLeadership has another member lead etcd, and says how etcd does then. name is who gives it up, if it
// leads; "": whoever does.
func (c *Client) ForfeitLeadership(ctx context.Context, actor, clusterRef, name string) (Status, error) {
	st, err := c.Status(ctx, clusterRef)
	if err != nil {
		return st, err
	}
	const what = "leadership in etcd"
	leader, leads := st.Leader()
	if name != "" {
		m, err := st.Find(name)
		if err != nil {
			return st, err
		}
		if leads && m.ID != leader.ID {
			return st, nil
		}
	}

	switch why := st.Unhealthy(); {
	case !leads:
		return st, st.Refuse(what, "nobody leads")
	case len(st.Members) == 1:
		return st, st.Refuse(what, leader.Name()+" is its only member")
	case why != "": // Talos gives it to the first other member, whether that one runs or not
		return st, st.Refuse(what, "it can be handed over only while all members are well, but "+why)
	}

	to := ""
	err = c.AtMember(ctx, &st.Cluster, leader, func(ctx context.Context, n *talos.Node) error {
		to, err = n.ForfeitLeadership(ctx)
		return err
	})
	if err != nil {
		return st, err
	}
	if err := c.Store.Audit(ctx, actor, "cluster.etcd-forfeit", "cluster", st.Cluster.ID, fmt.Sprintf("%s: %s gave up the leadership of etcd, %s leads", st.Cluster.Name, leader.Name(), to)); err != nil {
		return st, err
	}
	return c.Status(ctx, clusterRef)
}

// DisarmAlarms takes back the alarms of all members, and says how etcd does then.
func (c *Client) DisarmAlarms(ctx context.Context, actor, clusterRef string) (Status, error) {
	st, err := c.Status(ctx, clusterRef)
	if err != nil {
		return st, err
	}
	leader, leads := st.Leader()
	if !leads {
		return st, st.Refuse("alarms of etcd", "nobody leads, so nothing can be changed")
	}
	if !st.Alarmed {
		return st, nil
	}

	if err := c.AtMember(ctx, &st.Cluster, leader, func(ctx context.Context, n *talos.Node) error { return n.DisarmAlarms(ctx) }); err != nil {
		return st, err
	}
	if err := c.Store.Audit(ctx, actor, "cluster.etcd-disarm", "cluster", st.Cluster.ID, st.Cluster.Name+": alarms of etcd disarmed"); err != nil {
		return st, err
	}
	return c.Status(ctx, clusterRef)
}

// RemoveMember takes a dead member out of etcd, and says how etcd does then.
func (c *Client) RemoveMember(ctx context.Context, actor, clusterRef, name string) (Status, error) {
	st, err := c.Status(ctx, clusterRef)
	if err != nil {
		return st, err
	}
	m, err := st.Find(name)
	if err != nil {
		return st, err
	}
	if err := c.mayRemove(ctx, st, m); err != nil {
		return st, err
	}

	if err := c.TakeOutMember(ctx, &st.Cluster, st.Look, m.ID); err != nil {
		return st, err
	}
	if err := c.Store.Audit(ctx, actor, "cluster.etcd-remove", "cluster", st.Cluster.ID, fmt.Sprintf("%s: member %s (%x) removed from etcd", st.Cluster.Name, m.Name(), m.ID)); err != nil {
		return st, err
	}
	return c.Status(ctx, clusterRef)
}

// leaves is how a member that runs leaves for good, with the node that it is on.
func (st Status) leaves(m Member) fleet.Advice {
	for _, s := range st.Servers {
		if s.ID == m.Server && s.IsNode() {
			return fleet.Advicef("have its server leave the cluster: %s", fleet.Command("server leave", s.Name))
		}
	}
	return fleet.Advicef("a control plane that is to go for good leaves etcd by itself: %s", fleet.ExternalCommand("talosctl -n %s reset --graceful", m.Address))
}

// mayRemove refuses to remove a member that lives, or without which etcd has no quorum.
func (c *Client) mayRemove(ctx context.Context, st Status, m Member) error {
	what := "member " + m.Name() + " of etcd"
	voters := st.Health.Voters
	if !m.Learner {
		voters--
	}
	switch {
	case st.Health.Split:
		return st.Refuse(what, "control planes list different members; nobody knows which ones belong together")
	case st.Why != "" && !st.Alarmed:
		return st.Refuse(what, "without a quorum etcd changes no member: "+st.Why)
	case m.Running:
		return fleet.Errorf(fleet.Refused, "member %s of etcd of cluster %s runs: only a dead one is removed", m.Name(), st.Cluster.Name).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).
			WithHint("%s", st.leaves(m))
	case st.Health.Running < voters/2+1:
		return st.Refuse(what, fmt.Sprintf("without it there is no quorum: %d of %d members would run, %d are needed", st.Health.Running, voters, voters/2+1))
	}

	if m.Replaced {
		return nil
	}
	why, err := c.Lives(ctx, st.Cluster, m)
	if err == nil && why != "" {
		err = st.Refuse(what, why)
	}
	return err
}
