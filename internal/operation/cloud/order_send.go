package cloud

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	// lateServerWindow is how long a call without an answer may still make a server, or that server be missing from lists.
	lateServerWindow = 10 * time.Minute
	// createRounds is the number of rounds in which the orders of a pass are sent. A few servers are thus ordered one by one, and
	// meet a limit only once.
	createRounds = 5
	maxRefusals  = 20 // that an order remembers
)

// createAll gets a server for each order that has none.
func (p *pass) createAll(ctx context.Context, orders []fleet.Order) error {
	var due []*fleet.Order
	for i, order := range orders {
		if p.isReady(order) && order.State != fleet.OrderCreated {
			due = append(due, &orders[i])
		}
	}
	for round := range slices.Chunk(due, max(1, len(due)/createRounds)) {
		errs := make([]error, len(round))
		operation.ForEachParallel(len(round), func(i int) { errs[i] = p.noteResult(ctx, round[i], p.create(ctx, round[i])) })
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}

// create looks for the server of an earlier try, and orders one if there is none. A name is unique in its project, so all tries
// together make at most one server.
func (p *pass) create(ctx context.Context, order *fleet.Order) error {
	driver, err := p.CloudDriver(ctx, order.AccountID)
	if err != nil {
		return err
	}
	if order.State == fleet.OrderSent {
		if err := p.findEarlierServer(ctx, driver, order); err != nil || order.State == fleet.OrderCreated {
			return err
		}
	}

	switch limit, reached := p.limits.Load(order.AccountID + order.Type); {
	case order.Cancelled && order.State == fleet.OrderWanted:
		order.ClosedAt = p.Now()
		return p.saveOrder(ctx, order, fleet.OrderDropped, "closed the order for "+order.Name+": it was cancelled before a server was created")
	case order.Cancelled:
		return p.awaitLateServer(ctx, order)
	case reached:
		return limit.(stopError)
	}
	if ok, err := p.maySend(ctx, order); err != nil || !ok {
		return err
	}
	return p.tryLocations(ctx, driver, order)
}

// findEarlierServer records the server of a try whose outcome is not known. If none can come any more, the order is wanted again.
func (p *pass) findEarlierServer(ctx context.Context, driver provider.CloudDriver, order *fleet.Order) error {
	settled := p.Now().Sub(order.SentAt) >= p.Paced(lateServerWindow) // before the look, which must come after the window
	found, err := driver.ServersLabeled(ctx, provider.OrderLabel, order.ID)
	if err != nil {
		return err
	}
	if len(found) > 0 {
		return p.recordServer(ctx, order, found[0])
	}
	if !settled {
		return nil
	}

	switch s, err := driver.ServerNamed(ctx, order.Name); {
	case fleet.KindOf(err) == fleet.NotFound:
	case err != nil:
		return err
	case s.Order == order.ID:
		return p.recordServer(ctx, order, s)
	case s.Order == "" && s.CreatedAt.After(order.CreatedAt.Add(-time.Minute)): // the clocks may differ
		return stopError{fleet.Errorf(fleet.Refused, "server %s matches the order's name and creation time, but lacks its label", s.ProviderID).
			WithHint("if the order created it, add the label %s=%s at https://console.hetzner.cloud. Otherwise rename it there", provider.OrderLabel, order.ID), limitPause}
	}
	order.SentAt = time.Time{}
	return p.saveOrder(ctx, order, fleet.OrderWanted, "")
}

// awaitLateServer pauses an order that must not be sent, but whose server may still appear.
func (p *pass) awaitLateServer(ctx context.Context, order *fleet.Order) error {
	order.RetryAt = p.Now().Add(p.Paced(max(errorPause, time.Duration(float64(p.Now().Sub(order.SentAt))*p.Pace)/2)))
	return p.saveOrder(ctx, order, order.State, "")
}

// tryLocations orders the server in one location after the other, unless it costs more there than agreed.
func (p *pass) tryLocations(ctx context.Context, driver provider.CloudDriver, order *fleet.Order) error {
	catalog, err := p.catalog(ctx, order.AccountID)
	if err != nil {
		return err
	}

	var reasons []string
	for _, location := range order.Locations {
		offers, err := catalog.FindOffers(order.Type, []string{location})
		if err != nil {
			reasons = append(reasons, err.Error())
			continue
		}
		if price := offers[0].Monthly; price.Exceeds(order.Agreed) {
			reasons = append(reasons, fmt.Sprintf("%s costs %s %s net in %s, more than the confirmed %s", order.Type, price.Rounded().Net, price.Currency, location, order.Agreed.Rounded().Net))
			continue
		}
		offer := [3]string{order.AccountID, order.Type, location}
		if reason, refused := p.soldOut.Load(offer); refused {
			reasons = append(reasons, reason.(string))
			continue
		}

		if ok, err := p.passesPreflight(ctx, driver, *order, location); err != nil || !ok {
			return err
		}
		if err := p.ensureResources(ctx, *order); err != nil {
			return err
		}
		err = p.send(ctx, driver, order, location)
		refusal, refused := errors.AsType[*provider.NotCreatedError](err)
		switch {
		case !refused, refusal.Reason == provider.Rejected:
			return err
		case refusal.Reason == provider.NameTaken:
			return p.resolveTakenName(ctx, driver, order)
		case refusal.Reason == provider.LimitReached:
			stop := stopError{limitError(refusal), limitPause}
			p.limits.Store(order.AccountID+order.Type, stop)
			return stop
		}
		p.run.Log(ctx, "%s: %v", order.Name, err)
		p.soldOut.Store(offer, err.Error())
		reasons = append(reasons, err.Error())
	}
	return stopError{errors.New(strings.Join(reasons, ", ")), retryPause}
}

// limitError words a refusal without the server's name, so that it fits all orders that meet the limit.
func limitError(refusal *provider.NotCreatedError) error {
	cause := error(refusal)
	if e, ok := errors.AsType[*fleet.Error](refusal.Err); ok && e.Err != nil {
		cause = e.Err
	}
	return fleet.Errorf(fleet.Refused, "the project's limit is reached: %v; raise it at %s", cause, LimitsURL)
}

// send makes one call. The order is stored as sent before, and stays so unless every try so far has certainly made no server.
func (p *pass) send(ctx context.Context, driver provider.CloudDriver, order *fleet.Order, location string) error {
	wanted, err := p.describeServer(ctx, *order, location)
	if err != nil {
		return err
	}
	stateBefore, sentBefore := order.State, order.SentAt
	order.Location, order.SentAt = location, p.Now()
	if err := p.saveOrder(ctx, order, fleet.OrderSent, ""); err != nil {
		return err
	}

	s, err := driver.CreateServer(ctx, wanted)
	if err == nil {
		return p.recordServer(ctx, order, s)
	}
	refusal, refused := errors.AsType[*provider.NotCreatedError](err)
	if !refused {
		return fleet.Errorf(fleet.Unavailable, "its server may or may not exist: %w", err)
	}
	order.SentAt = sentBefore
	order.Refusals = append(order.Refusals[max(0, len(order.Refusals)+1-maxRefusals):], fleet.OrderRefusal{At: p.Now(), Location: location, Reason: string(refusal.Reason)})
	if err := p.saveOrder(ctx, order, stateBefore, ""); err != nil {
		return err
	}
	return refusal
}

func (p *pass) describeServer(ctx context.Context, order fleet.Order, location string) (s provider.NewServer, err error) {
	s = provider.NewServer{Name: order.Name, Type: order.Type, Location: location, Order: order.ID, Key: p.Key.PublicKey()}
	c, err := p.Store.Cluster(ctx, order.ClusterID)
	if err != nil {
		return s, err
	}
	switch isPrivate := c.CloudNetwork != "" && c.PrivateNetwork != ""; {
	case order.Role == fleet.ControlPlane:
		s.SpreadGroup = c.Name + "-control-planes"
	case isPrivate: // its network holds 100 servers, so it takes at most ten of the project's 50 groups
		s.SpreadGroup = c.Name + "-workers"
	}
	if s.Manager, err = p.Store.ManagerID(ctx); err != nil {
		return s, err
	}
	order.Location = location
	if c.Cloud.Network.AccountID == order.AccountID { // the cluster may have got its network after the order
		s.NetworkID = c.Cloud.Network.ID
	}
	return s, nil
}

// resolveTakenName records the server that has the order's name if it has its label too. Otherwise the order gets the next number.
func (p *pass) resolveTakenName(ctx context.Context, driver provider.CloudDriver, order *fleet.Order) error {
	s, err := driver.ServerNamed(ctx, order.Name)
	switch {
	case fleet.KindOf(err) == fleet.NotFound:
		return fleet.Errorf(fleet.Conflict, "its name is taken by a server that Hetzner does not list yet")
	case err != nil:
		return err
	case s.Order == order.ID:
		return p.recordServer(ctx, order, s)
	case order.State == fleet.OrderSent: // under a new name, an earlier try could still make a second server
		return p.awaitLateServer(ctx, order)
	}

	renamed, prefix, event := *order, order.Name[:max(0, strings.LastIndex(order.Name, "-"))], ""
	err = p.Store.Edit(ctx, "rename the order for "+order.Name, nil, func(e *store.Edit) error {
		highest, err := e.HighestNumber(ctx, prefix)
		if err != nil {
			return err
		}
		renamed.Name = fmt.Sprintf("%s-%d", prefix, highest+1)
		event = fmt.Sprintf("the name %s is taken by server %s, which this order did not create: the new server is named %s", order.Name, s.ProviderID, renamed.Name)
		return writeOrder(ctx, e, renamed, order.State, event)
	})
	if err == nil {
		*order = renamed
		p.run.Warn(ctx, "%s", event)
	}
	return err
}

// recordServer gives a new server its record, and the order its server, in one transaction.
func (p *pass) recordServer(ctx context.Context, order *fleet.Order, s provider.Server) error {
	created := *order
	created.ProviderID, created.Location, created.ServerCreatedAt = s.ProviderID, s.Location, s.CreatedAt
	created.Failures, created.RetryAt, created.Problem, created.StoppedAt = 0, time.Time{}, "", time.Time{}
	event := fmt.Sprintf("created server %s: %s in %s, id %s, address %s", s.Name, s.Product, s.Location, s.ProviderID, s.IPv4)
	err := p.Store.Edit(ctx, "record server "+s.Name, nil, func(e *store.Edit) error {
		record, err := e.RecordServer(ctx, order.AccountID, recordOf(s), p.Now())
		if err != nil {
			return err
		}
		created.ServerID = record.ID
		return writeOrder(ctx, e, created, fleet.OrderCreated, event)
	})
	if err != nil {
		return err
	}
	*order, order.State = created, fleet.OrderCreated
	p.run.Log(ctx, "%s", event)
	return nil
}

func recordOf(s provider.Server) fleet.Server {
	return provider.Listing{Servers: []provider.Server{s}}.Records(fleet.HetznerCloud)[0]
}
