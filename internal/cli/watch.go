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

// watched is an operation to follow, from after the line of this number.
type watched struct {
	client.Operation
	after int64
}

// watch follows operations until all are over, showing on stderr what happens, and leaves in them how they ended.
func (p *program) watch(ctx context.Context, c *client.Client, ops []watched) error {
	s := newScreen(p.err)
	for _, o := range ops {
		s.width = max(s.width, len(o.Subject()))
	}
	problems := make([]error, len(ops))
	var followers sync.WaitGroup
	for i := range ops {
		followers.Go(func() {
			id, subject := ops[i].ID, ops[i].Subject()
			problems[i] = c.Follow(ctx, id, ops[i].after, func(e client.Event) {
				if e.Operation != nil {
					ops[i].Operation = *e.Operation
				}
				s.event(id, subject, e)
			})
		})
	}

	followers.Wait()
	s.close()
	if ctx.Err() != nil {
		if _, late := errors.AsType[*overdue](context.Cause(ctx)); !late {
			fmt.Fprintf(p.err, "the work continues; follow it: %s\n", following(ops))
		}
		return context.Cause(ctx)
	}
	return errors.Join(problems...)
}

// screen shows what happens to operations: lines that stay, and on a terminal one line below them that changes.
type screen struct {
	w     io.Writer
	live  bool
	width int // of the names

	mu      sync.Mutex
	seen    map[string]client.Operation
	held    map[string]client.LogLine // the last line of an operation, while what follows may say the same
	order   []string
	status  string // what stands on the changing line
	lost    outage
	columns func() int
}

func newScreen(w io.Writer) *screen {
	s := &screen{w: w, seen: map[string]client.Operation{}, held: map[string]client.LogLine{}, columns: func() int { return 80 }}
	if columnsOf(w) > 0 && os.Getenv("TERM") != "dumb" {
		s.live, s.columns = true, func() int { return columnsOf(w) }
	}
	return s
}

// event shows one thing that happened to one operation.
func (s *screen) event(id, subject string, e client.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if told := s.lost.hear(id, e); told != "" {
		s.line(time.Now(), "", told)
	}
	switch {
	case e.Line != nil && (e.Line.Level == "error" || strings.HasPrefix(e.Line.Text, askedInLog)):
		s.release(id, subject)
		s.held[id] = *e.Line
	case e.Line != nil:
		s.release(id, subject)
		s.line(e.Line.At, subject, level(e.Line.Level)+e.Line.Text)
	case e.Operation != nil:
		held := s.held[id]
		if held.Text == e.Operation.Error || held.Text == askedInLog+e.Operation.Question {
			delete(s.held, id) // the question is shown now, the error at the end
		}
		if !e.Operation.UpdatedAt.Before(held.At) { // a state from before the line may still be on its way
			s.release(id, subject)
		}
		s.change(id, subject, *e.Operation)
	}
	s.redraw()
}

// askedInLog is how the log begins a question.
const askedInLog = "asking: "

// release shows the line that was held back.
func (s *screen) release(id, subject string) {
	if l, ok := s.held[id]; ok {
		delete(s.held, id)
		s.line(l.At, subject, level(l.Level)+l.Text)
	}
}

// outage remembers which operations cannot be followed at the moment: the connection to the manager is one for all.
type outage map[string]bool

// hear gives what to say when the connection is lost, and when it is back; "" if neither is new.
func (o *outage) hear(id string, e client.Event) string {
	before := len(*o)
	if e.Lost == nil {
		if delete(*o, id); before > 0 && len(*o) == 0 {
			return "connected to the manager again; nothing was missed"
		}
		return ""
	}
	if *o == nil {
		*o = outage{}
	}
	if (*o)[id] = true; before > 0 {
		return ""
	}
	return "connection to the manager lost, trying again; the work continues: " + e.Lost.Error()
}

// level names what is not usual.
func level(l string) string {
	if l == "info" || l == "" {
		return ""
	}
	return l + ": "
}

// change tells what is new about an operation.
func (s *screen) change(id, subject string, o client.Operation) {
	was, known := s.seen[id]
	if !known {
		s.order = append(s.order, id)
	}
	if o.State == client.Running && o.Step == was.Step && o.WaitingFor == "" {
		o.WaitingFor = was.WaitingFor // it looks whether the wait is over; the changing line would flicker
	}
	s.seen[id] = o
	at := o.UpdatedAt
	if o.Step != "" && o.Step != was.Step && !o.Final() {
		s.line(at, subject, "— "+o.Step)
	}
	switch {
	case o.State == client.Asking && (was.State != o.State || was.Question != o.Question):
		s.line(at, subject, "asks: "+o.Question)
		s.line(at, subject, "answer with: talos-manager operation approve "+o.ID+" --answer …")
	case o.Final() && was.State != o.State:
		text := o.State + " after " + short(o.FinishedAt.Sub(o.CreatedAt))
		if o.Outcome != "" {
			text += ": " + o.Outcome
		}
		s.line(at, subject, text)
	}
}

func (s *screen) line(at time.Time, subject, text string) {
	s.wipe()
	fmt.Fprintf(s.w, "%s  %-*s  %s\n", at.Local().Format(time.TimeOnly), s.width, subject, strings.ReplaceAll(strings.TrimRight(printable(text), "\n"), "\n", "\n          "))
}

func (s *screen) wipe() {
	if s.status != "" {
		fmt.Fprint(s.w, "\r\x1b[K")
		s.status = ""
	}
}

// redraw writes the changing line: how many are under way, and what the first of them does.
func (s *screen) redraw() {
	if !s.live {
		return
	}
	var parts []string
	for _, id := range s.order {
		if o := s.seen[id]; !o.Final() {
			parts = append(parts, strings.TrimSpace(o.Subject()+" "+doing(o)))
		}
	}
	if len(parts) == 0 {
		s.wipe()
		return
	}
	text := []rune(printable(fmt.Sprintf("%d of %d under way: %s", len(parts), len(s.order), strings.Join(parts, " · "))))
	if most := s.columns() - 1; len(text) > most {
		text = append(text[:most-1], '…')
	}
	if s.status != string(text) {
		s.wipe()
		s.status = string(text)
		fmt.Fprint(s.w, s.status)
	}
}

// doing says in a few words what an operation does now.
func doing(o client.Operation) string {
	switch {
	case o.State == client.Asking:
		return "asks a question"
	case percent(o) != "" && o.WaitingFor != "" && !o.Final(): // it says how fast it is, and how long it will take
		return percent(o) + ", waits for " + o.WaitingFor
	case percent(o) != "" && !o.Final():
		return o.Step + " " + percent(o)
	case o.WaitingFor != "" && (o.State == client.Waiting || o.State == client.Running):
		return "waits for " + o.WaitingFor
	case o.Step != "":
		return o.Step
	}
	return o.State
}

func (s *screen) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wipe()
}
