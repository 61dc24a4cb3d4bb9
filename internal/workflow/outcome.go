package workflow

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Pause is the error that Wait and WaitUntil return. It is not a failure: it holds the reason for the wait and the time of the next check.
type Pause struct {
	reason   string
	interval time.Duration
	until    time.Time
	timeout  time.Duration
	attempts int           // how often the timeout may expire
	rest     time.Duration // between two attempts
	note     string
	advice   fleet.Advice
	cause    fleet.Cause
}

// Wait makes the step run again after interval, because the condition it needs is not met yet. reason is shown to people, e.g.
// "rescue system to answer SSH".
func Wait(reason string, interval time.Duration) *Pause {
	return &Pause{reason: reason, interval: interval}
}

// WaitUntil makes the step run again at the given time.
func WaitUntil(reason string, at time.Time) *Pause { return &Pause{reason: reason, until: at} }

// WithTimeout fails the operation once the step has been waiting for d, for any reason. Waits without a timeout do not count,
// and reset the clock.
func (p *Pause) WithTimeout(d time.Duration) *Pause {
	c := *p
	c.timeout = d
	return &c
}

// WithAttempts makes the step start its wait again after the timeout, until it has waited n times. It rests between two attempts.
func (p *Pause) WithAttempts(n int, rest time.Duration) *Pause {
	c := *p
	c.attempts, c.rest = n, rest
	return &c
}

// WithNote adds what a person can do during the wait, as a sentence without a full stop. The note is omitted from the timeout
// error, where other remedies apply.
func (p *Pause) WithNote(text string) *Pause {
	c := *p
	c.note = text
	return &c
}

// WithHint sets the hint of the timeout error, like fleet.Error's.
func (p *Pause) WithHint(format string, args ...any) *Pause {
	c := *p
	c.advice = fleet.Advicef(format, args...)
	return &c
}

// WithCause sets the structured cause of the timeout error.
func (p *Pause) WithCause(cause fleet.Cause) *Pause {
	c := *p
	c.cause = cause
	return &c
}

func (p *Pause) Error() string { return "waiting for " + p.reason }

type questionError struct{ fleet.Question }

func (q *questionError) Error() string { return "asking: " + q.Text }

// Ask stops the operation until a person answers. The step then runs again and reads Run.Answer.
func Ask(q fleet.Question) error { return &questionError{q} }

type permanentError struct{ err error }

func (p *permanentError) Error() string { return p.err.Error() }
func (p *permanentError) Unwrap() error { return p.err }

// Permanent makes err fail the operation at once, regardless of its kind. Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err: err}
}

type retryError struct {
	err   error
	after time.Duration
	// next is the number of the coming attempt, out of total. If total is 0, the engine counts.
	next, total int
}

func (r *retryError) Error() string { return r.err.Error() }
func (r *retryError) Unwrap() error { return r.err }

// Retry makes the step run again after the given delay instead of the engine's backoff. It still counts as a failed attempt.
// Retry(nil, …) is nil.
func Retry(err error, after time.Duration) error {
	if err == nil {
		return nil
	}
	return &retryError{err: err, after: after}
}

// RetryCounted is Retry for a step that counts its own attempts, because it waits between them. next is the number of the coming attempt.
func RetryCounted(err error, after time.Duration, next, total int) error {
	if err == nil {
		return nil
	}
	return &retryError{err: err, after: after, next: next, total: total}
}

// stepState is the engine's own state for the current step. It is stored among the operation's values.
type stepState struct {
	Errors          int                  `json:"errors,omitempty"`   // consecutive failed attempts
	Timeouts        int                  `json:"timeouts,omitempty"` // expired waits; see Pause.WithAttempts
	WaitingSince    time.Time            `json:"waiting,omitzero"`
	TimeoutSince    time.Time            `json:"limited,omitzero"` // zero if the last wait had no timeout
	SameReasonSince time.Time            `json:"same,omitzero"`
	FinalState      fleet.OperationState `json:"ending,omitempty"` // the state to enter after the clean-up
}

// downtimeThreshold is how late a check may be before the delay counts as downtime.
const downtimeThreshold = time.Minute

// excludeDowntime does not count time in which no replica ran as waiting time. Otherwise the first check after an outage could
// give up on a server.
func (s stepState) excludeDowntime(due, now time.Time) stepState {
	if late := now.Sub(due); !due.IsZero() && late > downtimeThreshold {
		return s.shiftedBy(late)
	}
	return s
}

// shiftedBy moves the start of each wait forward by d.
func (s stepState) shiftedBy(d time.Duration) stepState {
	for _, since := range []*time.Time{&s.WaitingSince, &s.TimeoutSince, &s.SameReasonSince} {
		if !since.IsZero() {
			*since = since.Add(d)
		}
	}
	return s
}

// outcome is the engine's decision after a step returns.
type outcome struct {
	state      fleet.OperationState // Succeeded (for the step only), Waiting, Asking or Failed
	until      time.Time            // if Waiting
	waitingFor string
	question   fleet.Question
	err        error // reason for the failure or retry
	hint       string
	cause      fleet.Cause
	stepState  stepState
}

// retryPolicy is the part of Options that decides about errors and waits.
type retryPolicy struct {
	maxAttempts int
	backoff     time.Duration // initial delay; doubles
	maxBackoff  time.Duration
	minTimeout  time.Duration
	interval    func(requested, unchanged time.Duration) time.Duration // may be nil
}

const minWait = 10 * time.Millisecond

