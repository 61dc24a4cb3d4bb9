package reconcile

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/provider"
)

const (
	// mostAsks is of how many servers the providers are asked in one look at a cluster: Robot allows 500 such calls an hour.
	mostAsks = 20
	askTime  = 3 * time.Second  // for one of them
	asksTime = 10 * time.Second // for all: other clusters wait for the end of the look
	// A provider's word lags by up to a minute. Later, somebody may have switched the server on or off.
	askSoon  = time.Minute
	askAgain = 10 * time.Minute
	// askEach keeps the questions for many servers to half of what Robot allows.
	askEach = 15 * time.Second
)

// loss is a server whose node is not Ready.
type loss struct {
	fleet.Server
	why  string
	fell bool // it was Ready until now
}

// says is why, with whether the server is switched off, as far as its provider told.
func (l loss) says() string {
	if l.Power == fleet.PowerOff {
		return "it is switched off (" + l.why + ")"
	}
	return l.why
}

// lose notes which nodes are not Ready. That comes first: whether the servers are switched off only their providers know, and they may not answer.
func (r *Reconciler) lose(ctx context.Context, lost []loss) error {
	ctx = context.WithoutCancel(ctx)
	var problems []error
	for i := range lost {
		l := &lost[i]
		if l.State != fleet.Unhealthy {
			l.Power = fleet.PowerUnknown // what is known is of before
		}
		var err error
		l.fell, err = r.set(ctx, l.Server, fleet.Unhealthy, l.says())
		l.State, l.StateReason = fleet.Unhealthy, l.says()
		problems = append(problems, err)
	}
	problems = append(problems, r.askPowers(ctx, lost))
	for _, l := range lost {
		if l.fell {
			problems = append(problems, r.tellState(ctx, l.Server, fleet.Unhealthy, l.says()))
		}
	}
	return errors.Join(problems...)
}

// askPowers asks the providers whether servers are on, as far as it is time to. One that does not answer is not asked for the others.
func (r *Reconciler) askPowers(ctx context.Context, lost []loss) error {
	bounded, cancel := context.WithTimeout(ctx, asksTime)
	defer cancel()
	var problems []error
	silent, asks := map[string]bool{}, 0
	for i := range lost {
		l := &lost[i]
		if l.Provider == fleet.Manual || !l.MissingAt.IsZero() || !r.askDue(*l) || silent[l.AccountID] {
			continue
		}
		if asks == mostAsks { // the others one after the other
			r.asksAgain(l.ID, time.Duration(i)*askEach)
			continue
		}
		asks++
		power, err := r.power(bounded, l.Server)
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			r.Log.Warn("power of an unhealthy server unknown", "server", l.ID, "error", err)
			silent[l.AccountID] = true
			continue
		}
		again := max(askAgain, time.Duration(len(lost))*askEach)
		if l.fell {
			again = askSoon
		}
		r.asksAgain(l.ID, again)
		if power == fleet.PowerUnknown || power == l.Power {
			continue
		}
		l.Power = power
		_, err = r.set(ctx, l.Server, fleet.Unhealthy, l.says())
		problems = append(problems, err, r.powered(ctx, l.Server, power))
	}
	return errors.Join(problems...)
}

func (r *Reconciler) power(ctx context.Context, s fleet.Server) (fleet.Power, error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	driver, err := r.Drivers.Driver(ctx, s.AccountID)
	if err != nil {
		return fleet.PowerUnknown, err
	}
	if err := r.spare(ctx, driver, s.AccountID); err != nil {
		return fleet.PowerUnknown, err
	}
	return driver.Power(ctx, s.ProviderID)
}

// spare refuses to use more than half of the calls that tell whether an account's servers are on: who switches one needs them, too.
func (r *Reconciler) spare(ctx context.Context, driver provider.Driver, accountID string) error {
	meter, counts := driver.(provider.CallGroupLister)
	if !counts {
		return nil
	}
	for _, g := range meter.CallGroups() {
		if !g.ReadsPower {
			continue
		}
		budget, err := r.Store.Budget(ctx, accountID, g.Group)
		if err != nil {
			return err
		}
		if used, _ := budget.Used(g.Limit.Calls, g.Limit.Window, g.Limit.Refill, r.Now()); used*2 >= g.Limit.Calls {
			return errors.New("the calls that are left are kept for people")
		}
	}
	return nil
}

// powered notes what is known of a server's power now.
func (r *Reconciler) powered(ctx context.Context, s fleet.Server, power fleet.Power) error {
	if !s.MissingAt.IsZero() {
		return nil
	}
	return r.Store.SetObserved(ctx, s.ID, s.Name, s.Status, power, s.Locked, r.Now())
}

// askDue says whether it is time to ask for a server's power: at once when its node falls.
func (r *Reconciler) askDue(l loss) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l.fell {
		delete(r.askPower, l.ID)
	}
	return !r.Now().Before(r.askPower[l.ID])
}

// asksAgain notes when a server's power is asked for again.
func (r *Reconciler) asksAgain(serverID string, after time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.askPower == nil {
		r.askPower = map[string]time.Time{}
	}
	r.askPower[serverID] = r.Now().Add(after)
}
