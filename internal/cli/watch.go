package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// watchedOperation is an operation to follow, starting after the log line afterSeq.
type watchedOperation struct {
	client.Operation
	afterSeq int64
}

// watchOperations follows operations to their end and shows the progress on stderr. It updates ops with their final state.
func (p *program) watchOperations(ctx context.Context, c *client.Client, ops []watchedOperation) error {
	s := newProgressView(p.err)
	for _, o := range ops {
		s.width = max(s.width, len(o.Subject()))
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
				s.handleEvent(id, subject, e)
			})
		})
	}

	followers.Wait()
	s.close()
	if ctx.Err() != nil {
		if _, late := errors.AsType[*waitTimeoutError](context.Cause(ctx)); !late {
			fmt.Fprintf(p.err, "the work continues; follow it: %s\n", followCommand(ops))
		}
		return context.Cause(ctx)
	}
	return errors.Join(problems...)
}

// progressView prints the progress of operations as permanent lines. On a terminal it also keeps a status line below them.
type progressView struct {
	w     io.Writer
	live  bool
	width int // of the column of subjects

	mu      sync.Mutex
	seen    map[string]client.Operation
	held    map[string]client.LogLine // an operation's last line, held back in case its state repeats it
	order   []string
	status  string // current text of the status line
	lost    outageTracker
	columns func() int
}

func newProgressView(w io.Writer) *progressView {
	s := &progressView{w: w, seen: map[string]client.Operation{}, held: map[string]client.LogLine{}, columns: func() int { return 80 }}
	if terminalWidth(w) > 0 && os.Getenv("TERM") != "dumb" {
		s.live, s.columns = true, func() int { return terminalWidth(w) }
	}
	return s
}

func (v *progressView) handleEvent(id, subject string, e client.Event) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if message := v.lost.observe(id, e); message != "" {
		v.printLine(time.Now(), "", message)
	}
	switch {
	case e.Line != nil && (e.Line.Level == "error" || strings.HasPrefix(e.Line.Text, questionPrefix)):
		v.flushHeldLine(id, subject)
		v.held[id] = *e.Line
	case e.Line != nil:
		v.flushHeldLine(id, subject)
		v.printLine(e.Line.At, subject, levelPrefix(e.Line.Level)+e.Line.Text)
	case e.Operation != nil:
		held := v.held[id]
		if held.Text == e.Operation.Error || held.Text == questionPrefix+e.Operation.Question {
			delete(v.held, id) // the question is printed now, the error at the end
		}
		if !e.Operation.UpdatedAt.Before(held.At) { // a state older than the line may still arrive
			v.flushHeldLine(id, subject)
		}
		v.printStateChange(id, subject, *e.Operation)
	}
	v.redrawStatus()
}

// questionPrefix starts the log line of a question.
const questionPrefix = "asking: "

func (v *progressView) flushHeldLine(id, subject string) {
	if l, ok := v.held[id]; ok {
		delete(v.held, id)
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
func levelPrefix(l string) string {
	if l == "info" || l == "" {
		return ""
	}
	return l + ": "
}

func (v *progressView) printStateChange(id, subject string, o client.Operation) {
	was, known := v.seen[id]
	if !known {
		v.order = append(v.order, id)
	}
	if o.State == client.Running && o.Step == was.Step && o.WaitingFor == "" {
		o.WaitingFor = was.WaitingFor // it is only rechecking; keep the status line from flickering
	}
	v.seen[id] = o
	at := o.UpdatedAt
	if o.Step != "" && o.Step != was.Step && !o.Final() {
		v.printLine(at, subject, "— "+o.Step)
	}
	switch {
	case o.State == client.Asking && (was.State != o.State || was.Question != o.Question):
		v.printLine(at, subject, "asks: "+o.Question)
		v.printLine(at, subject, "answer with: talos-manager operation approve "+o.ID+" --answer …")
	case o.Final() && was.State != o.State:
		text := o.State + " after " + formatDuration(o.FinishedAt.Sub(o.CreatedAt))
		if o.Outcome != "" {
			text += ": " + o.Outcome
		}
		v.printLine(at, subject, text)
	}
}

func (v *progressView) printLine(at time.Time, subject, text string) {
	v.clearStatus()
	fmt.Fprintf(v.w, "%s  %-*s  %s\n", at.Local().Format(time.TimeOnly), v.width, subject, strings.ReplaceAll(strings.TrimRight(stripControlChars(text), "\n"), "\n", "\n          "))
}

func (v *progressView) clearStatus() {
	if v.status != "" {
		fmt.Fprint(v.w, "\r\x1b[K")
		v.status = ""
	}
}

// redrawStatus rewrites the status line with the number of running operations and their activities.
func (v *progressView) redrawStatus() {
	if !v.live {
		return
	}
	var parts []string
	for _, id := range v.order {
		if o := v.seen[id]; !o.Final() {
			parts = append(parts, strings.TrimSpace(o.Subject()+" "+describeActivity(o)))
		}
	}
	if len(parts) == 0 {
		v.clearStatus()
		return
	}
	text := []rune(stripControlChars(fmt.Sprintf("%d of %d under way: %s", len(parts), len(v.order), strings.Join(parts, " · "))))
	if most := v.columns() - 1; len(text) > most {
		text = append(text[:most-1], '…')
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
