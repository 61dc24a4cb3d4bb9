package cloud

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Hetzner has closed accounts whose failed orders were repeated without end.
const (
	retryPause  = 12 * time.Minute // before a stopped order is tried again
	limitPause  = time.Hour        // the same, if only a person can remove the cause
	maxFailures = 5                // errors in a row that stop an order
	errorPause  = 5 * time.Second  // after the first of them; it doubles
)

// A pass is one look at all orders of an operation. It is safe for concurrent use on different orders.
type pass struct {
	*Operations
	run *workflow.Run

	mu         sync.Mutex
	catalogs   map[string]func() (provider.Catalog, error) // by account
	preflights map[string]func() (bool, error)             // by account and spec
	limits     sync.Map                                    // the stopError of a reached limit, by account and type
	soldOut    sync.Map                                    // the text of a refusal, by account, type and location

	resourcesOnce sync.Once
	resourcesErr  error
}

func (o *Operations) newPass(run *workflow.Run) *pass {
	return &pass{
		Operations: o, run: run,
		catalogs: map[string]func() (provider.Catalog, error){}, preflights: map[string]func() (bool, error){},
	}
}

// catalog reads an account's catalog once in a pass. Every purchase needs it, so it also checks for a stale database.
func (p *pass) catalog(ctx context.Context, accountID string) (provider.Catalog, error) {
	p.mu.Lock()
	if p.catalogs[accountID] == nil {
		p.catalogs[accountID] = sync.OnceValues(func() (provider.Catalog, error) {
			if err := p.CheckNotStale(ctx, p.run, accountID); err != nil {
				return provider.Catalog{}, err
			}
			return p.readCatalog(ctx, accountID)
		})
	}
	read := p.catalogs[accountID]
	p.mu.Unlock()
	return read()
}

// A stopError stops an order. It is tried again after pause, or only by a user if that is 0 or the order is unfilled.
type stopError struct {
	error
	pause time.Duration
}

// isReady reports whether an order is running, and not pausing after an error.
func (p *pass) isReady(order fleet.Order) bool {
	return isRunning(order) && !p.Now().Before(order.RetryAt)
}

// noteResult stores what an error means for its order: a pause or a stop. It returns only errors that concern the whole operation.
func (p *pass) noteResult(ctx context.Context, order *fleet.Order, err error) error {
	switch {
	case err == nil, errors.Is(err, store.ErrStale):
		return nil
	case ctx.Err() != nil, errors.Is(err, workflow.ErrFenced):
		return err
	}

	event := ""
	if until := provider.ExhaustedUntil(err); !until.IsZero() {
		order.RetryAt = until
		p.run.Log(ctx, "%s: %v", order.Name, err)
	} else if stop, stops := asStop(*order, err); stops {
		order.Problem, order.StoppedAt, order.RetryAt = stop.Error(), p.Now(), time.Time{}
		if order.State == fleet.OrderSent && order.GroupID == "" { // the next pass only looks for its server
			stop.pause = min(stop.pause, retryPause)
		}
		if stop.pause > 0 {
			order.RetryAt = p.Now().Add(p.Paced(stop.pause))
		}
		event = "the order for " + order.Name + " has stopped: " + order.Problem
		if hint := fleet.HintOf(stop.error); hint != "" {
			p.run.Warn(ctx, "%s: %s (%s)", order.Name, order.Problem, hint)
		} else {
			p.run.Warn(ctx, "%s: %s", order.Name, order.Problem)
		}
	} else {
		order.RetryAt = p.Now().Add(p.Paced(errorPause << order.Failures))
		order.Failures++
		p.run.Warn(ctx, "%s: %v: retrying, attempt %d of %d", order.Name, err, order.Failures+1, maxFailures)
	}

	if err := p.saveOrder(ctx, order, order.State, event); !errors.Is(err, store.ErrStale) {
		return err
	}
	return nil
}

// asStop reports whether an error stops an order, and for how long.
func asStop(order fleet.Order, err error) (stopError, bool) {
	if stop, ok := errors.AsType[stopError](err); ok {
		return stop, true
	}
	switch fleet.KindOf(err) {
	case fleet.Invalid, fleet.Refused, fleet.NotFound, fleet.Forbidden, fleet.Unauthorized:
		return stopError{err, limitPause}, true
	}
	return stopError{err, retryPause}, order.Failures+1 >= maxFailures
}
