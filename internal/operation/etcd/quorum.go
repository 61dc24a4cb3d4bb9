package etcd

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// Health summarizes a cluster's etcd as its control planes report it.
type Health struct {
	Voters  int  // members other than learners
	Running int  // running voters
	Quorum  int  // voters that must run
	Split   bool // control planes list different members
}

// HealthOf counts the voters among members. isRunning reports whether a member counts as running.
func HealthOf(members []Member, isRunning func(Member) bool) (h Health) {
	for _, m := range members {
		h.Split = h.Split || len(m.NotSeenBy) > 0
		if m.Learner {
			continue
		}
		h.Voters++
		if isRunning(m) {
			h.Running++
		}
	}
	h.Quorum = h.Voters/2 + 1
	return h
}

// DescribeRemoval describes what is lost if m is removed.
func (h Health) DescribeRemoval(m Member) string {
	voters := h.Voters
	if !m.Learner {
		voters--
	}
	return fmt.Sprintf("etcd member %s with its data (of the remaining %d, %d must be running)", m.Name(), voters, voters/2+1)
}

// Votes counts the etcd votes that remain while one control plane is down.
type Votes struct {
	Voters, OthersRunning int
	IsVoter               bool   // the control plane is a voter; false if it was removed or left out of a recovery
	IsRunning             bool   // its node reports that its member runs
	RunsSeparateEtcd      bool   // see View.RunsSeparateEtcd
	Problem               string // why etcd is already unhealthy, or ""
}

// VotesWithout returns the votes that remain while s is down.
func (view View) VotesWithout(s fleet.Server) Votes {
	v := Votes{Problem: view.Problem, RunsSeparateEtcd: view.RunsSeparateEtcd(s)}
	if len(view.Members) == 0 {
		v.Problem = cmp.Or(v.Problem, "no control plane lists the members of etcd")
	}
	for _, m := range view.Members {
		own := m.Hostname == s.Hostname()
		v.IsRunning = v.IsRunning || own && m.Running
		if m.Learner {
			continue
		}
		v.Voters++
		v.IsVoter = v.IsVoter || own
		if m.Running && !own {
			v.OthersRunning++
		}
	}
	return v
}

// LosesQuorum reports whether etcd would have no quorum without the control plane. It is also true if that cannot be determined.
func (v Votes) LosesQuorum() bool { return v.OthersRunning < v.quorum() }

func (v Votes) quorum() int { return v.Voters/2 + 1 }

func (v Votes) String() string {
	if v.Problem != "" {
		return v.Problem
	}
	return fmt.Sprintf("%d of %d members would run, %d are needed", v.OthersRunning, v.Voters, v.quorum())
}

// HasQuorumAfterRemoval reports whether etcd has a quorum once the control plane has left it permanently.
func (v Votes) HasQuorumAfterRemoval() bool {
	return v.Problem == "" && v.OthersRunning > 0 && v.OthersRunning >= v.OtherVoters()/2+1
}

func (v Votes) OtherVoters() int {
	if v.IsVoter {
		return v.Voters - 1
	}
	return v.Voters
}

// DescribeRemaining describes the members that remain once the control plane has left permanently.
func (v Votes) DescribeRemaining() string {
	if v.Problem != "" {
		return v.Problem
	}
	if v.OtherVoters() == 1 && v.OthersRunning == 1 {
		return "1 member remains and is running"
	}
	return fmt.Sprintf("%d members remain, %d of them running", v.OtherVoters(), v.OthersRunning)
}

const maxLag = 1000 // raft entries; members are not queried at the same instant

// IsLagging reports whether the member has yet to catch up with the others.
func (m Member) IsLagging() bool { return m.Running && m.Behind > maxLag }

// UnsettledReason explains why etcd, or a member selected by include, is unhealthy, or returns "".
func (view View) UnsettledReason(include func(Member) bool) string {
	switch {
	case view.Problem != "":
		return view.Problem
	case view.Electing:
		return "a leader election is in progress"
	case slices.ContainsFunc(view.Members, func(m Member) bool { return len(m.NotSeenBy) > 0 }):
		return "its members disagree on the member list"
	}
	for _, m := range view.Members {
		name := cmp.Or(m.Hostname, "a new member")
		switch {
		case !include(m):
		case m.Learner || m.Hostname == "":
			return name + " is still a learner"
		case !m.Running:
			return describeDown(m)
		case m.IsLagging():
			return fmt.Sprintf("%s is %d changes behind", name, m.Behind)
		}
	}
	return ""
}

// NotVotingReason explains why a control plane's etcd has no vote, or returns "". Until it votes, it adds nothing to the
// cluster's fault tolerance.
func (c *Client) NotVotingReason(ctx context.Context, s fleet.Server) (string, error) {
	cluster, err := c.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return "", err
	}
	planes, err := c.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return "", err
	}
	var queries panics.WaitGroup
	defer queries.Wait()
	// Query all in parallel with a short timeout, because a lost control plane never answers.
	queryCtx, cancel := c.Timeouts.WithTimeout(ctx, probe.Ping)
	defer cancel()
	type reply struct {
		own     bool
		members []talos.EtcdMember
		err     error
	}
	replies := make(chan reply, len(planes))
	for _, plane := range planes {
		queries.Go(func() {
			r := reply{own: plane.ID == s.ID, err: panics.ErrRecovered}
			defer func() { replies <- r }()
			r.members, r.err = c.fetchMembers(queryCtx, &cluster, plane)
		})
	}

	alone, isLearner := false, false
	for range planes {
		answer := <-replies
		if answer.err != nil { // a learner cannot list the members
			continue
		}
		if answer.own && len(planes) > 1 && len(answer.members) == 1 { // it may run a separate etcd; prefer the others' answers
			alone = true
			continue
		}
		for _, m := range answer.members {
			if m.Hostname == s.Hostname() && !m.Learner {
				return "", nil
			}
		}
		isLearner = true
	}
	if isLearner {
		return "it is a non-voting etcd learner", nil
	}
	if known := cluster.Health.Members; alone && len(known) == 1 && known[0].Name == s.Hostname() { // the others are lost
		return "", nil
	}
	return "no control plane reports the voting etcd members", nil
}
