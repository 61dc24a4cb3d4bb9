package hcloud

import (
	"context"
	"errors"
	"slices"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

func powerFromStatus(status hcloud.ServerStatus) fleet.Power {
	switch status {
	case hcloud.ServerStatusRunning, hcloud.ServerStatusStarting:
		return fleet.PowerOn
	case hcloud.ServerStatusOff:
		return fleet.PowerOff
	}
	return fleet.PowerUnknown
}

// Power implements provider.Driver.
func (d *Driver) Power(ctx context.Context, id string) (fleet.Power, error) {
	s, err := d.getServer(ctx, id)
	if err != nil {
		return fleet.PowerUnknown, err
	}
	return powerFromStatus(s.Status), nil
}

// safeResets returns the resets that do no harm to a server in its current status.
func safeResets(s *hcloud.Server) ([]provider.Reset, error) {
	switch s.Status {
	case hcloud.ServerStatusOff:
		return []provider.Reset{provider.PowerOn}, nil
	case hcloud.ServerStatusDeleting:
		return nil, fleet.Errorf(fleet.NotFound, "hcloud: server %s is being deleted", s.Name).
			WithHint("check at https://console.hetzner.cloud who is deleting it")
	case hcloud.ServerStatusInitializing, hcloud.ServerStatusRebuilding, hcloud.ServerStatusMigrating, hcloud.ServerStatusStopping:
		return nil, fleet.Errorf(fleet.Conflict, "hcloud: server %s is %s", s.Name, s.Status).
			WithHint("wait for Hetzner to finish: https://console.hetzner.cloud")
	}
	return []provider.Reset{provider.SoftReset, provider.HardReset}, nil
}

// AvailableResets implements provider.Driver. In the Cloud, a hard reset cuts the power.
func (d *Driver) AvailableResets(ctx context.Context, id string) ([]provider.Reset, error) {
	s, err := d.getServer(ctx, id)
	if err != nil {
		return nil, err
	}
	return safeResets(s)
}

// Reset implements provider.Driver. Once the API has accepted the order, it succeeds even if the wait times out: a second reset
// would boot the server out of the rescue system that the first one started.
func (d *Driver) Reset(ctx context.Context, id string, kind provider.Reset) error {
	if kind == provider.PowerCycle {
		return d.powerCycle(ctx, id)
	}
	s, err := d.getServer(ctx, id)
	if err != nil {
		return err
	}
	offered, err := safeResets(s)
	if err != nil {
		return err
	}

	if kind == provider.PowerOff {
		if s.Status == hcloud.ServerStatusOff {
			return nil
		}
		offered = append(offered, kind)
	}

	description := string(kind) + " of server " + id
	if !slices.Contains(offered, kind) {
		return fleet.Errorf(fleet.Conflict, "hcloud: %s: it is %s", description, s.Status).WithHint("check again")
	}
	order := map[provider.Reset]func(context.Context, *hcloud.Server) (*hcloud.Action, *hcloud.Response, error){
		provider.PowerOn: d.api.Server.Poweron, provider.SoftReset: d.api.Server.Reboot, provider.HardReset: d.api.Server.Reset, provider.PowerOff: d.api.Server.Poweroff,
	}[kind]
	accepted, err := d.runAction(ctx, description, func() (*hcloud.Action, error) {
		a, _, err := order(ctx, s)
		return a, err
	})
	if _, failed := errors.AsType[hcloud.ActionError](err); accepted && !failed {
		return nil
	}

	return err
}

// powerCycle stops the server and starts it again. If it is interrupted in between, AvailableResets offers PowerOn.
func (d *Driver) powerCycle(ctx context.Context, id string) error {
	if err := d.Reset(ctx, id, provider.PowerOff); err != nil {
		return err
	}
	return d.Reset(ctx, id, provider.PowerOn)
}
