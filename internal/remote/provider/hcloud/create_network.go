package hcloud

import (
	"context"
	"slices"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// networkLabel holds the ID of the network that a server was ordered with. Unlike next_actions, it survives a lost response.
	networkLabel = "talos-manager-network"
	// attachTimeout counts from the order. An attachment usually takes less than 10 s.
	attachTimeout = 15 * time.Minute
)

// checkAttached is like Creation for the network of a new server. Only the network lists the attach action, and the server shows
// its private address only after that has finished.
func (d *Driver) checkAttached(ctx context.Context, s *hcloud.Server) error {
	id := numericID(s.Labels[networkLabel])
	if id == 0 || slices.ContainsFunc(s.PrivateNet, func(n hcloud.ServerPrivateNet) bool { return n.Network.ID == id }) {
		return nil
	}
	failed := func(reason string) error {
		return fleet.Errorf(fleet.Refused, "hcloud: server %s is not attached to network %d: %s. Attach it in the Hetzner Console before you retry",
			s.Name, id, reason)
	}

	newest := hcloud.ActionListOpts{ListOpts: hcloud.ListOpts{PerPage: pageSize}, Sort: []string{"id:desc"}}
	actions, _, err := d.api.Network.Action.ListFor(ctx, &hcloud.Network{ID: id}, newest)
	if hcloud.IsError(err, hcloud.ErrorCodeNotFound) { // NotFound would mean that the server is gone
		return failed("the network was deleted")
	}
	if err != nil {
		return d.wrapError(ctx, err, "read the actions of network %d", id)
	}

	isServer := func(r *hcloud.ActionResource) bool { return r.Type == hcloud.ActionResourceTypeServer && r.ID == s.ID }
	i := slices.IndexFunc(actions, func(a *hcloud.Action) bool { return slices.ContainsFunc(a.Resources, isServer) })
	switch {
	case i >= 0 && actions[i].Status == hcloud.ActionStatusError:
		return failed(actions[i].Command + ": " + actions[i].ErrorMessage)
	case time.Since(s.Created) > attachTimeout:
		return failed("it has no private address after " + fleet.FormatDuration(attachTimeout))
	}
	return fleet.Errorf(fleet.Conflict, "hcloud: server %s is being attached to its network", s.Name)
}
