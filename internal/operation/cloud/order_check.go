package cloud

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// imageBuildTimeout is how long orders wait for the factory to build their image.
const imageBuildTimeout = 10 * time.Minute

// maySend reports whether an order may be sent now. Without an error, the next pass checks it again.
func (p *pass) maySend(ctx context.Context, order *fleet.Order) (bool, error) {
	if p.hasExpired(*order) {
		return false, stopError{errors.New("the order expired after a day"), retryPause}
	}
	if current, err := p.followPool(ctx, order); err != nil || !current {
		return false, err
	}
	if order.Role == fleet.ControlPlane {
		return true, nil
	}
	planes, err := p.countControlPlanes(ctx, order.ClusterID, nil)
	awaitsControlPlane := planes.existing() == 0 && planes.ordering > 0 // Hetzner may still refuse it
	return !awaitsControlPlane, err
}

// followPool gives an order the type and locations that its node pool has now. It returns false while an earlier try
// with the old ones may still create a server.
func (p *pass) followPool(ctx context.Context, order *fleet.Order) (bool, error) {
	if order.GroupID == "" {
		return true, nil
	}
	g, err := p.Store.WorkerGroup(ctx, order.GroupID)
	sameLocations := slices.Equal(slices.Sorted(slices.Values(g.Locations)), slices.Sorted(slices.Values(order.Locations)))
	switch {
	case err != nil:
		return false, err
	case g.Type == order.Type && sameLocations:
		return true, nil
	case order.State == fleet.OrderSent:
		return false, p.awaitLateServer(ctx, order)
	}
	order.Type, order.Locations, order.Agreed = g.Type, g.Locations, g.Agreed
	return true, p.Store.UpdateOrder(ctx, order.State, *order)
}

// passesPreflight repeats the checks of the quote, because the records may have changed since. They run once in a pass
// for equal orders. It returns false without an error while the image is being built.
func (p *pass) passesPreflight(ctx context.Context, driver provider.CloudDriver, order fleet.Order, location string) (bool, error) {
	order.Locations = []string{location}
	key := fmt.Sprint(order.AccountID, order.GroupID, order.OrderSpec)
	p.mu.Lock()
	if p.preflights[key] == nil {
		p.preflights[key] = sync.OnceValues(func() (bool, error) { return p.preflightOrder(ctx, driver, order) })
	}
	check := p.preflights[key]
	p.mu.Unlock()
	return check()
}

func (p *pass) preflightOrder(ctx context.Context, driver provider.CloudDriver, order fleet.Order) (ready bool, err error) {
	purchase := Purchase{OrderSpec: order.OrderSpec, Name: order.Name, AccountID: order.AccountID, Driver: driver}
	if purchase.Cluster, err = p.Store.Cluster(ctx, order.ClusterID); err != nil {
		return false, err
	}
	if purchase.Pool, err = p.Manager.PoolSettings(ctx, order); err != nil {
		return false, err
	}
	if purchase.Catalog, err = p.catalog(ctx, order.AccountID); err != nil {
		return false, err
	}
	if ready, err = p.preflight(ctx, purchase); ready || err != nil {
		return ready, err
	}

	if p.Now().Sub(p.run.StepStarted()) > imageBuildTimeout {
		return false, fleet.Errorf(fleet.Unavailable, "the Image Factory has not built the image for a %s", order.Type)
	}
	p.run.Log(ctx, "waiting for the Image Factory to build the image for a %s", order.Type)
	return false, nil
}
