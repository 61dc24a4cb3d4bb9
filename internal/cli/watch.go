package cli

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
)

// watchedOperation is an operation to follow, starting after the log line afterSeq.
type watchedOperation struct {
	client.Operation
	afterSeq int64
}

func operationIDsOf(ops []watchedOperation) []string {
	return lists.Map(ops, func(o watchedOperation) string { return o.ID })
}

// lastLogSeq returns the number of an operation's last log line, or 0.
func lastLogSeq(ctx context.Context, c *client.Client, id string) (int64, error) {
	log, err := c.OperationLog(ctx, id, 0)
	if err != nil || len(log.Items) == 0 {
		return 0, err
	}
	return log.Items[len(log.Items)-1].Seq, nil
}

// watchOperations follows operations to their end and shows the progress on stderr. It updates ops with their final state.
func (p *program) watchOperations(ctx context.Context, c *client.Client, ops []watchedOperation) error {
	view, ids := newProgressView(p.Err), operationIDsOf(ops)
	err := p.followAndAsk(ctx, c, ids, func(ctx context.Context, onEvent func(client.Event)) error { return view.follow(ctx, c, ops, onEvent) })
	if ctx.Err() != nil {
		if _, timedOut := errors.AsType[*waitTimeoutError](context.Cause(ctx)); !timedOut {
			fmt.Fprintf(p.Err, "the work continues; follow it: %s\n", followCommand(ids))
		}
		return context.Cause(ctx)
	}
	return err
}

// progressView prints the progress of operations as permanent lines. On a terminal it also keeps a status line below them.
type progressView struct {
	w            io.Writer
	isTerminal   bool
	subjectWidth int // of the column of subjects
	// summarize, if set, replaces the log and the steps. It returns the line for a change of an operation, or "".
	summarize  func(client.Operation) string
	hiddenStep string // if set, the log of this step is not shown

	mu        sync.Mutex
	lastState map[string]client.Operation
	heldLines map[string]client.LogLine // an operation's last error, held back in case its state repeats it
	shownStep map[string]string         // an operation's last step that has a line
	order     []string
	status    string // current text of the status line
	outages   outageTracker
	columns   func() int
}

func newProgressView(w io.Writer) *progressView {
	v := &progressView{
		w: w, lastState: map[string]client.Operation{}, heldLines: map[string]client.LogLine{}, shownStep: map[string]string{},
		columns: func() int { return 80 },
	}
	if term.Width(w) > 0 && os.Getenv("TERM") != "dumb" {
		v.isTerminal, v.columns = true, func() int { return term.Width(w) }
	}
	return v
}

// follow shows operations until they or ctx end, and passes each event to onEvent, concurrently. It updates ops, so that another
// call continues where this one ended.
func (v *progressView) follow(ctx context.Context, c *client.Client, ops []watchedOperation, onEvent func(client.Event)) error {
	for _, o := range ops {
		v.widenSubjects(o.Subject())
	}
	problems := make([]error, len(ops))
	var followers sync.WaitGroup
	for i := range ops {
		followers.Go(func() {
			id, subject := ops[i].ID, ops[i].Subject()
			problems[i] = c.Follow(ctx, id, ops[i].afterSeq, func(e client.Event) {
				if e.Operation != nil {
					ops[i].Operation = *e.Operation
				}
				if e.Line != nil {
					ops[i].afterSeq = e.Line.Seq
				}
				if isHidden := e.Line != nil && v.hiddenStep != "" && e.Line.Step == v.hiddenStep; !isHidden {
					v.handleEvent(id, subject, e)
				}
				onEvent(e)
			})
		})
	}

	followers.Wait()
	v.close()
	return errors.Join(problems...)
}

func (v *progressView) widenSubjects(subject string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.subjectWidth = max(v.subjectWidth, len(subject))
}

// note prints a line that comes from no operation.
func (v *progressView) note(subject, text string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.printLine(time.Now(), subject, text)
	v.redrawStatus()
}

