package workflow

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// temporaryError is an error that clears by itself.
type temporaryError struct {
	error
	until time.Time
}

func (e temporaryError) RetryAt() time.Time { return e.until }
func (e temporaryError) WaitsFor() string   { return "the address to be let in" }

func TestAWaitLastsAtLeastTheMinimumTimeout(t *testing.T) {
	p, start, pause := retryPolicy{minTimeout: time.Minute}, time.Now(), Wait("SSH", time.Second).WithTimeout(time.Second)
	for after, want := range map[time.Duration]fleet.OperationState{59 * time.Second: fleet.Waiting, time.Minute: fleet.Failed} {
		if got := p.decide(pause, stepState{TimeoutSince: start}, start.Add(after)).state; got != want {
			t.Errorf("after %s: %s, want %s", after, got, want)
		}
	}
}

func TestDecide(t *testing.T) {
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	p := retryPolicy{maxAttempts: 3, backoff: time.Second, maxBackoff: 4 * time.Second}
	for _, c := range []struct {
		reason string
		err    error
		memo   stepState
		state  fleet.OperationState
		after  time.Duration // until the next check; retries have 20% jitter
		what   string
		then   stepState
	}{
		{reason: "no error is success", state: fleet.Succeeded},
		{
			reason: "a wait is not a failure, and ends a row of them", err: Wait("SSH", 2*time.Second), memo: stepState{Errors: 2},
			state: fleet.Waiting, after: 2 * time.Second, what: "SSH", then: stepState{WaitingSince: now},
		},
		{
			reason: "a wrapped wait is one", err: fmt.Errorf("boot: %w", WaitUntil("the budget", now.Add(time.Hour))),
			state: fleet.Waiting, after: time.Hour, what: "the budget", then: stepState{WaitingSince: now},
		},
		{
			reason: "waiting is counted from its first look", err: Wait("SSH", time.Second).WithTimeout(time.Minute),
			memo: stepState{WaitingSince: now.Add(-59 * time.Second), TimeoutSince: now.Add(-59 * time.Second)}, state: fleet.Waiting, after: time.Second, what: "SSH",
			then: stepState{WaitingSince: now.Add(-59 * time.Second), TimeoutSince: now.Add(-59 * time.Second)},
		},
		{
			reason: "a wait that took its time fails", err: Wait("SSH", time.Second).WithTimeout(time.Minute),
			memo: stepState{WaitingSince: now.Add(-time.Hour), TimeoutSince: now.Add(-time.Minute)}, state: fleet.Failed,
		},
		{
			reason: "a wait with attempts left rests and starts again", err: Wait("Robot", time.Second).WithTimeout(time.Minute).WithAttempts(3, time.Hour),
			memo: stepState{Timeouts: 1, WaitingSince: now, TimeoutSince: now.Add(-time.Minute)}, state: fleet.Waiting, after: time.Hour, what: "attempt 3 of 3",
			then: stepState{Timeouts: 2, WaitingSince: now},
		},
		{
			reason: "its last attempt fails", err: Wait("Robot", time.Second).WithTimeout(time.Minute).WithAttempts(3, time.Hour),
			memo: stepState{Timeouts: 2, WaitingSince: now, TimeoutSince: now.Add(-time.Minute)}, state: fleet.Failed,
		},
		{
			reason: "two hours in a queue without a limit do not count", err: Wait("a node", time.Second).WithTimeout(time.Hour),
			memo: stepState{WaitingSince: now.Add(-2 * time.Hour)}, state: fleet.Waiting, after: time.Second, what: "a node",
			then: stepState{WaitingSince: now.Add(-2 * time.Hour), TimeoutSince: now},
		},
		{
			reason: "back in the queue, the next limit begins anew", err: Wait("its turn", time.Second),
			memo: stepState{WaitingSince: now.Add(-2 * time.Hour), TimeoutSince: now.Add(-time.Minute)}, state: fleet.Waiting, after: time.Second, what: "its turn",
			then: stepState{WaitingSince: now.Add(-2 * time.Hour)},
		},
		{
			reason: "it says what a person can do meanwhile", err: Wait("a node", time.Second).WithNote("To go on without it, cancel this"), state: fleet.Waiting,
			after: time.Second, what: "a node. To go on without it, cancel this", then: stepState{WaitingSince: now},
		},
		{reason: "a wait of nothing does not spin", err: Wait("SSH", 0), state: fleet.Waiting, after: minWait, what: "SSH", then: stepState{WaitingSince: now}},
		{reason: "a question asks", err: Ask(fleet.Question{Text: "sure?"}), state: fleet.Asking},
		{
			reason: "a first error is tried again soon", err: errors.New("503"), state: fleet.Waiting, after: time.Second,
			what: "attempt 2 of 3", then: stepState{Errors: 1},
		},
		{
			reason: "who counts by himself is believed", err: RetryCounted(errors.New("503"), time.Minute, 3, 4), state: fleet.Waiting, after: time.Minute,
			what: "attempt 3 of 4", then: stepState{Errors: 1},
		},
		{
			reason: "a second one later", err: errors.New("503"), memo: stepState{Errors: 1}, state: fleet.Waiting, after: 2 * time.Second,
			what: "attempt 3 of 3", then: stepState{Errors: 2},
		},
		{reason: "the last one fails", err: errors.New("503"), memo: stepState{Errors: 2}, state: fleet.Failed},
		{
			reason: "an error in between does not lengthen a wait", err: errors.New("503"), memo: stepState{WaitingSince: now.Add(-time.Minute), TimeoutSince: now.Add(-time.Minute)},
			state: fleet.Waiting, after: time.Second, what: "attempt 2 of 3", then: stepState{Errors: 1, WaitingSince: now.Add(-time.Minute), TimeoutSince: now.Add(-time.Minute)},
		},
		{
			reason: "the step may choose when", err: Retry(errors.New("locked"), 9*time.Second), state: fleet.Waiting, after: 9 * time.Second,
			what: "attempt 2 of 3", then: stepState{Errors: 1},
		},
		{
			reason: "a used-up budget waits and is no failure", err: fmt.Errorf("reset: %w", &provider.BudgetError{Until: now.Add(time.Hour)}),
			memo: stepState{Errors: 2, WaitingSince: now.Add(-time.Minute), TimeoutSince: now}, state: fleet.Waiting, after: time.Hour, what: "the rate limit to reset",
			then: stepState{WaitingSince: now.Add(time.Hour - time.Minute), TimeoutSince: now.Add(time.Hour)},
		},
		{
			reason: "so does what says until when it lasts", err: fmt.Errorf("reset: %w", temporaryError{errors.New("403"), now.Add(10 * time.Minute)}),
			memo: stepState{Errors: 2}, state: fleet.Waiting, after: 10 * time.Minute, what: "the address to be let in", then: stepState{},
		},
		{
			reason: "a budget that is back already is an error like others", err: &provider.BudgetError{Until: now}, state: fleet.Waiting,
			after: time.Second, what: "attempt 2 of 3", then: stepState{Errors: 1},
		},
		{reason: "unauthorized is never tried again", err: fleet.Errorf(fleet.Unauthorized, "401"), state: fleet.Failed},
		{
			reason: "conflict is", err: fleet.Errorf(fleet.Conflict, "locked"), state: fleet.Waiting, after: time.Second,
			what: "attempt 2 of 3", then: stepState{Errors: 1},
		},
	} {
		out := p.decide(c.err, c.memo, now)
		if out.state != c.state || out.waitingFor != c.what {
			t.Errorf("%s: %s, waiting for %q", c.reason, out.state, out.waitingFor)
		}
		if out.state != fleet.Waiting {
			continue
		}
		if d := out.until.Sub(now) - c.after; d.Abs() > c.after/5+time.Millisecond {
			t.Errorf("%s: looks again after %s, want %s", c.reason, out.until.Sub(now), c.after)
		}
		if _, waits := errors.AsType[*Pause](c.err); waits {
			c.then.SameReasonSince = now
		}
		if out.stepState != c.then {
			t.Errorf("%s: remembers %+v, want %+v", c.reason, out.stepState, c.then)
		}
	}
}

