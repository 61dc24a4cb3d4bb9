package provider

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Limit is how many calls a group of endpoints allows.
type Limit struct {
	Calls  int           // per window
	Window time.Duration // 1 h at Robot
	// Refill is set if calls are restored evenly over the window (Cloud) instead of all at its end (Robot).
	Refill bool
}

// Budget counts the API calls of one account across all replicas. Package store implements it; MemoryBudget is for tests and tools.
type Budget interface {
	// Take takes one call from the group and returns the zero time. If none is left, it returns when the next is available.
	Take(ctx context.Context, group string, limit Limit) (next time.Time, err error)
	// MarkExhausted records that the provider rejects calls until the given time, regardless of our count.
	MarkExhausted(ctx context.Context, group string, until time.Time) error
}

// RemainingSetter is a Budget that takes the provider's count for its own. Other clients may share the limit.
type RemainingSetter interface {
	// SetRemaining sets the calls that are left in a refilling group.
	SetRemaining(ctx context.Context, group string, limit Limit, remaining int) error
}

// TakeOne takes one call from the budget, or returns a *BudgetError with the time of the next one.
func TakeOne(ctx context.Context, b Budget, group string, limit Limit) error {
	next, err := b.Take(ctx, group, limit)
	if err != nil {
		return err
	}
	if next.IsZero() {
		return nil
	}
	return &BudgetError{Group: group, Until: next}
}

// BudgetError is returned instead of making a call that the provider would reject. Its kind is fleet.Exhausted.
type BudgetError struct {
	Group string
	Until time.Time
}

func (e *BudgetError) Error() string {
	return "the rate limit for " + e.Group + " is exhausted until " + e.Until.Format("15:04:05")
}

// Unwrap makes fleet.KindOf see an Exhausted error.
func (e *BudgetError) Unwrap() error {
	return fleet.Errorf(fleet.Exhausted, "the rate limit for %s is exhausted", e.Group).
		WithHint("wait: it resumes automatically at %s", e.Until.Format("15:04:05"))
}

// RetryAt returns when the call can be made, so that callers can retry without knowing about budgets.
func (e *BudgetError) RetryAt() time.Time { return e.Until }

// ExhaustedUntil returns the retry time of a BudgetError in err's chain, or the zero time.
func ExhaustedUntil(err error) time.Time {
	if b, ok := errors.AsType[*BudgetError](err); ok {
		return b.Until
	}
	return time.Time{}
}

// MemoryBudget is a Budget within one process. The zero value is ready to use.
type MemoryBudget struct {
	mu     sync.Mutex
	groups map[string]*groupUsage
}

// groupUsage counts the calls taken from one group. In a refilling group, used shrinks over time.
type groupUsage struct {
	since        time.Time // start of the window, or of the last refill
	used         float64
	blockedUntil time.Time // the provider rejects calls until then
}

// Take implements Budget.
func (b *MemoryBudget) Take(_ context.Context, group string, limit Limit) (time.Time, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, usage := time.Now(), b.group(group)
	if now.Before(usage.blockedUntil) {
		return usage.blockedUntil, nil
	}
	usage.refill(now, limit)
	if usage.used+1 > float64(limit.Calls) {
		return usage.nextAvailable(limit), nil
	}
	usage.used++
	return time.Time{}, nil
}

// MarkExhausted implements Budget.
func (b *MemoryBudget) MarkExhausted(_ context.Context, group string, until time.Time) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if usage := b.group(group); until.After(usage.blockedUntil) {
		usage.blockedUntil = until
	}
	return nil
}

// SetRemaining implements RemainingSetter.
func (b *MemoryBudget) SetRemaining(_ context.Context, group string, limit Limit, remaining int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	usage := b.group(group)
	usage.since, usage.used = time.Now(), float64(limit.Calls-remaining)
	return nil
}

// Used returns the group's call count as of the last Take. It is for tests.
func (b *MemoryBudget) Used(group string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return int(math.Ceil(b.group(group).used))
}

func (b *MemoryBudget) group(name string) *groupUsage {
	if b.groups == nil {
		b.groups = map[string]*groupUsage{}
	}
	if b.groups[name] == nil {
		b.groups[name] = &groupUsage{}
	}
	return b.groups[name]
}

// refill restores the calls that have left the window by now.
func (u *groupUsage) refill(now time.Time, limit Limit) {
	switch elapsed := now.Sub(u.since); {
	case elapsed >= limit.Window:
		u.since, u.used = now, 0
	case limit.Refill:
		u.used = max(0, u.used-elapsed.Seconds()*float64(limit.Calls)/limit.Window.Seconds())
		u.since = now
	}
}

// nextAvailable returns when one more call can be taken.
func (u *groupUsage) nextAvailable(limit Limit) time.Time {
	if !limit.Refill {
		return u.since.Add(limit.Window)
	}
	missing := u.used + 1 - float64(limit.Calls)
	wait := time.Duration(missing * float64(limit.Window) / float64(limit.Calls))
	return u.since.Add(max(wait, time.Millisecond))
}
