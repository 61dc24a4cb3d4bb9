package etcd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// Status is the state of a cluster's etcd, for a person who wants to repair it.
type Status struct {
	View
	Health  Health
	At      time.Time
	Servers []fleet.Server // the recorded control planes
	Cluster fleet.Cluster
}

// Status queries every member of a cluster's etcd.
func (c *Client) Status(ctx context.Context, clusterRef string) (Status, error) {
	cluster, err := c.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return Status{}, err
	}
	if cluster.BootstrappedAt.IsZero() {
		return Status{}, fleet.Errorf(fleet.Refused, "cluster %s has no etcd yet", cluster.Name).WithHint("bootstrap it: %s", fleet.Command("cluster bootstrap", cluster.Name))
	}
	planes, err := c.PossibleMembers(ctx, cluster)
	if err != nil {
		return Status{}, err
	}

	view := c.Inspect(ctx, cluster, planes)
	health := HealthOf(view.Members, func(m Member) bool { return m.State == "Running" })
	return Status{View: view, Health: health, At: c.Now(), Servers: planes, Cluster: cluster}, ctx.Err()
}

// Leader returns the leader, and whether there is one.
func (st Status) Leader() (Member, bool) {
	i := slices.IndexFunc(st.Members, func(m Member) bool { return m.Leader })
	if i < 0 {
		return Member{}, false
	}
	return st.Members[i], true
}

// LooksRemovable reports whether a member is dead according to its own node and etcd can change its members. RemoveMember checks
// more thoroughly.
func (st Status) LooksRemovable(m Member) bool {
	return !m.Running && !st.Health.Split && (st.Problem == "" || st.Alarmed)
}

// Problems describes etcd's faults in sentences, each with a remedy, most urgent first.
func (st Status) Problems() (all []string) {
	switch h := st.Health; {
	case h.Voters == 0, st.Unreachable && h.Running == 0:
		return []string{fmt.Sprintf("no control plane reports the state of etcd. Check them: %s. If they are permanently lost: %s", fleet.Command("cluster health", st.Cluster.Name), fleet.Command("cluster recover", st.Cluster.Name))}
	case slices.ContainsFunc(st.Servers, st.RunsSeparateEtcd):
		s := st.Servers[slices.IndexFunc(st.Servers, st.RunsSeparateEtcd)]
		all = append(all, fmt.Sprintf("%s runs a separate etcd cluster, because it was interrupted while joining. To rejoin it: %s", s.Name, fleet.Command("server renew-etcd", s.Ref())))
	case h.Split:
		all = append(all, "control planes list different members: etcd may be split. Find the cause before you change anything")
	case st.Problem == "" && slices.ContainsFunc(st.Members, isUnknownAndSilent): // the leader proves the quorum
		all = append(all, "members on unknown servers may be running out of the manager's reach. Try to adopt them first: "+
			fleet.AdoptAdvice(st.Cluster.Name).Text)
	case h.Running < h.Quorum:
		all = append(all, fmt.Sprintf("there is no quorum: %d of %d members are running, %d are needed. Bring back a missing member: %s. If none comes back: %s", h.Running, h.Voters, h.Quorum, fleet.Command("cluster health", st.Cluster.Name), fleet.Command("cluster recover", st.Cluster.Name)))
	}

	for _, m := range st.Members {
		server := slices.IndexFunc(st.Servers, func(s fleet.Server) bool { return s.ID == m.ServerID })
		switch {
		case m.Learner && server >= 0 && !MayBeJoining(st.Servers[server], st.At):
			all = append(all, fmt.Sprintf("%s is a learner. If it joined more than a minute ago, it is stuck and blocks other joins: %s", m.Name(), fleet.Command("server renew-etcd", st.Servers[server].Ref())))
		case !m.Running && st.LooksRemovable(m):
			all = append(all, fmt.Sprintf("%s. If its server is permanently lost: %s",
				describeDown(m)+downReasonSuffix(m), fleet.Command("etcd remove", st.Cluster.Name, st.memberRef(m))))
		case !m.Running && !m.Learner:
			all = append(all, describeDown(m)+downReasonSuffix(m))
		}
		for _, kind := range m.Alarms {
			all = append(all, st.describeAlarm(m, kind))
		}
	}
	return all
}

func isUnknownAndSilent(m Member) bool { return m.ServerID == "" && m.Problem != "" && !m.Learner }

// describeDown describes a member that does not count as running. One on an unknown server may run at a private address.
func describeDown(m Member) string {
	if isUnknownAndSilent(m) {
		return m.Name() + " is unreachable"
	}
	return m.Name() + " is not running"
}

