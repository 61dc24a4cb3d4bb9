// Package progress follows operations for a command: View prints their steps and logs, and Asker prompts for the input
// that they need. It starts no operation.
package progress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// Operation is an operation to follow, starting after the log line AfterSeq.
type Operation struct {
	client.Operation
	AfterSeq int64
}

// Err is like client.Operation.Err, but names the step by its title.
func (o Operation) Err() error {
	o.Step = verb.StepTitle(o.Step)
	return o.Operation.Err()
}

// IDs returns the IDs of ops.
func IDs(ops []Operation) []string {
	return lists.Map(ops, func(o Operation) string { return o.ID })
}

// LastLogSeq returns the number of an operation's last log line, or 0.
func LastLogSeq(ctx context.Context, c *client.Client, id string) (int64, error) {
	log, err := c.OperationLog(ctx, id, 0)
	if err != nil || len(log.Items) == 0 {
		return 0, err
	}
	return log.Items[len(log.Items)-1].Seq, nil
}

// View prints the progress of operations as permanent lines. On a terminal it also keeps a status line below them.
type View struct {
	w            io.Writer
	isTerminal   bool
	subjectWidth int // of the column of subjects
	// Summarize, if set, replaces the log and the steps. It returns the line for a change of an operation, or "".
	Summarize  func(client.Operation) string
	HiddenStep string // if set, the log of this step is not shown

	mu        sync.Mutex
	lastState map[string]client.Operation
	heldLines map[string]client.LogLine // an operation's last error, held back in case its state repeats it
	shownStep map[string]string         // an operation's last step that has a line
	order     []string
	status    string // current text of the status line
	outages   OutageTracker
	columns   func() int
}

// NewView returns a view that prints to w.
func NewView(w io.Writer) *View {
	v := &View{
		w: w, lastState: map[string]client.Operation{}, heldLines: map[string]client.LogLine{}, shownStep: map[string]string{},
		columns: func() int { return 80 },
	}
	if term.Width(w) > 0 && os.Getenv("TERM") != "dumb" {
		v.isTerminal, v.columns = true, func() int { return term.Width(w) }
	}
	return v
}

// Follow shows operations until they or ctx end, and passes each event to onEvent, concurrently. It updates ops, so that another
// call continues where this one ended.
func (v *View) Follow(ctx context.Context, c *client.Client, ops []Operation, onEvent func(client.Event)) error {
	for _, o := range ops {
		v.WidenSubjects(o.Subject())
	}
	problems := make([]error, len(ops))
	var followers sync.WaitGroup
	for i := range ops {
		followers.Go(func() {
			id, subject := ops[i].ID, ops[i].Subject()
			problems[i] = c.Follow(ctx, id, ops[i].AfterSeq, func(e client.Event) {
				if e.Operation != nil {
					ops[i].Operation = *e.Operation
				}
				if e.Line != nil {
					ops[i].AfterSeq = e.Line.Seq
				}
				if isHidden := e.Line != nil && v.HiddenStep != "" && e.Line.Step == v.HiddenStep; !isHidden {
					v.handleEvent(id, subject, e)
				}
				onEvent(e)
			})
		})
	}

	followers.Wait()
	v.Close()
	return errors.Join(problems...)
}

// WidenSubjects makes the column of subjects wide enough for subject.
func (v *View) WidenSubjects(subject string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.subjectWidth = max(v.subjectWidth, len(subject))
}

// Note prints a line that comes from no operation.
func (v *View) Note(subject, text string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.printLine(time.Now(), subject, text)
	v.redrawStatus()
}

func (v *View) handleEvent(id, subject string, e client.Event) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if message := v.outages.Observe(id, e); message != "" {
		v.printLine(time.Now(), "", message)
	}
	switch {
	case e.Line != nil && v.Summarize != nil:
	case e.Line != nil:
		v.flushHeldLine(id, subject)
		v.printStep(e.Line.At, id, subject, e.Line.Step)
		if e.Line.Level == "error" {
			v.heldLines[id] = *e.Line
		} else if !strings.HasPrefix(e.Line.Text, questionPrefix) {
			v.printLine(e.Line.At, subject, LevelPrefix(e.Line.Level)+e.Line.Text)
		}
	case e.Operation != nil:
		held := v.heldLines[id]
		if held.Text == e.Operation.Error {
			delete(v.heldLines, id) // it is printed at the end
		}
		if !e.Operation.UpdatedAt.Before(held.At) { // a state older than the line may still arrive
			v.flushHeldLine(id, subject)
		}
		v.printStateChange(id, subject, *e.Operation)
	}
	v.redrawStatus()
}

// questionPrefix starts the log line of a question. The view leaves it to Asker.
const questionPrefix = "asking: "

// printStep prints the name of a step once. It is called when the step logs, waits or makes progress, so that a step with nothing
// to do is not listed.
func (v *View) printStep(at time.Time, id, subject, step string) {
	if step != "" && step != v.shownStep[id] {
		v.shownStep[id] = step
		v.printLine(at, subject, "— "+verb.StepTitle(step))
	}
}

