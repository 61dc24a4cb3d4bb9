// Package condition gives the state of a server, a cluster or an operation: in a word, since when, and why. Pages, REST and CLI all
// show this word, so one thing never has two names. It decides by records alone and changes nothing.
//
// Trouble wins over work: a question comes first, then what is broken, then what is under way, and "well" only where something
// is known to be well.
package condition

import (
	"cmp"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// Level is how much something wants a person.
type Level string

// The levels. An empty one needs no judgement: a free server is neither well nor unwell.
const (
	OK        Level = "ok"        // nothing to do
	Working   Level = "working"   // something is being done; it ends by itself
	Attention Level = "attention" // a person is needed, or should know
	Broken    Level = "broken"    // it stopped
)

// Condition is how something does.
type Condition struct {
	Level Level
	Code  Code      // the same for programs; "" of operations, whose state says it
	Word  string    // "Ready"
	Why   string    // a sentence without its dot; "" if there is nothing to add
	Since time.Time // zero: not known
}

// Code is what a condition of servers and clusters is called by programs.
type Code string

// The codes of servers. A cluster's are in cluster.go.
const (
	Free         Code = "free"          // in no cluster
	NotInstalled Code = "not-installed" // in a cluster, without Talos of ours
	RunsAlready  Code = "runs-already"  // runs as a node of its cluster, and is not taken over yet
	Busy         Code = "busy"          // an operation has it
	Joining      Code = "joining"       // runs Talos; its node is not Ready yet
	Ready        Code = "ready"
	NotReady     Code = "not-ready" // its node was Ready
	Stopped      Code = "stopped"   // the last operation on it stopped
	Asks         Code = "asks"      // an operation on it waits for an answer
	InRescue     Code = "in-rescue" // it was left in the rescue system
	Missing      Code = "missing"   // its account does not list it any more
)

// OfServer says how a server does. latest is the newest operation on it, nil if there is none, or none that still matters: see
// manage.Standing.
func OfServer(s fleet.Server, latest *fleet.Operation) Condition {
	var op fleet.Operation
	if latest != nil && !past(s, *latest) {
		op = *latest
	}
	active := op.ID != "" && !op.State.Final()
	lost := s.State == fleet.Unhealthy
	switch {
	case op.State == fleet.Asking:
		return Condition{Attention, Asks, "Asks", op.Question.Title, op.UpdatedAt}
	case active && (!lost || verb.Of(op.Kind).StopsNode):
		return Condition{Working, Busy, verb.Of(op.Kind).Doing, Standing(op), op.CreatedAt}
	case !s.MissingAt.IsZero():
		return Condition{gone(lost), Missing, "Missing", "Its account does not list it any more", s.MissingAt}
	case inRescue(s, op):
		return Condition{gone(lost), InRescue, "In rescue", "It runs the rescue system, not a system of its own", op.FinishedAt}
	case lost:
		return Condition{Broken, NotReady, "Not Ready", cmp.Or(fleet.Capital(s.StateWhy), "Its node was Ready and is not any more"), s.StateSince}
	case op.State == fleet.Failed && s.State == fleet.Ready:
		return Condition{Attention, Ready, "Ready", stopped(op.Kind) + " " + place(op), op.FinishedAt}
	case op.State == fleet.Failed && (s.State != fleet.Broken || verb.Of(op.Kind).StopsNode):
		return Condition{Broken, Stopped, stopped(op.Kind), fleet.Capital(place(op)), op.FinishedAt}
	}

	return byState(s, op)
}

// Cordoned is the condition of a server whose node takes no new pods since a moment. Only one that is Ready changes: all else matters more.
func (c Condition) Cordoned(since time.Time) Condition {
	if c.Code != Ready {
		return c
	}
	return Condition{Attention, Ready, "Ready, cordoned", cmp.Or(c.Why, "It takes no new pods"), since}
}

// byState is how a server does that no operation has, or stopped at.
func byState(s fleet.Server, op fleet.Operation) Condition {
	cancelled := ""
	if op.State == fleet.Cancelled {
		cancelled = "Its " + verb.Of(op.Kind).Noun + " was cancelled"
	}
	switch s.State {
	case fleet.Ready:
		return Condition{OK, Ready, "Ready", "", s.StateSince}
	case fleet.Installing:
		return Condition{Level: Working, Code: Busy, Word: "Installing", Since: s.StateSince}
	case fleet.Configured:
		return Condition{Working, Joining, "Joining", "It runs Talos; its node is not Ready yet", s.StateSince}
	case fleet.Broken:
		why := cmp.Or(cancelled, "Its disk was written, but it is no node yet")
		return Condition{Broken, Stopped, stopped(verb.Install.Kind), why, later(op.FinishedAt, s.StateSince)}
	}

	switch {
	case !s.Assignment.Assigned() && s.StateWhy != "":
		return Condition{Attention, Free, "Free", s.StateWhy, s.StateSince}
	case !s.Assignment.Assigned():
		return Condition{Level: "", Code: Free, Word: "Free", Why: cancelled}
	case s.Unadopted():
		return Condition{Attention, RunsAlready, "Runs already", s.StateWhy, s.StateSince}
	case s.Assignment.Draft:
		return Condition{Level: Attention, Code: NotInstalled, Word: "Not installed", Why: "Its assignment is a draft. Publish it before you install"}
	}

	return Condition{Level: Attention, Code: NotInstalled, Word: "Not installed", Why: cmp.Or(cancelled, "Install Talos to make it a node")}
}

// gone is how bad it is that a server cannot be a node.
func gone(lost bool) Level {
	if lost {
		return Broken
	}
	return Attention
}

// past says whether an operation that is over was on the server as part of another cluster, or of one that it has left.
func past(s fleet.Server, op fleet.Operation) bool {
	return op.State.Final() && op.ClusterID != "" && op.ClusterID != s.Assignment.ClusterID
}

// noticed is how long it may take until a node is found to be down.
const noticed = 10 * time.Minute

// inRescue says whether a server was left in the rescue system. A node that is Ready since, or was lost long after, has left it.
func inRescue(s fleet.Server, op fleet.Operation) bool {
	if !verb.Of(op.Kind).EndsRescued || op.State != fleet.Succeeded {
		return false
	}
	switch since := s.StateSince.Sub(op.FinishedAt); s.State {
	case fleet.Ready:
		return since <= 0
	case fleet.Unhealthy:
		return since < noticed
	}
	return true
}

// place is where an operation stopped, and why.
func place(op fleet.Operation) string {
	text := ""
	if op.Step != "" {
		text = "at “" + op.Step + "”"
	}
	if op.Error != "" {
		text = strings.TrimPrefix(text+": "+op.Error, ": ")
	}
	return text
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