func downReasonSuffix(m Member) string {
	switch {
	case m.Replaced:
		return ": its node is now a different member"
	case m.Problem != "":
		return " (" + m.Problem + ")"
	}
	return ""
}

func (st Status) describeAlarm(m Member, kind string) string {
	if kind != "NOSPACE" {
		return fmt.Sprintf("%s has the alarm %s: its data is corrupt", m.Name(), kind)
	}
	return fmt.Sprintf("%s has the alarm NOSPACE: its database was full, and etcd rejects writes. Free up space: %s. Then: %s",
		m.Name(), fleet.Command("etcd defragment", st.Cluster.Name), fleet.Command("etcd alarms", st.Cluster.Name, "--disarm"))
}

// Notes returns remarks on healthy members, such as that one is joining or lagging.
func (st Status) Notes() (all []string) {
	for _, m := range st.Members {
		switch {
		case m.Learner && (m.ServerID == "" || slices.ContainsFunc(st.Servers, func(s fleet.Server) bool { return s.ID == m.ServerID && MayBeJoining(s, st.At) })):
			all = append(all, m.Name()+" is joining as a learner, which takes up to a minute")
		case m.ServerID == "":
			all = append(all, m.Name()+" is not a known server of this cluster")
		}
		if m.IsLagging() {
			all = append(all, fmt.Sprintf("%s is %d changes behind", m.Name(), m.Behind))
		}
	}
	return all
}

// FindMember finds a member by its ID as talosctl prints it, by its hostname, or by any way to name its server.
func (st Status) FindMember(name string) (Member, error) {
	hexID := strings.TrimLeft(strings.TrimPrefix(strings.ToLower(name), "0x"), "0")
	if i := slices.IndexFunc(st.Members, func(m Member) bool { return strconv.FormatUint(m.ID, 16) == hexID }); i >= 0 {
		return st.Members[i], nil
	}
	s, isServer, err := st.Cluster.FindServer(st.Servers, name)
	if err != nil {
		return Member{}, err
	}
	found := slices.DeleteFunc(slices.Clone(st.Members), func(m Member) bool { return m.Hostname != name && (!isServer || m.ServerID != s.ID) })

	list := fleet.Command("etcd members", st.Cluster.Name)
	switch {
	case name == "" || len(found) == 0:
		return Member{}, fleet.Errorf(fleet.NotFound, "etcd of cluster %s has no member %q", st.Cluster.Name, name).WithHint("%s lists them", list)
	case len(found) > 1:
		return Member{}, fleet.Errorf(fleet.Invalid, "etcd of cluster %s has %d members named %s", st.Cluster.Name, len(found), name).WithHint("specify its ID: %s", list)
	}
	return found[0], nil
}

// memberRef returns the word for a member in commands: its name, or its ID if the name also means another one.
func (st Status) memberRef(m Member) string {
	if found, err := st.FindMember(m.Name()); err != nil || found.ID != m.ID {
		return strconv.FormatUint(m.ID, 16)
	}
	return m.Name()
}

// UnhealthyReason explains why etcd is unhealthy, or returns "". Alarms are ignored, so that the operations which clear them can run.
func (st Status) UnhealthyReason() string {
	view := st.View
	if view.Alarmed {
		view.Problem = ""
	}
	return view.UnsettledReason(func(Member) bool { return true })
}

