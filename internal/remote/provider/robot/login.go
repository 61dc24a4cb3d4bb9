package robot

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Robot blocks a source address for ten minutes after three failed logins.
const (
	maxFailedLogins = 3
	blockDuration   = 10 * time.Minute
)

// LoginTracker remembers the outcome of each login (a user and password at one URL), so that none is rejected twice. The zero
// value is ready to use. All accounts of a process should share one, because they share the source address.
type LoginTracker struct {
	mu       sync.Mutex
	known    map[[sha256.Size]byte]*login
	failures []time.Time   // rejections within the last blockDuration
	block    *blockedError // the last block of our address; nil if there is none
}

// login is the state of one user and password. Its calls run one at a time until one has succeeded, and then two at a time. That
// is too few to get the address blocked if the password changes while they run.
type login struct {
	user  string
	queue callQueue

	// Guarded by LoginTracker.mu.
	hasSucceeded bool
	rejectedAt   time.Time       // zero: not rejected
	blocked      bool            // it worked before and other logins failed, so the address seems blocked
	denied       map[string]bool // resources without permission; each rejection may count as a failed login
}

// loginCall is one admitted call under a login.
type loginCall struct {
	tracker  *LoginTracker
	login    *login
	weight   int
	resource string
}

// admit waits until the call may run, or rejects it without contacting Robot.
func (l *LoginTracker) admit(ctx context.Context, c *Client, r request) (*loginCall, error) {
	lg := l.loginFor(c)
	resource := resourceOf(r.path)
	ctx, deadline, cancel := withQueueDeadline(ctx, c.expectedLatency(r))
	defer cancel()
	for {
		weight := l.callWeight(lg)
		err := lg.queue.acquire(ctx, weight, deadline)
		if errors.Is(err, errTooLate) {
			if lg.queue.isIdle() { // no other call is to blame
				return nil, fleet.Errorf(fleet.Unavailable, "%s was not sent: earlier requests left no time for a response", r).WithHint("try again")
			}
			return nil, &queueFullError{r, lg.queue.estimateDrainTime(c.retryInterval)}
		}
		if err != nil {
			return nil, fmt.Errorf("%s: wait for earlier calls: %w", r, err)
		}
		err = l.checkNotRejected(lg, resource, r.manualCheck)
		if err == nil && l.callWeight(lg) <= weight {
			return &loginCall{l, lg, weight, resource}, nil
		}
		lg.queue.release(weight)
		if err != nil {
			return nil, err
		}
	}
}

func (l *LoginTracker) loginFor(c *Client) *login {
	key := sha256.Sum256([]byte(c.baseURL + "\x00" + c.user + "\x00" + c.password))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.known == nil {
		l.known = map[[sha256.Size]byte]*login{}
	}
	if l.known[key] == nil {
		l.known[key] = &login{user: c.user, queue: callQueue{freeSlots: maxFailedLogins - 1}, denied: map[string]bool{}}
	}
	return l.known[key]
}

func (l *LoginTracker) callWeight(lg *login) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if lg.hasSucceeded {
		return 1
	}
	return maxFailedLogins - 1
}

// checkNotRejected fails for a login, resource or address that Robot has rejected before. A manual check may retry once a block
// would have ended, so that a login that was rejected only because of the block can recover.
func (l *LoginTracker) checkNotRejected(lg *login, resource string, manualCheck bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if manualCheck {
		clear(lg.denied)
	} else if l.block != nil && time.Now().Before(l.block.until) {
		return l.block
	}
	if lg.denied[resource] {
		return permissionError(lg.user, resource)
	}
	if lg.rejectedAt.IsZero() || ((manualCheck || lg.blocked) && time.Since(lg.rejectedAt) >= blockDuration) {
		return nil
	}
	return lg.rejectionError("was rejected at " + lg.rejectedAt.Format("15:04:05") + " and is not retried")
}

func (c *loginCall) release() { c.login.queue.release(c.weight) }

func (c *loginCall) recordSuccess() {
	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	c.login.hasSucceeded, c.login.blocked, c.login.rejectedAt = true, false, time.Time{}
	c.tracker.block = nil
}