func (v *progressView) handleEvent(id, subject string, e client.Event) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if message := v.outages.observe(id, e); message != "" {
		v.printLine(time.Now(), "", message)
	}
	switch {
	case e.Line != nil && v.summarize != nil:
	case e.Line != nil:
		v.flushHeldLine(id, subject)
		v.printStep(e.Line.At, id, subject, e.Line.Step)
		if e.Line.Level == "error" {
			v.heldLines[id] = *e.Line
		} else if !strings.HasPrefix(e.Line.Text, questionPrefix) {
			v.printLine(e.Line.At, subject, levelPrefix(e.Line.Level)+e.Line.Text)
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

// questionPrefix starts the log line of a question. The view leaves it to followAndAsk.
const questionPrefix = "asking: "

// printStep prints the name of a step once. It is called when the step logs, waits or makes progress, so that a step with nothing
// to do is not listed.
func (v *progressView) printStep(at time.Time, id, subject, step string) {
	if step != "" && step != v.shownStep[id] {
		v.shownStep[id] = step
		v.printLine(at, subject, "— "+step)
	}
}

func (v *progressView) flushHeldLine(id, subject string) {
	if l, ok := v.heldLines[id]; ok {
		delete(v.heldLines, id)
		v.printLine(l.At, subject, levelPrefix(l.Level)+l.Text)
	}
}

// outageTracker holds the operations whose connection to the manager is down, so that an outage is reported once for all of them.
type outageTracker map[string]bool

// observe returns a message when the first connection is lost or the last one is restored, and "" otherwise.
func (o *outageTracker) observe(id string, e client.Event) string {
	before := len(*o)
	if e.Lost == nil {
		if delete(*o, id); before > 0 && len(*o) == 0 {
			return "connected to the manager again; nothing was missed"
		}
		return ""
	}
	if *o == nil {
		*o = outageTracker{}
	}
	if (*o)[id] = true; before > 0 {
		return ""
	}
	return "connection to the manager lost, trying again; the work continues: " + e.Lost.Error()
}

// levelPrefix returns "LEVEL: ", or "" for info.
func levelPrefix(level string) string {
	if level == "info" || level == "" {
		return ""
	}
	return level + ": "
}

func (v *progressView) printStateChange(id, subject string, o client.Operation) {
	previous, known := v.lastState[id]
	if !known {
		v.order = append(v.order, id)
	}
	if o.State == client.Running && o.Step == previous.Step && o.WaitingFor == "" {
		o.WaitingFor = previous.WaitingFor // it is only rechecking; keep the status line from flickering
	}
	v.lastState[id] = o
	at := o.UpdatedAt
	if v.summarize != nil {
		if text := v.summarize(o); text != "" {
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

func (v *progressView) printLine(at time.Time, subject, text string) {
	v.clearStatus()
	fmt.Fprintf(v.w, "%s  %-*s  %s\n", at.Local().Format(time.TimeOnly), v.subjectWidth, subject, strings.ReplaceAll(strings.TrimRight(term.StripControlChars(text), "\n"), "\n", "\n          "))
}

func (v *progressView) clearStatus() {
	if v.status != "" {
		fmt.Fprint(v.w, "\r\x1b[K")
		v.status = ""
	}
}

// redrawStatus rewrites the status line with the number of running operations and their activities.
func (v *progressView) redrawStatus() {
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
	text := []rune(term.StripControlChars(fmt.Sprintf("%d of %d under way: %s", len(parts), len(v.order), strings.Join(parts, " · "))))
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
		return "asks a question"
	case formatPercent(o) != "" && o.WaitingFor != "" && !o.Final(): // WaitingFor then has the speed and the remaining time
		return formatPercent(o) + ", waits for " + o.WaitingFor
	case formatPercent(o) != "" && !o.Final():
		return o.Step + " " + formatPercent(o)
	case o.WaitingFor != "" && (o.State == client.Waiting || o.State == client.Running):
		return "waits for " + o.WaitingFor
	case o.Step != "":
		return o.Step
	}
	return o.State
}

func (v *progressView) close() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.clearStatus()
}
