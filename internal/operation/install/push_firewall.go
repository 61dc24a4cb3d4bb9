package install

import (
	"context"
	"errors"
	"net/netip"
	"syscall"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// pushSourceTimeout is how long a Cloud server may be unreachable before the manager suspects its own address. A boot takes
// less than a minute.
const pushSourceTimeout = 3 * time.Minute

// limitMaintenanceMode pauses until the Cloud firewall opens the server's Talos API only to the manager. In maintenance mode,
// Talos accepts a machine config from anyone. The limit ends when the server becomes a node.
func (o *Operations) limitMaintenanceMode(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if delivery, err := o.deliveryMethod(run); err != nil || delivery != fleet.Push {
		return err
	}
	state, err := installStateKey.Get(run)
	if err != nil {
		return err
	}
	source, err := firewalls.PushSourceKey.Get(run)
	if err != nil {
		return err
	}

	if source.AttemptID != state.AttemptID {
		address, err := o.findPushSource(ctx, run, s)
		if err != nil || !address.IsValid() {
			return err
		}
		source = firewalls.PushSource{Address: address, AttemptID: state.AttemptID}
		if err := firewalls.PushSourceKey.Set(ctx, run, source); err != nil {
			return err
		}
		run.Log(ctx, "limiting the Talos API to the manager (%s) until the server has its machine config", address)
	}
	return o.firewalls.WaitForUpdate(ctx, run, s.Assignment.ClusterID)
}

// findPushSource returns an invalid address if the server's firewall needs no limit, or cannot have one.
func (o *Operations) findPushSource(ctx context.Context, run *workflow.Run, s fleet.Server) (netip.Addr, error) {
	if record, err := o.Store.Firewall(ctx, s.Assignment.ClusterID); err != nil || !record.Settings.On {
		return netip.Addr{}, err
	}
	if plan, err := o.firewalls.LoadPlan(ctx, s.Assignment.ClusterID); err != nil || !plan.LimitsMaintenanceMode(s) {
		return netip.Addr{}, err
	}
	session, err := o.openPinnedRescue(ctx, run, s)
	if err != nil {
		return netip.Addr{}, err
	}
	defer session.Close()
	return session.ClientAddress(ctx)
}

// liftLimitIfLockedOut ends the limit if the server stays unreachable, as when a laptop wakes up in another network.
func (o *Operations) liftLimitIfLockedOut(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	source, err := firewalls.PushSourceKey.Get(run)
	if err != nil || !source.Address.IsValid() {
		return err
	}
	if o.Now().Sub(run.StepStarted()) < o.PacedTimeout(pushSourceTimeout) {
		return nil
	}
	if probe := o.Prober.Talos(ctx, s); probe.Err == nil || errors.Is(probe.Err, syscall.ECONNREFUSED) { // it passes the firewall
		return nil
	}

	run.Warn(ctx, "%s is unreachable, and the manager's address may have changed: the Talos API is no longer limited to %s",
		s.Name, source.Address)
	if err := firewalls.PushSourceKey.Set(ctx, run, firewalls.PushSource{}); err != nil {
		return err
	}
	_, err = o.firewalls.StartUpdate(ctx, firewalls.Actor, s.Assignment.ClusterID)
	return err
}

// liftLimitIfPushed ends the limit of a stopped install whose server has left maintenance mode. It may become a node, and the
// manager must be able to see that from any address.
func liftLimitIfPushed(ctx context.Context, run *workflow.Run) error {
	p, err := pushKey.Get(run)
	if err != nil || p.SendingAt.IsZero() {
		return err
	}
	return firewalls.PushSourceKey.Set(ctx, run, firewalls.PushSource{})
}
