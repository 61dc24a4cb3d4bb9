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

	// Guarded by Logins.mu.
	proven     bool
	rejectedAt time.Time       // zero: not rejected
	blocked    bool            // it worked before and other logins failed, so the address seems blocked
	denied     map[string]bool // resources without permission; each rejection may count as a failed login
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
	g := l.loginFor(c)
	resource := resourceOf(r.path)
	ctx, deadline, cancel := withQueueDeadline(ctx, c.expectedLatency(r))
	defer cancel()
	for {
		weight := l.callWeight(g)
		err := g.queue.acquire(ctx, weight, deadline)
		if errors.Is(err, errTooLate) {
			if g.queue.isIdle() { // no other call is to blame
				return nil, fleet.Errorf(fleet.Unavailable, "%s was not sent: what came before left no time for its answer", r).WithHint("try again")
			}
			return nil, &queueFullError{r, g.queue.estimateDrainTime(c.retryInterval)}
		}
		if err != nil {
			return nil, fmt.Errorf("%s: wait for earlier calls: %w", r, err)
		}
		err = l.checkNotRejected(g, resource, r.probe)
		if err == nil && l.callWeight(g) <= weight {
			return &loginCall{l, g, weight, resource}, nil
		}
		g.queue.release(weight)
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
		l.known[key] = &login{user: c.user, queue: callQueue{free: maxFailedLogins - 1}, denied: map[string]bool{}}
	}
	return l.known[key]
}

func (l *LoginTracker) callWeight(g *login) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g.proven {
		return 1
	}
	return maxFailedLogins - 1
}

// checkNotRejected fails for a login, resource or address that Robot has rejected before. A probe may retry once a block would
// have ended, so that a login that was rejected only because of the block can recover.
func (l *LoginTracker) checkNotRejected(g *login, resource string, probe bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if probe {
		clear(g.denied)
	} else if l.block != nil && time.Now().Before(l.block.until) {
		return l.block
	}
	if g.denied[resource] {
		return permissionError(g.user, resource)
	}
	if g.rejectedAt.IsZero() || ((probe || g.blocked) && time.Since(g.rejectedAt) >= blockDuration) {
		return nil
	}
	return g.rejectionError("was refused at " + g.rejectedAt.Format("15:04:05") + " and is not tried again")
}

func (c *loginCall) release() { c.login.queue.release(c.weight) }

func (c *loginCall) recordSuccess() {
	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	c.login.proven, c.login.blocked, c.login.rejectedAt = true, false, time.Time{}
	c.tracker.block = nil
}

// recordError inspects Robot's error and remembers a rejected login. A valid login also gets UNAUTHORIZED from resources that it
// has no permission for (/order, /vswitch); that is not a login failure.
func (c *loginCall) recordError(err error) error {
	if shut, ok := errors.AsType[*blockedError](err); ok {
		c.tracker.mu.Lock()
		defer c.tracker.mu.Unlock()
		c.tracker.block = shut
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
	if c.login.proven && c.resource == "vswitch" {
		c.login.denied[c.resource] = true
		return permissionError(c.login.user, c.resource)
	}

	now := time.Now()
	earlier := c.tracker.recentFailures(now)
	c.tracker.failures = append(earlier, now)
	c.login.blocked = c.login.proven && len(earlier) >= maxFailedLogins
	c.login.rejectedAt, c.login.proven = now, false
	return c.login.rejectionError("was refused")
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
	over := recent[len(recent)-1].Add(blockDuration)
	suspected := fleet.Errorf(kind, "robot may have blocked this address after %d failed logins: %w", len(recent), err).
		WithHint("wait until %s, then `%s`", over.Format("15:04:05"), fleet.Command("account check", ""))
	if _, known := errors.AsType[*blockedError](err); known || len(recent) < maxFailedLogins {
		return suspected
	}
	retryAt := time.Now().Add(time.Minute) // the cause may be something else that ends sooner
	if over.Before(retryAt) {
		retryAt = over
	}
	return temporaryError{suspected, retryAt}
}

// recentFailures returns the failed logins that still count toward a block. The caller holds the lock.
func (l *LoginTracker) recentFailures(now time.Time) []time.Time {
	var last []time.Time
	for _, at := range l.failures {
		if now.Sub(at) < blockDuration {
			last = append(last, at)
		}
	}
	return last
}

// rejectionError returns the error for a rejected login. The caller holds the lock.
func (g *login) rejectionError(what string) error {
	until := g.rejectedAt.Add(blockDuration)
	over := until.Format("15:04:05")
	if g.blocked {
		return temporaryError{fleet.Errorf(fleet.Unavailable, "robot: the login of webservice user %s %s, though it worked before", g.user, what).
			WithHint("Robot seems to have blocked this address for ten minutes, after failed logins of other accounts. It continues after %s", over), until}
	}
	return fleet.Errorf(fleet.Unauthorized, "robot: the login of webservice user %s %s", g.user, what).
		WithCause(fleet.Cause{Code: fleet.CodeCredentials}).
		WithHint("give the account the right webservice user and password (https://robot.hetzner.com/preferences/index); "+
			"three failed logins block this address for ten minutes, so the manager does not try these again. If they are "+
			"right, `%s` tries them after %s", fleet.Command("account check", ""), over)
}

func permissionError(user, resource string) error {
	return fleet.Errorf(fleet.Forbidden, "robot: webservice user %s may not use /%s", user, resource).
		WithCause(fleet.Cause{Code: fleet.CodeCredentials}).
		WithHint("give the user this right at https://robot.hetzner.com/preferences/index, then `%s`", fleet.Command("account check", ""))
}