func (v *View) flushHeldLine(id, subject string) {
	if l, ok := v.heldLines[id]; ok {
		delete(v.heldLines, id)
		v.printLine(l.At, subject, LevelPrefix(l.Level)+l.Text)
	}
}

// OutageTracker holds the operations whose connection to the manager is down, so that an outage is reported once for all of them.
type OutageTracker map[string]bool

// Observe returns a message when the first connection is lost or the last one is restored, and "" otherwise.
func (o *OutageTracker) Observe(id string, e client.Event) string {
	before := len(*o)
	if e.Lost == nil {
		if delete(*o, id); before > 0 && len(*o) == 0 {
			return "reconnected to the manager; nothing was missed"
		}
		return ""
	}
	if *o == nil {
		*o = OutageTracker{}
	}
	if (*o)[id] = true; before > 0 {
		return ""
	}
	return "connection to the manager lost, reconnecting; the work continues: " + e.Lost.Error()
}

// LevelPrefix returns "LEVEL: ", or "" for info.
func LevelPrefix(level string) string {
	if level == "info" || level == "" {
		return ""
	}
	return level + ": "
}

func (v *View) printStateChange(id, subject string, o client.Operation) {
	previous, known := v.lastState[id]
	if !known {
		v.order = append(v.order, id)
	}
	if o.State == client.Running && o.Step == previous.Step && o.WaitingFor == "" {
		o.WaitingFor = previous.WaitingFor // it is only rechecking; keep the status line from flickering
	}
	v.lastState[id] = o
	at := o.UpdatedAt
	if v.Summarize != nil {
		if text := v.Summarize(o); text != "" {
			v.printLine(at, subject, text)
		}
		return
	}

	if o.Progress != nil && !o.Final() && !isBehind(o, v.shownStep[id]) {
		v.printStep(at, id, subject, o.Step)
	}
	if o.Final() && previous.State != o.State {
		text := o.State + " after " + term.FormatDuration(o.FinishedAt.Sub(o.CreatedAt))
		if o.Outcome != "" {
			text += ": " + o.Outcome
		}
		v.printLine(at, subject, text)
	}
}

// isBehind reports whether a state is from before a step. The manager reads the state first, so the log may be ahead of it.
func isBehind(o client.Operation, step string) bool {
	index := func(name string) int {
		return slices.IndexFunc(o.Steps, func(s client.Step) bool { return s.Name == name })
	}
	return index(o.Step) < index(step)
}

func (v *View) printLine(at time.Time, subject, text string) {
	v.clearStatus()
	fmt.Fprintf(v.w, "%s  %-*s  %s\n", at.Local().Format(time.TimeOnly), v.subjectWidth, subject, strings.ReplaceAll(strings.TrimRight(term.StripControlChars(text), "\n"), "\n", "\n          "))
}

func (v *View) clearStatus() {
	if v.status != "" {
		fmt.Fprint(v.w, "\r\x1b[K")
		v.status = ""
	}
}

// redrawStatus rewrites the status line with the number of running operations and their activities.
func (v *View) redrawStatus() {
	if !v.isTerminal {
		return
	}
	var parts []string
	for _, id := range v.order {
		if o := v.lastState[id]; !o.Final() {
			if o.Step != v.shownStep[id] {
				o.Step = "" // it may have nothing to do
			}
			parts = append(parts, strings.TrimSpace(o.Subject()+" "+describeActivity(o)))
		}
	}
	if len(parts) == 0 {
		v.clearStatus()
		return
	}
	text := []rune(term.StripControlChars(fmt.Sprintf("%d of %d in progress: %s", len(parts), len(v.order), strings.Join(parts, " · "))))
	if maxWidth := v.columns() - 1; len(text) > maxWidth {
		text = append(text[:maxWidth-1], '…')
	}
	if v.status != string(text) {
		v.clearStatus()
		v.status = string(text)
		fmt.Fprint(v.w, v.status)
	}
}

func describeActivity(o client.Operation) string {
	switch {
	case o.State == client.Asking:
		return "needs input"
	case FormatPercent(o) != "" && o.WaitingFor != "" && !o.Final(): // WaitingFor then has the speed and the remaining time
		return FormatPercent(o) + ", waiting for " + o.WaitingFor
	case FormatPercent(o) != "" && !o.Final():
		return verb.StepTitle(o.Step) + " " + FormatPercent(o)
	case o.WaitingFor != "" && (o.State == client.Waiting || o.State == client.Running):
		return "waiting for " + o.WaitingFor
	case o.Step != "":
		return verb.StepTitle(o.Step)
	}
	return o.State
}

// Close removes the status line.
func (v *View) Close() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.clearStatus()
}

// FormatPercent returns the current step's progress, or "" if it is unknown.
func FormatPercent(o client.Operation) string {
	if pr := o.Progress; pr != nil && pr.Total > 0 {
		return fmt.Sprintf("%d%%", 100*min(pr.Done, pr.Total)/pr.Total)
	}
	return ""
}

// FollowCommand returns the command line that follows the operations again.
func FollowCommand(ids []string) string {
	if len(ids) == 1 {
		return "talos-manager operation logs " + ids[0] + " --follow"
	}
	return "talos-manager operation list --state active"
}
