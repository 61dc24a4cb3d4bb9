package workflow

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Pause is what Wait and WaitUntil return: not a failure, but the reason and the time of the next look.
type Pause struct {
	what      string
	again     time.Duration
	until     time.Time
	within    time.Duration
	meanwhile string
	advice    fleet.Advice
	cause     fleet.Cause
}

// Wait says that the world is not ready and the step should look again after this time. what is read by people:
// "rescue system to answer SSH".
func Wait(what string, again time.Duration) *Pause { return &Pause{what: what, again: again} }

// WaitUntil says that the step should look again at this time.
func WaitUntil(what string, at time.Time) *Pause { return &Pause{what: what, until: at} }

// Within makes the operation fail once the step has been waiting (for whatever) this long. Waits without a limit do not count, and whatever
// waits after one has its whole time.
func (p *Pause) Within(d time.Duration) *Pause {
	c := *p
	c.within = d
	return &c
}

// Meanwhile says what a person can do while the step waits, as a sentence without its full stop. It is no part of the error when the wait took too
// long: who reads that has other ways.
func (p *Pause) Meanwhile(text string) *Pause {
	c := *p
	c.meanwhile = text
	return &c
}

// WithHint says what a person can do when the wait took too long, as fleet.Error has it.
func (p *Pause) WithHint(format string, args ...any) *Pause {
	c := *p
	c.advice = fleet.Advicef(format, args...)
	return &c
}

// Because is why the operation failed, as data, when the wait took too long.
func (p *Pause) Because(cause fleet.Cause) *Pause {
	c := *p
	c.cause = cause
	return &c
}

// Error says what is waited for.
func (p *Pause) Error() string { return "waiting for " + p.what }

type question struct{ fleet.Question }

func (q *question) Error() string { return "asking: " + q.Text }

// Ask stops the operation until a person answers; the step then runs again and finds Run.Answer.
func Ask(q fleet.Question) error { return &question{q} }

type permanent struct{ err error }

func (p *permanent) Error() string { return p.err.Error() }
func (p *permanent) Unwrap() error { return p.err }

// Permanent makes err fail the operation at once, whatever its kind. Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanent{err: err}
}

type retry struct {
	err   error
	after time.Duration
	// next of how many attempts; 0: the engine counts.
	next, of int
}

func (r *retry) Error() string { return r.err.Error() }
func (r *retry) Unwrap() error { return r.err }

// Retry makes the step run again after this time, instead of a backoff of the engine's choice. It counts as a
// failed attempt all the same. Retry(nil, …) is nil.
func Retry(err error, after time.Duration) error {
	if err == nil {
		return nil
	}
	return &retry{err: err, after: after}
}

// RetryCounted is Retry for a step that counts its attempts itself, because it waits in between: this was the one before next.
func RetryCounted(err error, after time.Duration, next, of int) error {
	if err == nil {
		return nil
	}
	return &retry{err: err, after: after, next: next, of: of}
}

// memo is what the engine remembers about the step an operation stands at; it is kept among its values.
type memo struct {
	Errors  int                  `json:"errors,omitempty"` // failed attempts in a row
	Waiting time.Time            `json:"waiting,omitzero"` // since when the step waits
	Limited time.Time            `json:"limited,omitzero"` // since when it does so with a limit; zero: its last wait has none
	Same    time.Time            `json:"same,omitzero"`    // since when it waits for the same thing
	Ending  fleet.OperationState `json:"ending,omitempty"` // what it becomes once its clean-up ran
}

// longestGap is how late a look may be before it counts as a time when nobody looked.
const longestGap = time.Minute

// resumed takes the time off a wait in which nobody looked, because no replica ran: a machine must not be given up at
// the first look after it.
func (m memo) resumed(due, now time.Time) memo {
	if late := now.Sub(due); !due.IsZero() && late > longestGap {
		return m.without(late)
	}
	return m
}

// without takes a time off a wait.
func (m memo) without(d time.Duration) memo {
	for _, since := range []*time.Time{&m.Waiting, &m.Limited, &m.Same} {
		if !since.IsZero() {
			*since = since.Add(d)
		}
	}
	return m
}

// outcome is what becomes of an operation after a step returned.
type outcome struct {
	state      fleet.OperationState // Succeeded (the step, not the operation), Waiting, Asking or Failed
	until      time.Time            // while Waiting
	waitingFor string
	question   fleet.Question
	err        error // why it failed, or is tried again
	hint       string
	cause      fleet.Cause
	memo       memo
}

// policy is the part of Options that decides about errors and waits.
type policy struct {
	maxAttempts int
	backoff     time.Duration // the first; doubles
	maxBackoff  time.Duration
	interval    func(requested, unchanged time.Duration) time.Duration // may be nil
}

