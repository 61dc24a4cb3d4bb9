package teardown

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Servers deletes the servers that the manager has created.
type Servers struct {
	Store   *store.Store
	Drivers cloudproject.DriverSource
	Now     func() time.Time
	operation.Pacer
	operation.StaleGuard
}

// NewServers returns the Servers of a runner.
func NewServers(r *operation.Runner) Servers {
	return Servers{Store: r.Store, Drivers: r.Drivers, Now: r.Now, Pacer: r, StaleGuard: r}
}

// Ownership says whether the manager may delete a server.
type Ownership struct {
	Order   fleet.Order // zero if none names the server
	project *cloudproject.Project
	Listed  provider.Server
	Ours    bool
	Gone    bool   // the provider has no server with the order's ID
	WhyNot  string // unless it is ours
}

// OwnershipOf finds out whether the manager has created a server.
func (o Servers) OwnershipOf(ctx context.Context, s fleet.Server) (Ownership, error) {
	order, err := cloudproject.OrderOfServer(ctx, o.Store, s)
	if err != nil || order.ID == "" {
		return Ownership{WhyNot: "this manager has no order for it"}, err
	}
	return o.OwnershipByOrder(ctx, order)
}

// OwnershipByOrder compares an order with the server that has its ID now.
func (o Servers) OwnershipByOrder(ctx context.Context, order fleet.Order) (own Ownership, err error) {
	own.Order = order
	if own.project, err = cloudproject.Open(ctx, o.Store, o.Drivers, order.AccountID); err != nil {
		return own, err
	}
	own.Listed, err = own.project.Driver.Server(ctx, order.ProviderID)
	switch {
	case fleet.KindOf(err) == fleet.NotFound:
		own.Ours, own.Gone = true, true
	case err != nil:
		return own, err
	case !order.State.IsOpen():
		own.WhyNot = "its order is closed"
	case !own.project.Matches(order, own.Listed):
		own.WhyNot = "its labels or creation time do not match its order"
	default:
		own.Ours = true
	}
	return own, nil
}

