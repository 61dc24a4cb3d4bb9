package condition

import (
	"cmp"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// Level is how much attention something needs.
type Level string

// The levels. The empty level is neutral: a free server is neither healthy nor unhealthy.
const (
	OK        Level = "ok"        // nothing to do
	Working   Level = "working"   // work is in progress and ends by itself
	Attention Level = "attention" // a person is needed, or should know
	Broken    Level = "broken"    // it stopped
)

// Condition is the state of something as people see it.
type Condition struct {
	Level  Level
	Code   Code      // for programs; "" for operations, which have a state
	Word   string    // "Ready"
	Reason string    // a sentence without its period; may be empty
	Since  time.Time // zero: not known
}

// Code is the machine-readable name of a server's or cluster's condition.
type Code string

// Codes of servers. See cluster.go for the codes of clusters.
const (
	Free         Code = "free"          // in no cluster
	NotInstalled Code = "not-installed" // in a cluster, but we have not installed Talos
	Unadopted    Code = "runs-already"  // runs as a node of its cluster, and is not taken over yet
	Busy         Code = "busy"          // an operation is working on it
	Joining      Code = "joining"       // runs Talos; its node is not Ready yet
	Ready        Code = "ready"
	NotReady     Code = "not-ready" // its node was Ready
	Stopped      Code = "stopped"   // the last operation on it stopped
	Asks         Code = "asks"      // an operation on it waits for an answer
	InRescue     Code = "in-rescue" // it was left in the rescue system
	Missing      Code = "missing"   // its account does not list it any more
)

// OfServer returns the condition of a server. latest is its newest operation, or nil if none still matters; see manage.FleetStatus.
func OfServer(s fleet.Server, latest *fleet.Operation) Condition {
	var op fleet.Operation
	if latest != nil && !isFromFormerCluster(s, *latest) {
		op = *latest
	}
	active := op.ID != "" && !op.State.IsFinal()
	unhealthy := s.State == fleet.Unhealthy
	switch {
	case op.State == fleet.Asking:
		return Condition{Attention, Asks, "Asks", op.Question.Title, op.UpdatedAt}
	case active && (!unhealthy || verb.ByKind(op.Kind).StopsNode):
		return Condition{Working, Busy, verb.ByKind(op.Kind).ProgressTitle, DescribeProgress(op), op.CreatedAt}
	case !s.MissingAt.IsZero():
		return Condition{levelOfAbsentServer(unhealthy), Missing, "Missing", "Its account no longer lists it", s.MissingAt}
	case isLeftInRescue(s, op):
		return Condition{levelOfAbsentServer(unhealthy), InRescue, "In rescue", "It is booted into the rescue system", op.FinishedAt}
	case unhealthy && s.Power == fleet.PowerOff:
		return Condition{Broken, NotReady, "Not Ready", "It is powered off", s.StateSince}
	case s.AwaitsCNI():
		return Condition{Attention, NotReady, "Not Ready", fleet.Capitalize(s.StateReason), s.StateSince}
	case unhealthy:
		return Condition{Broken, NotReady, "Not Ready", cmp.Or(fleet.Capitalize(s.StateReason), "Its node is no longer Ready"), s.StateSince}
	case op.State == fleet.Failed && s.State == fleet.Ready:
		return Condition{Attention, Ready, "Ready", Label(stoppedWord(op.Kind)) + " " + describeFailure(op), op.FinishedAt}
	case op.State == fleet.Failed && (s.State != fleet.Broken || verb.ByKind(op.Kind).StopsNode):
		return Condition{Broken, Stopped, stoppedWord(op.Kind), fleet.Capitalize(describeFailure(op)), op.FinishedAt}
	}

	return ofServerState(s, op)
}

// WithCordon adjusts a server's condition for a cordon. Only Ready changes, because every other condition matters more.
func (c Condition) WithCordon(since time.Time) Condition {
	if c.Code != Ready {
		return c
	}
	return Condition{Attention, Ready, "Ready, cordoned", cmp.Or(c.Reason, "It accepts no new pods"), since}
}

const importedWord = "Imported, not reached"

// ofServerState returns the condition of a server from its state, when no operation determines it.
func ofServerState(s fleet.Server, op fleet.Operation) Condition {
	cancelled := ""
	if op.State == fleet.Cancelled {
		cancelled = "Its " + verb.ByKind(op.Kind).Noun + " was cancelled"
	}
	switch s.State {
	case fleet.Ready:
		return Condition{OK, Ready, "Ready", "", s.StateSince}
	case fleet.Installing:
		return Condition{Level: Working, Code: Busy, Word: "Installing", Since: s.StateSince}
	case fleet.Configured:
		return Condition{Working, Joining, "Joining", "It runs Talos; its node is not Ready yet", s.StateSince}
	case fleet.Broken:
		reason := cmp.Or(cancelled, "Its disk was written, but it is not a node yet")
		return Condition{Broken, Stopped, stoppedWord(verb.Install.Kind), reason, fleet.Latest(op.FinishedAt, s.StateSince)}
	}

	switch {
	case !s.Assignment.Assigned() && s.StateReason != "" && s.StateReason != fleet.ImportedReason:
		return Condition{Attention, Free, "Free", s.StateReason, s.StateSince}
	case !s.Assignment.Assigned():
		return Condition{Level: "", Code: Free, Word: "Free", Reason: cancelled}
	case s.IsUnadopted():
		return Condition{Attention, Unadopted, "Runs already", s.StateReason, s.StateSince}
	case s.IsImportedOnly():
		return Condition{Attention, NotInstalled, importedWord, s.StateReason, s.StateSince}
	case s.Assignment.Draft:
		return Condition{Level: Attention, Code: NotInstalled, Word: "Not installed", Reason: "Its assignment is a draft. Publish it before you install"}
	}

	return Condition{Level: Attention, Code: NotInstalled, Word: "Not installed", Reason: cmp.Or(cancelled, "Install Talos to make it a node")}
}

// levelOfAbsentServer returns the level for a server that is missing or in rescue. It is worse if a node went down with it.
func levelOfAbsentServer(unhealthy bool) Level {
	if unhealthy {
		return Broken
	}
	return Attention
}

// isFromFormerCluster reports whether a finished operation belongs to a cluster that the server is no longer in.
func isFromFormerCluster(s fleet.Server, op fleet.Operation) bool {
	return op.State.IsFinal() && op.ClusterID != "" && op.ClusterID != s.Assignment.ClusterID
}

// maxDetectionDelay is how long it may take until a node is found to be down.
const maxDetectionDelay = 10 * time.Minute

// isLeftInRescue reports whether op left the server in the rescue system. A node that has become Ready since, or failed long
// afterwards, has left it.
func isLeftInRescue(s fleet.Server, op fleet.Operation) bool {
	if !verb.ByKind(op.Kind).EndsInRescue || op.State != fleet.Succeeded {
		return false
	}
	switch since := s.StateSince.Sub(op.FinishedAt); s.State {
	case fleet.Ready:
		return since <= 0
	case fleet.Unhealthy:
		return since < maxDetectionDelay
	}
	return true
}

// describeFailure returns the step at which an operation stopped, and its error.
func describeFailure(op fleet.Operation) string {
	text := ""
	if op.Step != "" {
		text = "at “" + verb.StepTitle(op.Step) + "”"
	}
	if op.Error != "" {
		text = strings.TrimPrefix(text+": "+op.Error, ": ")
	}
	return text
}
