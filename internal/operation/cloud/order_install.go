package cloud

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const problemVanished = "its server has vanished at Hetzner before it was installed"

// installAll starts the install of each server that Hetzner has finished, and follows the installs that run.
func (p *pass) installAll(ctx context.Context, orders []fleet.Order) error {
	servers, errs := make([]fleet.Server, len(orders)), make([]error, len(orders))
	operation.ForEachParallel(len(orders), func(i int) {
		order := &orders[i]
		var err error
		switch {
		case !p.isReady(*order) || order.State != fleet.OrderCreated:
		case order.Cancelled:
			err = stopError{error: errCancelled}
		case order.InstallID == "":
			servers[i], err = p.finishedServer(ctx, order)
		default:
			err = p.followInstall(ctx, order)
		}
		errs[i] = p.noteResult(ctx, order, err)
	})
	if err := errors.Join(errs...); err != nil {
		return err
	}

	// All are assigned before any install starts, so that the cluster's firewall is updated once for them.
	for _, do := range []func(*fleet.Order, *fleet.Server) error{
		func(order *fleet.Order, s *fleet.Server) error { return p.assign(ctx, order, s, orders) },
		func(order *fleet.Order, s *fleet.Server) error { return p.useNetwork(ctx, *order, *s) },
		func(order *fleet.Order, s *fleet.Server) error { return p.startInstall(ctx, order, *s) },
	} {
		for i := range orders {
			if servers[i].ID == "" || !p.isReady(orders[i]) {
				continue
			}
			if err := p.noteResult(ctx, &orders[i], do(&orders[i], &servers[i])); err != nil {
				return err
			}
		}
	}
	return nil
}

// finishedServer returns the current record of an order's server once Hetzner has created it, and the zero server until then.
func (p *pass) finishedServer(ctx context.Context, order *fleet.Order) (record fleet.Server, err error) {
	driver, err := p.CloudDriver(ctx, order.AccountID)
	if err != nil {
		return record, err
	}
	switch err := driver.Creation(ctx, order.ProviderID); {
	case err == nil:
	case fleet.KindOf(err) == fleet.Conflict: // each look takes two calls of the project's budget
		order.RetryAt, order.Failures = p.Now().Add(min(p.Now().Sub(order.SentAt)/4, p.Paced(time.Minute))), 0
		return record, p.saveOrder(ctx, order, order.State, "")
	case fleet.KindOf(err) == fleet.Refused && slices.ContainsFunc(order.Refusals, isFailedCreation):
		p.run.Warn(ctx, "%v. Installing anyway, because the order was retried", err)
	case fleet.KindOf(err) == fleet.Refused:
		order.Refusals = append(order.Refusals, fleet.OrderRefusal{At: p.Now(), Location: order.Location, Reason: creationFailed})
		return record, stopError{error: fleet.Errorf(fleet.Refused, "%w", err).WithHint("the server exists and is billed. To delete it: %s", fleet.Command("server destroy", order.Name))}
	case fleet.KindOf(err) == fleet.NotFound && p.Now().Sub(order.SentAt) < p.Paced(time.Minute): // too new to be sure
		return record, nil
	case fleet.KindOf(err) == fleet.NotFound:
		order.Problem, order.ClosedAt, order.RetryAt = problemVanished, p.Now(), time.Time{}
		return record, p.saveOrder(ctx, order, fleet.OrderGone, "the order for "+order.Name+" is closed: "+order.Problem)
	default:
		return record, err
	}

	s, err := driver.Server(ctx, order.ProviderID)
	if err != nil {
		return record, err
	}
	err = p.Store.Edit(ctx, "record server "+s.Name, nil, func(e *store.Edit) (err error) {
		record, err = e.RecordServer(ctx, order.AccountID, recordOf(s), p.Now())
		return err
	})
	if err != nil {
		return fleet.Server{}, err
	}
	order.ServerID = record.ID
	return record, nil
}

const creationFailed = "creation failed"

func isFailedCreation(r fleet.OrderRefusal) bool { return r.Reason == creationFailed }

// assign puts a server into its cluster, or clears s if it has to wait for the cluster's endpoint or another control plane.
func (p *pass) assign(ctx context.Context, order *fleet.Order, s *fleet.Server, all []fleet.Order) (err error) {
	if s.Assignment.Assigned() && s.Assignment.ClusterID != order.ClusterID {
		return stopError{error: errors.New("its server was assigned to another cluster")}
	}
	c, err := p.Store.Cluster(ctx, order.ClusterID)
	if err != nil {
		return err
	}
	if s.Assignment.Assigned() && c.Endpoint != fleet.PendingEndpoint {
		return nil
	}
	if ok, err := p.mayAssign(ctx, c, *order, all); err != nil || !ok {
		*s = fleet.Server{}
		return err
	}

	attachment, err := p.attachmentOf(ctx, c, *s) // the cluster's patches may need ${private_ip}
	if err != nil {
		return err
	}
	added, err := p.Manager.AssignOrdered(ctx, *order, *s, attachment.IP)
	if err != nil {
		return err
	}
	if added.Cluster.Endpoint != c.Endpoint {
		p.run.Log(ctx, "the endpoint of %s is %s", c.Name, added.Cluster.Endpoint)
	}
	*s = added.Members[0].Server
	return nil
}