// recordError inspects Robot's error and remembers a rejected login. A valid login also gets UNAUTHORIZED from resources that it
// has no permission for (/order, /vswitch); that is not a login failure.
func (c *loginCall) recordError(err error) error {
	if blockErr, ok := errors.AsType[*blockedError](err); ok {
		c.tracker.mu.Lock()
		defer c.tracker.mu.Unlock()
		c.tracker.block = blockErr
		return err
	}

	e, ok := errors.AsType[*APIError](err)
	if !ok {
		return err
	}
	if e.Status != 401 && e.Code != "UNAUTHORIZED" {
		if fleet.KindOf(err) != fleet.Forbidden && fleet.KindOf(err) != fleet.Unavailable {
			c.recordSuccess() // Robot checks the login before anything else
		}
		return err
	}

	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	if c.login.hasSucceeded && c.resource == "vswitch" {
		c.login.denied[c.resource] = true
		return permissionError(c.login.user, c.resource)
	}

	now := time.Now()
	earlier := c.tracker.recentFailures(now)
	c.tracker.failures = append(earlier, now)
	c.login.blocked = c.login.hasSucceeded && len(earlier) >= maxFailedLogins
	c.login.rejectedAt, c.login.hasSucceeded = now, false
	return c.login.rejectionError("was rejected")
}

// annotatePossibleBlock adds to an error after failed logins that the address may be blocked. Robot does not document what a
// blocked address receives.
func (c *loginCall) annotatePossibleBlock(err error) error {
	kind := fleet.KindOf(err)
	if kind != fleet.Unavailable && kind != fleet.Forbidden {
		return err
	}
	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	recent := c.tracker.recentFailures(time.Now())
	if len(recent) == 0 {
		return err
	}
	blockEnd := recent[len(recent)-1].Add(blockDuration)
	suspected := fleet.Errorf(kind, "robot may have blocked this address after %d failed logins: %w", len(recent), err).
		WithHint("wait until %s, then `%s`", blockEnd.Format("15:04:05"), fleet.Command("account check", ""))
	if _, known := errors.AsType[*blockedError](err); known || len(recent) < maxFailedLogins {
		return suspected
	}
	retryAt := time.Now().Add(time.Minute) // the cause may be something else that ends sooner
	if blockEnd.Before(retryAt) {
		retryAt = blockEnd
	}
	return temporaryError{suspected, retryAt}
}

// recentFailures returns the failed logins that still count toward a block. The caller holds the lock.
func (l *LoginTracker) recentFailures(now time.Time) []time.Time {
	var recent []time.Time
	for _, at := range l.failures {
		if now.Sub(at) < blockDuration {
			recent = append(recent, at)
		}
	}
	return recent
}

// rejectionError returns the error for a rejected login. The caller holds the lock.
func (l *login) rejectionError(outcome string) error {
	until := l.rejectedAt.Add(blockDuration)
	untilText := until.Format("15:04:05")
	if l.blocked {
		return temporaryError{fleet.Errorf(fleet.Unavailable, "robot: the login of webservice user %s %s, though it worked before", l.user, outcome).
			WithHint("Robot appears to have blocked this address for ten minutes, after failed logins of other accounts. It resumes after %s", untilText), until}
	}
	return fleet.Errorf(fleet.Unauthorized, "robot: the login of webservice user %s %s", l.user, outcome).
		WithCause(fleet.Cause{Code: fleet.CodeCredentials}).
		WithHint("set the correct webservice user and password (https://robot.hetzner.com/preferences/index); "+
			"three failed logins block this address for ten minutes, so the manager does not retry them. If they are "+
			"correct, `%s` retries them after %s", fleet.Command("account check", ""), untilText)
}

func permissionError(user, resource string) error {
	return fleet.Errorf(fleet.Forbidden, "robot: webservice user %s has no access to /%s", user, resource).
		WithCause(fleet.Cause{Code: fleet.CodeCredentials}).
		WithHint("grant the user this permission at https://robot.hetzner.com/preferences/index, then `%s`", fleet.Command("account check", ""))
}