// decide maps a step's result to an outcome. It has no side effects.
func (p retryPolicy) decide(err error, state stepState, now time.Time) outcome {
	out := p.classify(err, state, now)
	if part := out.until.Sub(out.until.Truncate(time.Millisecond)); part > 0 { // round up to database precision
		out.until = out.until.Add(time.Millisecond - part)
	}
	return out
}

func (p retryPolicy) classify(err error, state stepState, now time.Time) outcome {
	if err == nil {
		return outcome{state: fleet.Succeeded}
	}
	if pause, ok := errors.AsType[*Pause](err); ok {
		if pause.timeout > 0 {
			pause = pause.WithTimeout(max(pause.timeout, p.minTimeout))
		}
		return pause.toOutcome(state, now, p.interval)
	}

	if q, ok := errors.AsType[*questionError](err); ok {
		return outcome{state: fleet.Asking, question: q.Question}
	}
	if isPermanent(err) {
		return failedOutcome(err)
	}

	if at, reason := retryTime(err); at.After(now) {
		state = state.shiftedBy(at.Sub(now)) // time without API budget does not count toward the timeout
		state.Errors = 0
		return outcome{
			state: fleet.Waiting, until: at, waitingFor: reason, err: err,
			hint: fleet.HintOf(err), cause: fleet.CauseOf(err), stepState: state,
		}
	}

	state.Errors++
	if state.Errors >= p.maxAttempts {
		return failedOutcome(err)
	}
	next, total := state.Errors+1, p.maxAttempts
	if r, ok := errors.AsType[*retryError](err); ok && r.total > 0 {
		next, total = r.next, r.total
	}
	return outcome{
		state: fleet.Waiting, until: now.Add(p.retryDelay(err, state.Errors)), err: err, hint: fleet.HintOf(err), cause: fleet.CauseOf(err), stepState: state,
		waitingFor: fmt.Sprintf("attempt %d of %d", next, total),
	}
}

func (p *Pause) toOutcome(state stepState, now time.Time, interval func(requested, unchanged time.Duration) time.Duration) outcome {
	state.Errors = 0
	if state.WaitingSince.IsZero() {
		state.WaitingSince = now
	}
	switch {
	case p.timeout <= 0:
		state.TimeoutSince = time.Time{}
	case state.TimeoutSince.IsZero():
		state.TimeoutSince = now
	}
	if p.timeout > 0 && now.Sub(state.TimeoutSince) >= p.timeout {
		return p.timeoutOutcome(state, now)
	}
	if state.SameReasonSince.IsZero() {
		state.SameReasonSince = now
	}
	if interval == nil {
		interval = stretchInterval
	}
	until := p.until
	if until.IsZero() {
		until = now.Add(max(interval(p.interval, now.Sub(state.SameReasonSince)), minWait))
	}
	return outcome{state: fleet.Waiting, until: until, waitingFor: p.describe(), stepState: state}
}

// timeoutOutcome fails the step, or schedules its next attempt.
func (p *Pause) timeoutOutcome(state stepState, now time.Time) outcome {
	out := failedOutcome(fleet.Errorf(fleet.Unavailable, "timed out after %s waiting for %s", fleet.FormatDuration(p.timeout), p.reason).WithHint("%s", p.advice).WithCause(p.cause))
	if state.Timeouts++; state.Timeouts >= p.attempts {
		return out
	}
	state.TimeoutSince, state.SameReasonSince = time.Time{}, now
	out.state, out.until, out.stepState = fleet.Waiting, now.Add(max(p.rest, minWait)), state
	out.waitingFor = fmt.Sprintf("attempt %d of %d", state.Timeouts+1, p.attempts)
	return out
}

// describe returns the wait's reason and note.
func (p *Pause) describe() string {
	if p.note == "" {
		return p.reason
	}
	return p.reason + ". " + p.note
}

// stretchInterval slows the checks of a wait that has not changed for a long time. Such a wait may last hours, and each check
// queries nodes and writes. The interval grows to a sixtieth of the elapsed time, but to no more than six times its value or a
// minute.
func stretchInterval(interval, unchangedFor time.Duration) time.Duration {
	return max(interval, min(unchangedFor/60, 6*interval, time.Minute))
}

func failedOutcome(err error) outcome {
	return outcome{state: fleet.Failed, err: err, hint: fleet.HintOf(err), cause: fleet.CauseOf(err)}
}

func isPermanent(err error) bool {
	if _, ok := errors.AsType[*permanentError](err); ok {
		return true
	}
	if _, ok := errors.AsType[*retryError](err); ok {
		return false
	}
	switch fleet.KindOf(err) {
	case fleet.Invalid, fleet.Refused, fleet.NotFound, fleet.Forbidden, fleet.Unauthorized:
		return true
	}
	return false
}

// retryTime returns when an error will clear by itself, or the zero time if unknown. reason describes the wait, and defaults to
// an exhausted rate budget.
func retryTime(err error) (at time.Time, reason string) {
	var timed interface{ RetryAt() time.Time }
	if !errors.As(err, &timed) {
		return time.Time{}, ""
	}
	var waiter interface{ WaitsFor() string }
	if errors.As(err, &waiter) {
		return timed.RetryAt(), waiter.WaitsFor()
	}
	return timed.RetryAt(), "the rate limit to reset"
}

// retryDelay returns the delay given to Retry, or an exponential backoff. The backoff has 20% jitter, so that operations that
// failed together do not retry together.
func (p retryPolicy) retryDelay(err error, failures int) time.Duration {
	if r, ok := errors.AsType[*retryError](err); ok {
		return max(r.after, minWait)
	}
	d := min(p.backoff<<min(failures-1, 16), p.maxBackoff)
	return d + time.Duration((rand.Float64()-0.5)*0.4*float64(d))
}
