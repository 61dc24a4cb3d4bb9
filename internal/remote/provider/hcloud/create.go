package hcloud

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

var _ provider.CloudDriver = (*Driver)(nil)

// Limits of placement groups.
const (
	maxGroupServers = 10
	maxGroups       = 50
)

// CreateServer implements provider.CloudDriver.
func (d *Driver) CreateServer(ctx context.Context, s provider.NewServer) (provider.Server, error) {
	opts, err := d.createOptions(ctx, s)
	if err != nil {
		return provider.Server{}, &provider.NotCreatedError{Reason: provider.Rejected, Err: err}
	}
	result, _, err := d.api.Server.Create(ctx, opts)
	if err != nil {
		return provider.Server{}, d.createError(ctx, s, err)
	}
	if result.Server == nil || result.Server.ID == 0 {
		return provider.Server{}, fleet.Errorf(fleet.Unavailable, "hcloud: create server %s: the response has no server", s.Name)
	}
	return convertServer(result.Server), nil
}

func (d *Driver) createOptions(ctx context.Context, s provider.NewServer) (opts hcloud.ServerCreateOpts, err error) {
	if s.Key == nil || s.Order == "" || s.Manager == "" || s.Location == "" {
		return opts, fleet.Errorf(fleet.Invalid, "hcloud: server %s needs a key, labels and a location", s.Name)
	}
	key, err := d.ensureKey(ctx, provider.KeyName, s.Key)
	if err != nil {
		return opts, err
	}
	image, err := d.placeholderImage(ctx)
	if err != nil {
		return opts, err
	}
	opts = hcloud.ServerCreateOpts{
		Name: s.Name, ServerType: &hcloud.ServerType{Name: s.Type}, Location: &hcloud.Location{Name: s.Location},
		Image: &hcloud.Image{Name: image}, SSHKeys: []*hcloud.SSHKey{key}, StartAfterCreate: new(false),
		Labels:    map[string]string{provider.OrderLabel: s.Order, provider.ManagerLabel: s.Manager},
		PublicNet: &hcloud.ServerCreatePublicNet{EnableIPv4: true, EnableIPv6: true},
	}

	if s.NetworkID != "" {
		id, err := strconv.ParseInt(s.NetworkID, 10, 64)
		if err != nil {
			return opts, fleet.Errorf(fleet.Invalid, "%q is not a Cloud network ID", s.NetworkID)
		}
		opts.Networks = []*hcloud.Network{{ID: id}}
		opts.Labels[networkLabel] = s.NetworkID
	}
	if s.SpreadGroup != "" {
		opts.PlacementGroup, err = d.ensureSpreadGroup(ctx, s.SpreadGroup, s.Manager)
	}
	return opts, err
}

// ensureSpreadGroup returns the first of our placement groups NAME, NAME-2 and so on that has room, and creates it if necessary.
func (d *Driver) ensureSpreadGroup(ctx context.Context, base, manager string) (*hcloud.PlacementGroup, error) {
	for n := 1; n <= maxGroups; n++ {
		name := base
		if n > 1 {
			name = fmt.Sprintf("%s-%d", base, n)
		}
		group, _, err := d.api.PlacementGroup.GetByName(ctx, name)
		if err == nil && group == nil {
			var created hcloud.PlacementGroupCreateResult
			created, _, err = d.api.PlacementGroup.Create(ctx, hcloud.PlacementGroupCreateOpts{
				Name: name, Type: hcloud.PlacementGroupTypeSpread, Labels: map[string]string{provider.ManagerLabel: manager},
			})
			group = created.PlacementGroup
		}
		if hcloud.IsError(err, hcloud.ErrorCodeUniquenessError) { // another order was faster
			group, _, err = d.api.PlacementGroup.GetByName(ctx, name)
		}

		if err != nil {
			return nil, d.wrapError(ctx, err, "prepare placement group %s", name)
		}
		if group != nil && group.Labels[provider.ManagerLabel] == manager && len(group.Servers) < maxGroupServers {
			return group, nil
		}
	}
	return nil, fleet.Errorf(fleet.Invalid, "hcloud: no placement group %s has capacity", base).WithHint("delete unused ones at https://console.hetzner.cloud")
}

