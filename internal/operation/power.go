package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// ResetServer sends a reset through the provider, and records the power state if the reset switches the server on or off.
func (r *Runner) ResetServer(ctx context.Context, s fleet.Server, driver provider.Driver, kind provider.Reset) error {
	if err := driver.Reset(ctx, s.ProviderID, kind); err != nil {
		return err
	}

	power := fleet.PowerOn
	switch {
	case kind == provider.PowerOff:
		power = fleet.PowerOff
	case kind != provider.PowerOn && s.Power != fleet.PowerOff:
		return nil
	}
	if err := r.RecordPower(ctx, s, power); err != nil {
		r.Log.Warn("cannot save the power state of a server", "server", s.ID, "error", err) // do not fail: the reset was sent and must not be repeated
	}
	return nil
}

// RecordPower stores a server's power state. Lists would show the old one until the next sync, and Robot's listings never have it.
func (r *Runner) RecordPower(ctx context.Context, s fleet.Server, power fleet.Power) error {
	if !s.MissingAt.IsZero() {
		return nil
	}
	if s.Provider == fleet.HetznerCloud && power != s.Power && power != fleet.PowerUnknown {
		s.Status = "" // the Cloud's status is a word for the old power state
	}
	return r.Store.SetProviderStatus(ctx, s.ID, s.Name, s.Status, power, s.Locked, r.Now())
}

// QueryPower returns the server's power state according to its provider, which may be unknown. A server that the provider no
// longer lists counts as off.
func QueryPower(ctx context.Context, r *Runner, s fleet.Server) (fleet.Power, error) {
	if !s.MissingAt.IsZero() {
		return fleet.PowerOff, nil
	}
	driver, err := r.Drivers.Driver(ctx, s.AccountID)
	if err != nil {
		return fleet.PowerUnknown, err
	}
	return driver.Power(ctx, s.ProviderID)
}

// SendReset asks the provider to reset a server, and waits while the provider is busy with it.
func SendReset(ctx context.Context, r *Runner, run *workflow.Run, s fleet.Server, driver provider.Driver, kind provider.Reset) error {
	if err := r.ResetServer(ctx, s, driver, kind); err != nil {
		return r.WaitIfBusy(err, "server "+s.Name+" to be available")
	}
	run.Log(ctx, "%s requested at %s%s", kind, s.Provider, FormatResetCost(s.Provider, kind))
	return nil
}
