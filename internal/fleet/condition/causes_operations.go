package condition

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// operationCauses returns a cause for each group of operations that stopped for the same reason. A roll-out that stopped because
// of a node is part of the node's cause.
func (s *Snapshot) operationCauses(explained map[string]bool) (all []Cause) {
	for _, op := range s.Stopped {
		explained[op.ParentID] = true
	}
	ops := lists.Filter(s.Stopped, func(op fleet.Operation) bool { return !explained[op.ID] })
	slices.Reverse(ops)
	for _, group := range lists.GroupBy(ops, s.stopKey) {
		all = append(all, s.stopCause(group))
	}
	return all
}

func (s *Snapshot) stopKey(op fleet.Operation) string {
	server := s.Servers[op.ServerID]
	return op.ClusterID + op.StopKey(server.Name, server.Hostname())
}

// stopCause returns the cause of similar operations that ask or have failed. The first speaks for all.
func (s *Snapshot) stopCause(ops []fleet.Operation) Cause {
	first := ops[0]
	c := Cause{
		ID: fmt.Sprintf("operation/%08x", crc32.ChecksumIEEE([]byte(s.stopKey(first)))), Level: Attention, OperationID: first.ID, Impact: "needs attention",
	}
	if i := slices.IndexFunc(s.Clusters, func(c fleet.Cluster) bool { return c.ID == first.ClusterID }); i >= 0 {
		c.ClusterID, c.Cluster = first.ClusterID, s.Clusters[i].Name
	}
	for _, siblings := range lists.GroupBy(ops, func(op fleet.Operation) string { return op.ParentID }) {
		if parent, stopped := s.stoppedOperation(siblings[0].ParentID); stopped {
			c.raiseStop(parent)
		}
	}
	var names []string
	for _, op := range ops {
		c.raiseStop(op)
		c.Began = fleet.Earliest(c.Began, fleet.Latest(op.UpdatedAt, op.FinishedAt))
		if server, known := s.Servers[op.ServerID]; known {
			c.ServerIDs, names = append(c.ServerIDs, server.ID), append(names, server.Name)
		}
	}

	subject := "The " + verb.ByKind(first.Kind).Noun
	if slices.SortFunc(names, fleet.CompareNames); len(names) > 0 {
		subject += " of " + listNames(names)
	}
	if first.State == fleet.Asking {
		c.Kind, c.Code, c.Fact, c.Since, c.Meaning = KindQuestion, Asks, subject+" has been waiting for input", c.Began, first.Question.Title
		c.Remedies = []Remedy{showOperation(first.ID, fleet.Plural(len(ops), "Respond", "Respond to "+pronoun(len(ops))))}
		if verb.AwaitsApproval(first) {
			c.Impact, c.Fact = "is awaiting approval", subject+" has been awaiting approval"
			c.Remedies = []Remedy{showOperation(first.ID, "Review request")}
		}
		return c
	}

	c.Kind, c.Code, c.Fact = KindStopped, Stopped, subject+" failed"
	if first.Step != "" {
		c.Fact += " at “" + verb.StepTitle(first.Step) + "”"
	}
	c.Meaning = fleet.AsSentence(strings.TrimPrefix(first.Error, "server "+s.Servers[first.ServerID].Name+": "))
	if len(ops) > 1 {
		c.Meaning = cmp.Or(fleet.AsSentence(first.Cause.Code.String()), c.Meaning)
	}
	c.Remedies = s.stopRemedies(ops)
	if parent, stopped := s.stoppedOperation(first.ParentID); stopped && parent.State == fleet.Asking {
		c.Code, c.Remedies = Asks, slices.Insert(c.Remedies, 0, showOperation(parent.ID, "Choose next step"))
	}
	return c
}

func (s *Snapshot) stoppedOperation(id string) (fleet.Operation, bool) {
	i := slices.IndexFunc(s.Stopped, func(op fleet.Operation) bool { return op.ID == id })
	if i < 0 {
		return fleet.Operation{}, false
	}
	return s.Stopped[i], true
}

// stopRemedies returns the remedies of failed operations. If the hint names a harmless operation that removes the reason, it
// comes first, because a retry alone would fail again.
func (s *Snapshot) stopRemedies(ops []fleet.Operation) []Remedy {
	first := ops[0]
	if len(ops) > 1 && retryWipes(first) {
		return []Remedy{showOperation(first.ID, "View failures")}
	}
	if len(ops) > 1 {
		ids := lists.Map(ops, func(op fleet.Operation) string { return op.ID })
		return []Remedy{
			newRemedy("Retry "+pronoun(len(ops)), "", fleet.Command("operation retry", first.ID)).forServers(ids),
			showOperation(first.ID, "View failures"),
		}
	}
	var repairs, others []Remedy
	for _, r := range lists.Map(first.Cause.Remedies, labelRemedy) {
		v, isOperation := verb.ByCommand(r.Action)
		switch {
		case r.Action == "" || r.Target == first.ID || isOperation && s.wouldStartLostServer(v, r):
		case isOperation && v.Kind != first.Kind && !r.LosesData && !v.EndsInRescue && len(r.Args) == 0:
			repairs = append(repairs, r)
		default:
			others = append(others, r)
		}
	}
	retry := newRemedy("Retry", "", fleet.Command("operation retry", first.ID))
	if retryWipes(first) {
		retry = showOperation(first.ID, "View failure")
	} else if len(repairs) > 0 {
		retry.Label = "Then retry"
	}
	return slices.Concat(repairs, []Remedy{retry}, others)
}

// retryWipes reports whether a retry of op can delete data without asking again. An install reads the disks anew, and asks
// about any loss that was not confirmed.
func retryWipes(op fleet.Operation) bool {
	return verb.ByKind(op.Kind).Wipes && op.Kind != verb.Install.Kind
}

// wouldStartLostServer reports whether a remedy, which runs v, boots a server that was given up as lost from its disks.
func (s *Snapshot) wouldStartLostServer(v verb.Verb, r Remedy) bool {
	if !v.OnlyBoots || slices.Contains(r.Args, "off") {
		return false
	}
	for _, server := range s.Servers {
		if server.Matches(r.Target) && server.IsLost() {
			return true
		}
	}
	return false
}

func accountCause(a fleet.Account) Cause {
	c := Cause{
		ID: "account/" + a.ID, Kind: KindAccount, Level: Attention, Since: a.ProblemSince, Began: a.ProblemSince,
		Fact: "Listing the servers of account " + a.Name + " has been failing", Meaning: fleet.AsSentence(a.Problem),
		Remedies: []Remedy{newRemedy("Check account", "", fleet.Command("account check", a.Name))},
	}
	if a.CheckedAt.After(a.ProblemSince) { // providers fail briefly now and then
		c.raise(c.ID, false)
	}
	switch a.ProblemKind {
	case fleet.Unavailable:
		c.Kind, c.Fact, c.Effects = KindProviderAway, "Hetzner has been unreachable for account "+a.Name, []Note{{c.Meaning, a.ProblemSince}}
		c.Meaning = "Clusters keep running. Power actions and installs are unavailable until it responds."
	case fleet.Unauthorized, fleet.Forbidden:
		c.Fact = "Hetzner has rejected the credentials of account " + a.Name
		c.Remedies = []Remedy{newRemedy("Update credentials", "", fleet.Command("account rotate", a.Name))}
	}
	if c.Since.IsZero() {
		c.Fact = "The servers of account " + a.Name + " cannot be listed"
	}
	return c
}