// createError returns a *provider.NotCreatedError if err proves that the call made no server. Only the API's own answers 4xx do.
func (d *Driver) createError(ctx context.Context, s provider.NewServer, err error) error {
	wrapped := d.wrapError(ctx, err, "create server %s", s.Name)
	notCreated := func(reason provider.NotCreatedReason, err error) error {
		return &provider.NotCreatedError{Reason: reason, Err: err}
	}
	if !provider.ExhaustedUntil(err).IsZero() {
		return notCreated(provider.Rejected, wrapped)
	}
	e, ok := errors.AsType[hcloud.Error](err)
	if !ok || !isRejection(e) {
		return wrapped
	}

	switch {
	case e.Code == hcloud.ErrorCodeResourceUnavailable:
		return notCreated(provider.SoldOut, fleet.Errorf(fleet.Unavailable, "%s is sold out in %s", s.Type, s.Location))
	case e.Code == "unsupported_location_for_server_type" || strings.Contains(e.Message, "unsupported location"):
		return notCreated(provider.NotSoldThere, fleet.Errorf(fleet.Invalid, "%s is not sold in %s", s.Type, s.Location))
	case e.Code == hcloud.ErrorCodeResourceLimitExceeded:
		return notCreated(provider.LimitReached, wrapped)
	case e.Code == hcloud.ErrorCodeUniquenessError:
		return notCreated(provider.NameTaken, wrapped)
	case e.Code == hcloud.ErrorCodePlacementError && s.SpreadGroup == "":
		return notCreated(provider.SoldOut, fleet.Errorf(fleet.Unavailable, "Hetzner has no capacity for %s in %s", s.Type, s.Location))
	case e.Code == hcloud.ErrorCodePlacementError, e.Code == hcloud.ErrorCodeServiceError:
		// The placement group has filled up since it was read, so the next try takes the next one.
		return notCreated(provider.Rejected, &fleet.Error{Kind: fleet.Conflict, Text: "hcloud: place server " + s.Name, Hint: "try again", Err: err})
	}
	return notCreated(provider.Rejected, wrapped)
}

// ServerNamed implements provider.CloudDriver.
func (d *Driver) ServerNamed(ctx context.Context, name string) (provider.Server, error) {
	s, _, err := d.api.Server.GetByName(ctx, name)
	if err != nil {
		return provider.Server{}, d.wrapError(ctx, err, "look up server %s", name)
	}
	if s == nil || !strings.EqualFold(s.Name, name) {
		return provider.Server{}, fleet.Errorf(fleet.NotFound, "hcloud: the project has no server %s", name)
	}
	return convertServer(s), nil
}

// ServersLabeled implements provider.CloudDriver.
func (d *Driver) ServersLabeled(ctx context.Context, label, value string) (found []provider.Server, err error) {
	all, err := d.api.Server.AllWithOpts(ctx, hcloud.ServerListOpts{
		ListOpts: hcloud.ListOpts{LabelSelector: label + "=" + value, PerPage: pageSize}, Sort: []string{"id:asc"},
	})
	if err != nil {
		return nil, d.wrapError(ctx, err, "look up servers with the label %s=%s", label, value)
	}
	for _, s := range all {
		if s.Labels[label] == value {
			found = append(found, convertServer(s))
		}
	}
	return found, nil
}

// Creation implements provider.CloudDriver.
func (d *Driver) Creation(ctx context.Context, id string) error {
	s, err := d.getServer(ctx, id)
	if err != nil {
		return err
	}
	actions, _, err := d.api.Server.Action.ListFor(ctx, s, hcloud.ActionListOpts{ListOpts: hcloud.ListOpts{PerPage: pageSize}, Sort: []string{"id:asc"}})
	if err != nil {
		return d.wrapError(ctx, err, "read the actions of server %s", s.Name)
	}

	busy := s.Status == hcloud.ServerStatusInitializing
	for _, a := range actions {
		if a.Command != "create_server" {
			continue
		}
		if a.Status == hcloud.ActionStatusError {
			return fleet.Errorf(fleet.Refused, "hcloud: creating server %s failed: %s: %s (%s)", s.Name, a.Command, a.ErrorMessage, a.ErrorCode)
		}
		busy = busy || a.Status == hcloud.ActionStatusRunning
	}
	if busy {
		return fleet.Errorf(fleet.Conflict, "hcloud: server %s is being created", s.Name)
	}
	return d.checkAttached(ctx, s)
}

// DeleteServer implements provider.CloudDriver.
func (d *Driver) DeleteServer(ctx context.Context, id string) error {
	s, err := d.getServer(ctx, id)
	if fleet.KindOf(err) == fleet.NotFound {
		return nil
	}
	if err != nil {
		return err
	}

	_, _, err = d.api.Server.DeleteWithResult(ctx, s)
	switch {
	case hcloud.IsError(err, hcloud.ErrorCodeNotFound):
		return nil
	case hcloud.IsError(err, hcloud.ErrorCodeProtected):
		return fleet.Errorf(fleet.Refused, "server %s is protected from deletion", s.Name).WithHint("to delete it, remove the protection at https://console.hetzner.cloud")
	}
	return d.wrapError(ctx, err, "delete server %s", s.Name)
}