// RefusedError returns an error that refuses an action on subject because of etcd's current state.
func (st Status) RefusedError(subject, why string) error {
	return fleet.Errorf(fleet.Refused, "%s of cluster %s: %s", subject, st.Cluster.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("check etcd: %s", fleet.Command("etcd status", st.Cluster.Name))
}

// ForfeitLeadership makes the leader hand over to another member, and returns the new status. If name is not "", it does so only
// if that member leads.
func (c *Client) ForfeitLeadership(ctx context.Context, actor, clusterRef, name string) (Status, error) {
	st, err := c.Status(ctx, clusterRef)
	if err != nil {
		return st, err
	}
	const what = "etcd leadership"
	leader, hasLeader := st.Leader()
	if name != "" {
		m, err := st.FindMember(name)
		if err != nil {
			return st, err
		}
		if hasLeader && m.ID != leader.ID {
			return st, nil
		}
	}

	switch why := st.UnhealthyReason(); {
	case !hasLeader:
		return st, st.RefusedError(what, "there is no leader")
	case len(st.Members) == 1:
		return st, st.RefusedError(what, leader.Name()+" is its only member")
	case why != "": // Talos picks the first other member, running or not
		return st, st.RefusedError(what, "a transfer requires all members to be healthy, but "+why)
	}

	newLeader := ""
	err = c.WithMemberNode(ctx, &st.Cluster, leader, func(ctx context.Context, n *talos.Node) error {
		newLeader, err = n.ForfeitEtcdLeadership(ctx)
		return err
	})
	if err != nil {
		return st, err
	}
	if err := c.Store.Audit(ctx, actor, "cluster.etcd-forfeit", "cluster", st.Cluster.ID, fmt.Sprintf("%s: etcd leadership transferred from %s to %s", st.Cluster.Name, leader.Name(), newLeader)); err != nil {
		return st, err
	}
	return c.Status(ctx, clusterRef)
}

// DisarmAlarms clears the alarms of all members and returns the new status.
func (c *Client) DisarmAlarms(ctx context.Context, actor, clusterRef string) (Status, error) {
	st, err := c.Status(ctx, clusterRef)
	if err != nil {
		return st, err
	}
	leader, hasLeader := st.Leader()
	if !hasLeader {
		return st, st.RefusedError("etcd alarms", "etcd has no leader, so nothing can be changed")
	}
	if !st.Alarmed {
		return st, nil
	}

	if err := c.WithMemberNode(ctx, &st.Cluster, leader, func(ctx context.Context, n *talos.Node) error { return n.DisarmEtcdAlarms(ctx) }); err != nil {
		return st, err
	}
	if err := c.Store.Audit(ctx, actor, "cluster.etcd-disarm", "cluster", st.Cluster.ID, st.Cluster.Name+": etcd alarms disarmed"); err != nil {
		return st, err
	}
	return c.Status(ctx, clusterRef)
}

// RemoveMember removes a dead member from etcd and returns the new status.
func (c *Client) RemoveMember(ctx context.Context, actor, clusterRef, name string) (Status, error) {
	st, err := c.Status(ctx, clusterRef)
	if err != nil {
		return st, err
	}
	m, err := st.FindMember(name)
	if err != nil {
		return st, err
	}
	if err := c.checkRemovable(ctx, st, m); err != nil {
		return st, err
	}

	what := fmt.Sprintf("removing member %s (%x) from etcd", m.Name(), m.ID)
	err = c.WithApproval(ctx, actor, st.Cluster.ID, "remove-etcd-member", what, "Its control plane cannot rejoin with its data.", func(ctx context.Context) error {
		if err := c.RemoveMemberUnchecked(ctx, &st.Cluster, st.View, m.ID); err != nil {
			return err
		}
		return c.Store.Audit(ctx, actor, "cluster.etcd-remove", "cluster", st.Cluster.ID, fmt.Sprintf("%s: member %s (%x) removed from etcd", st.Cluster.Name, m.Name(), m.ID))
	})
	if err != nil {
		return st, err
	}
	return c.Status(ctx, clusterRef)
}

// leaveHint explains how a running member leaves permanently, together with its node.
func (st Status) leaveHint(m Member) fleet.Advice {
	for _, s := range st.Servers {
		if s.ID == m.ServerID && s.IsNode() {
			return fleet.Advicef("remove its server from the cluster: %s", fleet.Command("server leave", s.Ref()))
		}
	}
	return fleet.Advicef("a control plane leaves etcd automatically when it is reset: %s", fleet.ExternalCommand("talosctl -n %s reset --graceful", m.Address))
}

// checkRemovable refuses to remove a member that is alive or that the quorum needs.
func (c *Client) checkRemovable(ctx context.Context, st Status, m Member) error {
	subject := "etcd member " + m.Name()
	voters := st.Health.Voters
	if !m.Learner {
		voters--
	}
	switch {
	case st.Health.Split:
		return st.RefusedError(subject, "control planes list different members; it is unclear which ones belong together")
	case st.Problem != "" && !st.Alarmed:
		return st.RefusedError(subject, "etcd cannot change its members without quorum: "+st.Problem)
	case m.Running:
		return fleet.Errorf(fleet.Refused, "etcd member %s of cluster %s is running: only a dead member can be removed", m.Name(), st.Cluster.Name).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).
			WithHint("%s", st.leaveHint(m))
	case st.Health.Running < voters/2+1:
		return st.RefusedError(subject, fmt.Sprintf("without it there is no quorum: %d of %d members would run, %d are needed", st.Health.Running, voters, voters/2+1))
	}

	if m.Replaced {
		return nil
	}
	why, err := c.MaybeAliveReason(ctx, st.Cluster, m)
	if err == nil && why != "" {
		err = st.RefusedError(subject, why)
	}
	return err
}