// mayAssign reports whether the server of an order can join c now. A worker waits until c can have an endpoint.
func (p *pass) mayAssign(ctx context.Context, c fleet.Cluster, order fleet.Order, all []fleet.Order) (bool, error) {
	isRunningPlane := func(other fleet.Order) bool { return isRunning(other) && other.Role == fleet.ControlPlane }
	switch {
	case order.Role == fleet.ControlPlane:
		return p.mayAddControlPlane(ctx, c.ID)
	case c.Endpoint != fleet.PendingEndpoint || c.Cloud.Balancer.Endpoint != "":
		return true, nil
	case slices.ContainsFunc(all, isRunningPlane):
		return false, nil
	}
	return false, stopError{errors.New("its server is waiting for a control plane"), retryPause}
}

// unusedWindow is how long a new server that is switched off is taken to hold nothing but the image that it came with.
const unusedWindow = time.Hour

func (o *Operations) isNew(order fleet.Order) bool {
	return o.Now().Sub(order.SentAt) < o.Paced(unusedWindow)
}

// installInput has the fields of install.Options that an order sets.
type installInput struct {
	Wipe     bool           `json:"wipe,omitempty"`
	Delivery fleet.Delivery `json:"delivery"`
}

// startInstall starts an ordinary install. It asks about the disk as usual if somebody may have used the server.
func (p *pass) startInstall(ctx context.Context, order *fleet.Order, s fleet.Server) error {
	if s.State == fleet.Ready || s.AwaitsCNI() {
		return p.markJoined(ctx, order)
	}
	retry, err := retriedKey.Get(p.run)
	if err != nil {
		return err
	}
	id, err := p.run.StartChild(ctx, workflow.Request{
		Kind: verb.Install.Kind, Key: order.ID + retry, ServerID: s.ID, ClusterID: order.ClusterID, Actor: order.Actor,
		Input: installInput{Wipe: p.isNew(*order) && s.Power == fleet.PowerOff && !s.WasNode(), Delivery: fleet.DefaultDelivery(p.URL, s)},
	})
	if err != nil {
		return err
	}
	order.InstallID, order.Failures = id, 0
	return p.saveOrder(ctx, order, order.State, "")
}

func (p *pass) followInstall(ctx context.Context, order *fleet.Order) error {
	install, err := p.Store.Operation(ctx, order.InstallID)
	switch {
	case err != nil:
		return err
	case install.State == fleet.Succeeded:
		p.run.Log(ctx, "%s has joined", order.Name)
		if install.Outcome == operation.NoCNIOutcome {
			p.run.SetOutcome(install.Outcome)
		}
		return p.markJoined(ctx, order)
	case install.State.IsFinal():
		return stopError{error: fleet.Errorf(fleet.Refused, "its install %s", operation.DescribeOutcome(install)).
			WithHint("see why: %s", fleet.Command("operation show", install.ID))}
	}
	return nil
}

// retryInstall continues an order's install if that has stopped, unless its server has become a node by other means.
func (o *Operations) retryInstall(ctx context.Context, run *workflow.Run, order *fleet.Order) error {
	if order.InstallID == "" {
		return nil
	}
	install, err := o.Store.Operation(ctx, order.InstallID)
	if fleet.KindOf(err) == fleet.NotFound || o.isReadyNode(ctx, *order) {
		order.InstallID = ""
		return nil
	}
	if err != nil || install.State != fleet.Failed && install.State != fleet.Cancelled {
		return err
	}
	if !o.isNew(*order) && !operation.HasReachedStep(install, "hand over the config") { // a new one asks if the disk has got data since
		order.InstallID = ""
		return nil
	}
	return o.Retry(ctx, run.Operation().Actor, install.ID)
}

func (o *Operations) isReadyNode(ctx context.Context, order fleet.Order) bool {
	s, err := o.Store.Server(ctx, order.ServerID)
	return err == nil && (s.State == fleet.Ready || s.AwaitsCNI())
}

func (o *Operations) markJoined(ctx context.Context, order *fleet.Order) error {
	order.Problem, order.StoppedAt, order.RetryAt, order.Failures, order.Cancelled = "", time.Time{}, time.Time{}, 0, false
	return o.saveOrder(ctx, order, fleet.OrderJoined, order.Name+" has joined its cluster")
}
