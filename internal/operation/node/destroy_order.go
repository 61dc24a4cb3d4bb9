package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// ownership says whether the manager may delete a server.
type ownership struct {
	order   fleet.Order // zero if none names the server
	project *manage.Project
	listed  provider.Server
	ours    bool
	gone    bool   // the provider has no server with the order's ID
	whyNot  string // unless it is ours
}

func (o *Operations) ownershipOf(ctx context.Context, s fleet.Server) (ownership, error) {
	order, err := manage.OrderOfServer(ctx, o.Store, s)
	if err != nil || order.ID == "" {
		return ownership{whyNot: "this manager has no order for it"}, err
	}
	return o.ownershipByOrder(ctx, order)
}

// ownershipByOrder compares an order with the server that has its ID now.
func (o *Operations) ownershipByOrder(ctx context.Context, order fleet.Order) (own ownership, err error) {
	own.order = order
	if own.project, err = manage.OpenProject(ctx, o.Store, o.Drivers, order.AccountID); err != nil {
		return own, err
	}
	own.listed, err = own.project.Driver.Server(ctx, order.ProviderID)
	switch {
	case fleet.KindOf(err) == fleet.NotFound:
		own.ours, own.gone = true, true
	case err != nil:
		return own, err
	case !order.State.IsOpen():
		own.whyNot = "its order is closed"
	case !own.project.Matches(order, own.listed):
		own.whyNot = "its labels or creation time do not match its order"
	default:
		own.ours = true
	}
	return own, nil
}

func (own ownership) checkUnprotected() error {
	if !own.ours || !own.listed.Protected {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s has delete protection at Hetzner", own.listed.Name).
		WithHint("find out why it is protected. The manager never disables protection: %s", fleet.ExternalCommand("hcloud server disable-protection %s delete rebuild", own.listed.ProviderID))
}

// resources returns what stays and costs money when the server is deleted.
func (own ownership) resources(ctx context.Context) ([]provider.Resource, error) {
	all, err := own.project.Driver.Resources(ctx)
	return slices.DeleteFunc(all, func(r provider.Resource) bool { return r.ServerID != own.order.ProviderID }), err
}

func unionOfResources(all, more []provider.Resource) []provider.Resource {
	for _, r := range more {
		if !slices.ContainsFunc(all, r.Is) {
			all = append(all, r)
		}
	}
	return all
}

// describeStaying returns a sentence about resources that outlive their servers, or "" if there are none.
func describeStaying(all []provider.Resource) string {
	if len(all) == 0 {
		return ""
	}
	var names []string
	var sum fleet.Price
	for _, r := range all {
		names, sum = append(names, describeResource(r)+" "+describePrice(r)), sum.Add(r.Monthly)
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

func describePrice(r provider.Resource) string {
	if r.Monthly.Net == "" {
		return "at an unknown price"
	}
	return "at " + r.Monthly.Rounded().Net + " " + r.Monthly.Currency
}

func describeResource(r provider.Resource) string {
	return fmt.Sprintf("%s (%s)", r.Title(), r.Detail)
}

// describePayer returns a sentence about who pays for a server that is let go of.
func (o *Operations) describePayer(ctx context.Context, s fleet.Server) string {
	a, err := o.Store.Account(ctx, s.AccountID)
	switch {
	case !s.MissingAt.IsZero():
		return "Its account no longer lists it."
	case err != nil || s.Provider == fleet.Manual:
		return "It keeps running, and its owner is still billed."
	}
	return "It keeps running, and account " + a.Name + " is billed until you cancel it at Hetzner."
}

// orderByID returns the zero value for "".
func (o *Operations) orderByID(ctx context.Context, id string) (fleet.Order, error) {
	if id == "" {
		return fleet.Order{}, nil
	}
	found, err := o.Store.Orders(ctx, store.OrderFilter{ID: id})
	if err != nil || len(found) == 0 {
		return fleet.Order{}, err
	}
	return found[0], nil
}

// moveOrder changes the state of an order that is in one of the states from.
func (o *Operations) moveOrder(ctx context.Context, id string, to fleet.OrderState, from ...fleet.OrderState) error {
	for {
		order, err := o.orderByID(ctx, id)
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

// deleteOrdered deletes the server of an order, and closes the order once the provider has no server with its ID. It calls
// before ahead of each try. No other code deletes a server that may have been a node.
func (o *Operations) deleteOrdered(ctx context.Context, run *workflow.Run, orderID string, before func(ownership) error) error {
	order, err := o.orderByID(ctx, orderID)
	if err != nil {
		return err
	}
	own, err := o.ownershipByOrder(ctx, order)
	if err != nil {
		return err
	}
	if own.gone {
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
	return manage.CloseOrder(ctx, o.Store, run.Operation().Actor, order.ID, o.Now(), order.Name+" ("+order.ProviderID+") was deleted at Hetzner")
}

// sendDeletion returns nil only if the server is gone afterwards.
func (o *Operations) sendDeletion(ctx context.Context, own ownership, before func(ownership) error) error {
	order, driver := own.order, own.project.Driver
	if !own.ours {
		return fleet.Errorf(fleet.Refused, "server %s is not deleted: %s", order.Name, own.whyNot).WithHint("it was changed in the meantime: check it at https://console.hetzner.cloud")
	}
	if err := own.checkUnprotected(); err != nil {
		return err
	}
	if err := before(own); err != nil {
		return err
	}
	if err := o.moveOrder(ctx, order.ID, fleet.OrderDeleting, fleet.OrderCreated, fleet.OrderJoined, fleet.OrderLeaving); err != nil {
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
	return o.WaitAtMost("Hetzner to delete "+order.Name, bootPollInterval, bootTimeout)
}

// forgetServer deletes the record of a deleted server. An operation's page takes the name from the order.
func (o *Operations) forgetServer(ctx context.Context, run *workflow.Run, id, name string) error {
	return o.Store.Edit(ctx, "remove server "+name, nil, func(e *store.Edit) error {
		if forgotten, err := e.ForgetDeletedServer(ctx, id); !forgotten {
			return err
		}
		return e.Audit(ctx, run.Operation().Actor, "server.remove", "server", id, "removed "+name+", which was deleted")
	})
}

// tidyUp lists what has outlived the servers of some orders, and deletes the placement groups that are now empty.
func (o *Operations) tidyUp(ctx context.Context, run *workflow.Run, orderIDs []string, stays []provider.Resource) error {
	for _, r := range stays {
		if r.Monthly.Net == "" {
			run.Warn(ctx, "%s remains, %s", describeResource(r), describePrice(r))
			continue
		}
		run.Warn(ctx, "%s remains and costs %s per month", describeResource(r), r.Monthly)
	}
	done := map[string]bool{} // by account
	for _, id := range orderIDs {
		order, err := o.orderByID(ctx, id)
		if err != nil {
			return err
		}
		if done[order.AccountID] {
			continue
		}
		done[order.AccountID] = true
		project, err := manage.OpenProject(ctx, o.Store, o.Drivers, order.AccountID)
		if err == nil {
			err = project.DeleteEmptySpreadGroups(ctx)
		}
		if err != nil { // they are free
			run.Log(ctx, "empty placement groups are deleted later: %v", err)
		}
	}
	return nil
}