func TestAnUnchangedWaitIsCheckedLessOften(t *testing.T) {
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct{ since, again, want time.Duration }{
		{0, 5 * time.Second, 5 * time.Second},
		{5 * time.Minute, 5 * time.Second, 5 * time.Second},
		{20 * time.Minute, 5 * time.Second, 20 * time.Second},
		{24 * time.Hour, 5 * time.Second, 30 * time.Second},
		{24 * time.Hour, 20 * time.Second, time.Minute},
		{48 * time.Hour, 10 * time.Minute, 10 * time.Minute},
	} {
		out := retryPolicy{}.decide(Wait("its place", c.again), stepState{WaitingSince: now.Add(-c.since), SameReasonSince: now.Add(-c.since)}, now)
		if got := out.until.Sub(now); got != c.want {
			t.Errorf("every %s, for %s: looks again after %s, want %s", c.again, c.since, got, c.want)
		}
	}
}

func TestTheTextOfAWaitThatTookTooLong(t *testing.T) {
	now := time.Now()
	out := retryPolicy{}.decide(Wait("rescue system to answer SSH", time.Second).WithTimeout(10*time.Minute).
		WithNote("To end it, cancel this").WithCause(fleet.Cause{Code: fleet.CodeRescueUnreachable}).WithHint("look, then %s", fleet.Command("operation retry", "o1")), stepState{TimeoutSince: now.Add(-time.Hour)}, now)
	if got, want := out.err.Error(), "timed out after 10 min waiting for rescue system to answer SSH"; got != want || out.hint != "look, then talos-manager operation retry o1" {
		t.Errorf("got %q (%s), want %q", got, out.hint, want)
	}
	if c := out.cause; c.Code != fleet.CodeRescueUnreachable || len(c.Remedies) != 1 || c.Remedies[0].Target != "o1" {
		t.Errorf("its cause is %+v", c)
	}
}

func TestDowntimeDoesNotCountAsWaiting(t *testing.T) {
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	since := now.Add(-time.Hour)
	for _, c := range []struct {
		reason string
		memo   stepState
		due    time.Time
		want   time.Time
	}{
		{"looks on time", stepState{WaitingSince: since}, now.Add(-time.Second), since},
		{"no replica ran for half an hour", stepState{WaitingSince: since}, now.Add(-30 * time.Minute), since.Add(30 * time.Minute)},
		{"nothing is waited for", stepState{}, now.Add(-30 * time.Minute), time.Time{}},
		{"it never waited before", stepState{WaitingSince: since}, time.Time{}, since},
	} {
		c.memo.TimeoutSince = c.memo.WaitingSince
		if got := c.memo.excludeDowntime(c.due, now); !got.WaitingSince.Equal(c.want) || !got.TimeoutSince.Equal(c.want) {
			t.Errorf("%s: it waits since %s, with a limit since %s, want %s", c.reason, got.WaitingSince, got.TimeoutSince, c.want)
		}
	}
}
