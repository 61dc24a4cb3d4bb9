package etcd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// Health is how etcd of a cluster does, as its control planes told.
type Health struct {
	Voters  int  // members that vote: learners do not
	Running int  // of them
	Quorum  int  // how many have to run
	Split   bool // control planes list different members
}

// HealthOf counts the voters among members. runs reports whether a member counts as running.
func HealthOf(members []Member, runs func(Member) bool) (h Health) {
	for _, m := range members {
		h.Split = h.Split || len(m.Missed) > 0
		if m.Learner {
			continue
		}
		h.Voters++
		if runs(m) {
			h.Running++
		}
	}
	h.Quorum = h.Voters/2 + 1
	return h
}

// Without is what is lost with a member of etcd that is removed.
func (h Health) Without(m Member) string {
	voters := h.Voters
	if !m.Learner {
		voters--
	}
	return fmt.Sprintf("member %s of etcd with its data (of the %d that remain, %d have to run)", m.Name(), voters, voters/2+1)
}

// Votes are those in the etcd of a cluster while one control plane is away.
type Votes struct {
	Voters, Left int
	Own          bool   // one of the voters is its own: not where somebody took that out before, or etcd was recovered without it
	Runs         bool   // its own member does, and its node says so
	Apart        bool   // it runs an etcd of its own, that the others have no part in
	Why          string // etcd is not well as it is
}

// Without returns the votes that remain while s is away.
func (l Look) Without(s fleet.Server) Votes {
	v := Votes{Why: l.Why, Apart: l.Apart(s)}
	for _, m := range l.Members {
		own := m.Hostname == s.Hostname()
		v.Runs = v.Runs || own && m.Running
		if m.Learner {
			continue
		}
		v.Voters++
		v.Own = v.Own || own
		if m.Running && !own {
			v.Left++
		}
	}
	return v
}

// Lost says that etcd would have no quorum, or that nobody can tell.
func (v Votes) Lost() bool { return v.Left < v.needed() }

func (v Votes) needed() int { return v.Voters/2 + 1 }

// String says how many there would be.
func (v Votes) String() string {
	if v.Why != "" {
		return v.Why
	}
	return fmt.Sprintf("%d of %d members would run, %d are needed", v.Left, v.Voters, v.needed())
}

// GoesOn says that etcd has a quorum once a control plane has left it for good.
func (v Votes) GoesOn() bool { return v.Why == "" && v.Left > 0 && v.Left >= v.Others()/2+1 }

// Others are how many voters there are beside its own.
func (v Votes) Others() int {
	if v.Own {
		return v.Voters - 1
	}
	return v.Voters
}

// Remaining says how many members etcd has once a control plane has left it for good.
func (v Votes) Remaining() string {
	if v.Why != "" {
		return v.Why
	}
	if v.Others() == 1 && v.Left == 1 {
		return "1 member remains, and runs"
	}
	return fmt.Sprintf("%d members remain, and %d of them run", v.Others(), v.Left)
}

const mostBehind = 1000 // changes: those of a moment, between two members that were asked one after the other

// Lags says whether a member has yet to catch up with the others.
func (m Member) Lags() bool { return m.Running && m.Behind > mostBehind }

// Unsettled says why etcd is not well, or one of the members that count; "" if nothing is against them.
func (l Look) Unsettled(counts func(Member) bool) string {
	switch {
	case l.Why != "":
		return l.Why
	case l.Electing:
		return "it elects a leader"
	case slices.ContainsFunc(l.Members, func(m Member) bool { return len(m.Missed) > 0 }):
		return "its members do not agree on who they are"
	}
	for _, m := range l.Members {
		name := cmp.Or(m.Hostname, "a new member")
		switch {
		case !counts(m):
		case m.Learner || m.Hostname == "":
			return name + " has no vote yet"
		case !m.Running:
			return name + " does not run"
		case m.Lags():
			return fmt.Sprintf("%s has %d changes to catch up with", name, m.Behind)
		}
	}
	return ""
}

// othersTime is how long control planes have to say who votes.
const othersTime = time.Second

// NotVoting says why a control plane's etcd has no vote, "" if it has: until then the cluster is as easily lost as without it.
func (c *Client) NotVoting(ctx context.Context, s fleet.Server) (string, error) {
	cluster, err := c.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return "", err
	}
	planes, err := c.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return "", err
	}
	// All are asked at once, for a part of the time that there is: who is lost for good does not say so.
	asked, cancel := context.WithTimeout(ctx, othersTime)
	defer cancel()
	type word struct {
		own     bool
		members []talos.Member
		err     error
	}
	words := make(chan word, len(planes))
	for _, plane := range planes {
		go func() {
			members, err := c.members(asked, &cluster, plane)
			words <- word{plane.ID == s.ID, members, err}
		}()
	}

	alone, learns := false, false
	for range planes {
		w := <-words
		if w.err != nil { // a learner is not told who the others are
			continue
		}
		if w.own && len(planes) > 1 && len(w.members) == 1 { // it may have an etcd of its own: who else answers knows better
			alone = true
			continue
		}
		for _, m := range w.members {
			if m.Hostname == s.Hostname() && !m.Learner {
				return "", nil
			}
		}
		learns = true
	}
	if learns {
		return "etcd has it as a learner, without a vote", nil
	}
	if known := cluster.Health.Members; alone && len(known) == 1 && known[0].Name == s.Hostname() { // the others are lost
		return "", nil
	}
	return "no control plane says who votes in etcd", nil
}