const shortestWait = 10 * time.Millisecond

// decide turns what a step returned into what becomes of the operation. It acts on nothing.
func (p policy) decide(err error, m memo, now time.Time) outcome {
	out := p.choose(err, m, now)
	if part := out.until.Sub(out.until.Truncate(time.Millisecond)); part > 0 { // as databases keep it, and not earlier
		out.until = out.until.Add(time.Millisecond - part)
	}
	return out
}

func (p policy) choose(err error, m memo, now time.Time) outcome {
	if err == nil {
		return outcome{state: fleet.Succeeded}
	}
	if pause, ok := errors.AsType[*Pause](err); ok {
		return pause.outcome(m, now, p.interval)
	}

	if q, ok := errors.AsType[*question](err); ok {
		return outcome{state: fleet.Asking, question: q.Question}
	}
	if isPermanent(err) {
		return failed(err)
	}

	if at, what := passes(err); at.After(now) {
		m = m.without(at.Sub(now)) // an hour without calls is no hour of looking
		m.Errors = 0
		return outcome{
			state: fleet.Waiting, until: at, waitingFor: what, err: err,
			hint: fleet.HintOf(err), cause: fleet.CauseOf(err), memo: m,
		}
	}

	m.Errors++
	if m.Errors >= p.maxAttempts {
		return failed(err)
	}
	next, of := m.Errors+1, p.maxAttempts
	if r, ok := errors.AsType[*retry](err); ok && r.of > 0 {
		next, of = r.next, r.of
	}
	return outcome{
		state: fleet.Waiting, until: now.Add(p.delay(err, m.Errors)), err: err, hint: fleet.HintOf(err), cause: fleet.CauseOf(err), memo: m,
		waitingFor: fmt.Sprintf("attempt %d of %d", next, of),
	}
}

func (p *Pause) outcome(m memo, now time.Time, interval func(requested, unchanged time.Duration) time.Duration) outcome {
	m.Errors = 0
	if m.Waiting.IsZero() {
		m.Waiting = now
	}
	switch {
	case p.within <= 0:
		m.Limited = time.Time{}
	case m.Limited.IsZero():
		m.Limited = now
	}
	if p.within > 0 && now.Sub(m.Limited) >= p.within {
		return failed(fleet.Errorf(fleet.Unavailable, "waited %s for %s", fleet.FormatDuration(p.within), p.what).WithHint("%s", p.advice).WithCause(p.cause))
	}
	if m.Same.IsZero() {
		m.Same = now
	}
	if interval == nil {
		interval = rarer
	}
	until := p.until
	if until.IsZero() {
		until = now.Add(max(interval(p.again, now.Sub(m.Same)), shortestWait))
	}
	return outcome{state: fleet.Waiting, until: until, waitingFor: p.text(), memo: m}
}

// text is what people read of a wait.
func (p *Pause) text() string {
	if p.meanwhile == "" {
		return p.what
	}
	return p.what + ". " + p.meanwhile
}

// rarer is when to look again at what has been the same for so long: it may stay so for hours, and each look asks nodes and writes. What was
// waited for is seen later by a sixtieth of that time, and by a minute at most.
func rarer(again, same time.Duration) time.Duration {
	return max(again, min(same/60, 6*again, time.Minute))
}

func failed(err error) outcome {
	return outcome{state: fleet.Failed, err: err, hint: fleet.HintOf(err), cause: fleet.CauseOf(err)}
}

func isPermanent(err error) bool {
	if _, ok := errors.AsType[*permanent](err); ok {
		return true
	}
	if _, ok := errors.AsType[*retry](err); ok {
		return false
	}
	switch fleet.KindOf(err) {
	case fleet.Invalid, fleet.Refused, fleet.NotFound, fleet.Forbidden, fleet.Unauthorized:
		return true
	}
	return false
}

// passes finds when an error is over by itself, and what is waited for until then: a used-up budget, if it does not say. Zero if
// nobody knows.
func passes(err error) (at time.Time, what string) {
	var known interface{ RetryAt() time.Time }
	if !errors.As(err, &known) {
		return time.Time{}, ""
	}
	var says interface{ WaitsFor() string }
	if errors.As(err, &says) {
		return known.RetryAt(), says.WaitsFor()
	}
	return known.RetryAt(), "the rate budget to come back"
}

// delay is how long to wait before the next attempt: what Retry says, or exponential with a jitter of a fifth, so
// that a hundred operations that failed together do not come back together.
func (p policy) delay(err error, errs int) time.Duration {
	if r, ok := errors.AsType[*retry](err); ok {
		return max(r.after, shortestWait)
	}
	d := min(p.backoff<<min(errs-1, 16), p.maxBackoff)
	return d + time.Duration((rand.Float64()-0.5)*0.4*float64(d))
}
