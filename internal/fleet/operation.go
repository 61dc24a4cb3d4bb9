package fleet

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// OperationState is the state of an operation. See package workflow for the diagram.
type OperationState string

// The states of an operation. The last three are final.
const (
	Pending   OperationState = "pending"   // not claimed by a replica yet
	Running   OperationState = "running"   // a replica is running one of its steps
	Waiting   OperationState = "waiting"   // for an external condition; see WaitingFor
	Asking    OperationState = "asking"    // waiting for a person; see Question
	Succeeded OperationState = "succeeded" // done
	Failed    OperationState = "failed"    // stopped; see Error and Hint; may be retried
	Cancelled OperationState = "cancelled" // stopped by a person; may be retried
)

// Skipped is the state of a step that a person skipped. An operation is never in this state.
const Skipped OperationState = "skipped"

// IsFinal reports whether the operation has ended.
func (s OperationState) IsFinal() bool { return s == Succeeded || s == Failed || s == Cancelled }

// Operation is work on servers: a list of named steps with a log.
type Operation struct {
	ID        string
	Kind      string // "server.install"
	ServerID  string // the server that it locks, or ""
	ClusterID string // the cluster that it locks, or ""
	ParentID  string // the operation that it is part of, or ""
	Actor     string // who started it
	State     OperationState
	Step      string // name of the current step
	Steps     []OperationStep
	// Unreachable names the nodes that a rollout's confirmed preview left out. It is nil if the request came without a preview.
	Unreachable []string
	// Losses has the claims and workloads that the confirmed preview gave up. It is nil, too, if there was none.
	Losses []string

	WaitingFor string    // "rescue system to answer SSH"
	WaitUntil  time.Time // time of the next check
	Question   Question  // while Asking
	Answer     string    // of the last question
	Error      string    // while Failed, or of the attempt that is being retried
	Hint       string
	Cause      Cause  // of Error; empty if an older release recorded the failure
	Outcome    string // set after partial success: "Drained, 2 pods stayed"

	Done, Total int64  // progress of the current step; 0 of 0 if it reports none
	Unit        string // "bytes"

	CreatedAt  time.Time
	UpdatedAt  time.Time
	ResumedAt  time.Time // when a person last retried it or answered its question; zero if never
	FinishedAt time.Time
}

// CurrentStep returns the step named by o.Step. If the steps were not loaded, it returns a pending step of that name.
func (o Operation) CurrentStep() OperationStep {
	for _, s := range o.Steps {
		if s.Name == o.Step {
			return s
		}
	}
	return OperationStep{Name: o.Step, State: Pending}
}

// wordWithDigit matches the parts of an error text that differ between servers: addresses, disks, sizes, times.
var wordWithDigit = regexp.MustCompile(`[^\s]*[0-9][^\s]*`)

// StopKey returns the same key for operations that failed with the same cause code, at any step, or ask for the same type of answer.
// Failures without a code, such as an earlier release left, are compared by their text with the server-specific parts removed.
func (o Operation) StopKey(serverNames ...string) string {
	prefix := fmt.Sprint(o.Kind, o.State, o.Step)
	switch q := o.Question; {
	case o.State == Asking:
		return fmt.Sprint(prefix, q.BulkAnswer(), q.IsDiskChoice(), q.RequireAll, len(q.Disks) > 0)
	case o.Cause.Code != "":
		return fmt.Sprint(o.Kind, o.State, o.Cause.Code)
	}
	text := o.Error
	for _, name := range serverNames {
		if name != "" {
			text = maskName(text, name)
		}
	}
	return fmt.Sprint(prefix, wordWithDigit.ReplaceAllString(text, "0"))
}

// hostLike matches a word that may be the name of a server, with or without a domain.
var hostLike = regexp.MustCompile(`[\w.-]+`)

// maskName replaces a server's name in text with "0", unless it is only part of another name.
func maskName(text, name string) string {
	if hostLike.FindString(name) != name { // it is several words
		return strings.ReplaceAll(text, name, "0")
	}
	return hostLike.ReplaceAllStringFunc(text, func(word string) string {
		if rest, found := strings.CutPrefix(word, name); found && (rest == "" || rest[0] == '.') {
			return "0" + rest
		}
		return word
	})
}

type OperationStep struct {
	Name       string
	State      OperationState // Pending, Running, Waiting, Asking, Succeeded, Failed, Cancelled or Skipped
	Attempts   int
	StartedAt  time.Time
	FinishedAt time.Time
	Error      string
	NotNeeded  bool // it succeeded without running, like the reboot of an apply that needs none
}

// WasSkipped reports whether the step did not run: a user skipped it, or it was not needed.
func (s OperationStep) WasSkipped() bool {
	return s.State == Skipped || s.State == Succeeded && s.NotNeeded
}

// LogLine is a line of an operation's log.
type LogLine struct {
	Seq   int64 // ordered within its operation
	At    time.Time
	Step  string
	Level string // "info", "warn" or "error"
	Text  string
}