// CheckUnprotected refuses a server with delete protection.
func (own Ownership) CheckUnprotected() error {
	if !own.Ours || !own.Listed.Protected {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s has delete protection at Hetzner", own.Listed.Name).
		WithHint("find out why it is protected. The manager never disables protection: %s", fleet.ExternalCommand("hcloud server disable-protection %s delete rebuild", own.Listed.ProviderID))
}

// Resources returns what stays and costs money when the server is deleted.
func (own Ownership) Resources(ctx context.Context) ([]provider.Resource, error) {
	all, err := own.project.Driver.Resources(ctx)
	return slices.DeleteFunc(all, func(r provider.Resource) bool { return r.ServerID != own.Order.ProviderID }), err
}

// UnionOfResources appends the resources that all lacks.
func UnionOfResources(all, more []provider.Resource) []provider.Resource {
	for _, r := range more {
		if !slices.ContainsFunc(all, r.Is) {
			all = append(all, r)
		}
	}
	return all
}

// DescribeStaying returns a sentence about resources that outlive their servers, or "" if there are none.
func DescribeStaying(all []provider.Resource) string {
	if len(all) == 0 {
		return ""
	}
	var names []string
	var sum fleet.Price
	for _, r := range all {
		names, sum = append(names, describeResource(r)+" "+describePrice(r.Monthly)), sum.Add(r.Monthly)
	}
	if sum.Currency == "" {
		return "These resources remain and are still billed: " + fleet.JoinTruncated(names, maxNamesInPlan) + "."
	}
	total := sum.String()
	if slices.ContainsFunc(all, func(r provider.Resource) bool { return r.Monthly.Net == "" }) {
		total = "more than " + total
	}
	return fmt.Sprintf("These resources remain and cost %s per month at current prices: %s.", total, fleet.JoinTruncated(names, maxNamesInPlan))
}

// Row returns the row of a server that is deleted, or only wiped if the manager has not created it.
func (own Ownership) Row(s fleet.Server) client.ResourceChange {
	row := client.ResourceChange{
		Kind: resourceplan.KindOf(cmp.Or(s.Assignment.Role, own.Order.Role)), Name: s.Name, Action: client.ActionDelete,
		Before: resourceplan.Describe(s.Product, s.Location), Monthly: resourceplan.Price(own.Order.Agreed),
	}
	if !own.Ours {
		row.Action = client.ActionWipe
	}
	return row
}

func describePrice(monthly fleet.Price) string {
	if monthly.Net == "" {
		return "at an unknown price"
	}
	return "at " + monthly.Rounded().Net + " " + monthly.Currency
}

func describeResource(r provider.Resource) string {
	return fmt.Sprintf("%s (%s)", r.Title(), r.Detail)
}

// OrderByID returns the zero value for "".
func (o Servers) OrderByID(ctx context.Context, id string) (fleet.Order, error) {
	if id == "" {
		return fleet.Order{}, nil
	}
	found, err := o.Store.Orders(ctx, store.OrderFilter{ID: id})
	if err != nil || len(found) == 0 {
		return fleet.Order{}, err
	}
	return found[0], nil
}

// MoveOrder changes the state of an order that is in one of the states from.
func (o Servers) MoveOrder(ctx context.Context, id string, to fleet.OrderState, from ...fleet.OrderState) error {
	for {
		order, err := o.OrderByID(ctx, id)
		if err != nil || !slices.Contains(from, order.State) {
			return err
		}
		was := order.State
		order.State = to
		if err := o.Store.UpdateOrder(ctx, was, order); !errors.Is(err, store.ErrStale) {
			return err
		}
	}
}

// DeleteOrdered deletes the server of an order, and closes the order once the provider has no server with its ID. It calls
// before ahead of each try. No other code deletes a server that may have been a node.
func (o Servers) DeleteOrdered(ctx context.Context, run *workflow.Run, orderID string, before func(Ownership) error) error {
	order, err := o.OrderByID(ctx, orderID)
	if err != nil {
		return err
	}
	own, err := o.OwnershipByOrder(ctx, order)
	if err != nil {
		return err
	}
	if own.Gone {
		run.Log(ctx, "%s no longer exists at Hetzner", order.Name)
	} else {
		if err := o.CheckNotStale(ctx, run, order.AccountID); err != nil {
			return err
		}
		if err := o.sendDeletion(ctx, own, before); err != nil {
			return err
		}
		run.Log(ctx, "deleted %s at Hetzner", order.Name)
	}
	return cloudproject.CloseOrder(ctx, o.Store, run.Operation().Actor, order.ID, o.Now(), order.Name+" ("+order.ProviderID+") was deleted at Hetzner")
}

// sendDeletion returns nil only if the server is gone afterwards.
func (o Servers) sendDeletion(ctx context.Context, own Ownership, before func(Ownership) error) error {
	order, driver := own.Order, own.project.Driver
	if !own.Ours {
		return fleet.Errorf(fleet.Refused, "server %s is not deleted: %s", order.Name, own.WhyNot).WithHint("it was changed in the meantime: check it at https://console.hetzner.cloud")
	}
	if err := own.CheckUnprotected(); err != nil {
		return err
	}
	if err := before(own); err != nil {
		return err
	}
	if err := o.MoveOrder(ctx, order.ID, fleet.OrderDeleting, fleet.OrderCreated, fleet.OrderJoined, fleet.OrderLeaving); err != nil {
		return err
	}

	deleteErr := driver.DeleteServer(ctx, order.ProviderID)
	_, err := driver.Server(ctx, order.ProviderID)
	switch {
	case fleet.KindOf(err) == fleet.NotFound: // also after a time-out
		return nil
	case deleteErr != nil:
		return o.WaitIfBusy(deleteErr, "Hetzner to accept the deletion of "+order.Name)
	case err != nil:
		return err
	}
	return o.WaitAtMost("Hetzner to delete "+order.Name, pollInterval, bootTimeout)
}

// ForgetServer deletes the record of a deleted server. An operation's page takes the name from the order.
func (o Servers) ForgetServer(ctx context.Context, run *workflow.Run, id, name string) error {
	return o.Store.Edit(ctx, "remove server "+name, nil, func(e *store.Edit) error {
		if forgotten, err := e.ForgetDeletedServer(ctx, id); !forgotten {
			return err
		}
		return e.Audit(ctx, run.Operation().Actor, "server.remove", "server", id, "removed "+name+", which was deleted")
	})
}

// TidyUp lists what has outlived the servers of some orders, and deletes the placement groups that are now empty.
func (o Servers) TidyUp(ctx context.Context, run *workflow.Run, orderIDs []string, stays []provider.Resource) error {
	for _, r := range stays {
		if r.Monthly.Net == "" {
			run.Warn(ctx, "%s remains, %s", describeResource(r), describePrice(r.Monthly))
			continue
		}
		run.Warn(ctx, "%s remains and costs %s per month", describeResource(r), r.Monthly)
	}
	done := map[string]bool{} // by account
	for _, id := range orderIDs {
		order, err := o.OrderByID(ctx, id)
		if err != nil {
			return err
		}
		if done[order.AccountID] {
			continue
		}
		done[order.AccountID] = true
		project, err := cloudproject.Open(ctx, o.Store, o.Drivers, order.AccountID)
		if err == nil {
			err = project.DeleteEmptySpreadGroups(ctx)
		}
		if err != nil { // they are free
			run.Log(ctx, "empty placement groups are deleted later: %v", err)
		}
	}
	return nil
}
