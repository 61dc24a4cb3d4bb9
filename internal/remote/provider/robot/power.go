package robot

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Power implements provider.Driver. Servers without a power button do not report their state.
func (d *Driver) Power(ctx context.Context, id string) (fleet.Power, error) {
	n, err := parseServerNumber(id)
	if err != nil {
		return fleet.PowerUnknown, err
	}
	r, err := d.api.ResetOptions(ctx, n)
	if hasCode(err, "RESET_NOT_AVAILABLE") {
		return fleet.PowerUnknown, nil
	}
	if err != nil {
		return fleet.PowerUnknown, fmt.Errorf("read the power state of server %s: %w", id, err)
	}
	return r.power(), nil
}

func (r ResetOptions) power() fleet.Power {
	switch r.Status {
	case "running":
		return fleet.PowerOn
	case "shut off":
		return fleet.PowerOff
	}
	return fleet.PowerUnknown
}

// availableResets returns the resets that a program may order now, mildest first; never a technician. The power button is not a
// soft reset, because it shuts the server down without starting it again.
func (r ResetOptions) availableResets() []provider.Reset {
	var all []provider.Reset
	if r.power() == fleet.PowerOff && r.Offers(ResetPower) {
		return []provider.Reset{provider.PowerOn}
	}
	if r.Offers(ResetSoftware) {
		all = append(all, provider.SoftReset)
	}
	if r.Offers(ResetHardware) {
		all = append(all, provider.HardReset)
	}
	if r.Offers(ResetPowerLong) && r.Offers(ResetPower) {
		all = append(all, provider.PowerCycle)
	}
	return all
}

// AvailableResets implements provider.Driver.
func (d *Driver) AvailableResets(ctx context.Context, id string) ([]provider.Reset, error) {
	n, err := parseServerNumber(id)
	if err != nil {
		return nil, err
	}
	r, err := d.api.ResetOptions(ctx, n)
	if hasCode(err, "RESET_NOT_AVAILABLE") {
		return nil, nil
	}
	return r.availableResets(), wrapf(err, "read the reset options of server %s", id)
}

// Reset implements provider.Driver.
func (d *Driver) Reset(ctx context.Context, id string, kind provider.Reset) error {
	n, err := parseServerNumber(id)
	if err != nil {
		return err
	}
	return wrapf(d.orderReset(ctx, n, kind), "%s of server %s", kind, id)
}

// orderReset orders a reset. A server that does not report its power state may be off and ignore a hard reset, so wake-on-LAN
// follows, which is harmless if it is on. Not every board wakes, and that is not an error.
func (d *Driver) orderReset(ctx context.Context, n int64, kind provider.Reset) error {
	switch kind {
	case provider.PowerOn:
		if pressed, err := d.pressPowerButton(ctx, n, ResetPower); pressed || err != nil {
			return err
		}
		return inProgressError("it was just powered on")
	case provider.SoftReset:
		return d.api.Reset(ctx, n, ResetSoftware)
	case provider.HardReset:
		return d.resetAndWake(ctx, n)
	case provider.PowerCycle:
		return d.powerCycle(ctx, n)
	case provider.PowerOff:
		r, err := d.api.ResetOptions(ctx, n)
		if err != nil || r.power() == fleet.PowerOff {
			return err
		}
		_, err = d.pressPowerButton(ctx, n, ResetPowerLong)
		return err
	}
	return fleet.Errorf(fleet.Invalid, "robot does not support %q", kind)
}

func (d *Driver) resetAndWake(ctx context.Context, n int64) error {
	r, err := d.api.ResetOptions(ctx, n)
	if err != nil {
		return err
	}
	if err := d.api.Reset(ctx, n, ResetHardware); err != nil || r.power() != fleet.PowerUnknown {
		return err
	}
	err = d.api.Wake(ctx, n)
	if fleet.KindOf(err) == fleet.Unauthorized || ctx.Err() != nil {
		return err
	}
	return nil
}

// powerLagPolls is the number of retry intervals by which Hetzner's reported power state may lag behind a button press. At 2 s
// each, that is a minute.
const powerLagPolls = 30

// pressPowerButton presses the power button, unless it was pressed a moment ago: Hetzner may still report the old state, and a
// second press would undo the first. Replicas share this record through the account's budget.
func (d *Driver) pressPowerButton(ctx context.Context, n int64, kind string) (pressed bool, err error) {
	group := fmt.Sprintf("robot %s of %d", kind, n)
	lagUntil, err := d.api.budget.Take(ctx, group, provider.Limit{Calls: 1000, Window: time.Hour})
	if err != nil || !lagUntil.IsZero() {
		return false, err
	}
	if err := d.api.Reset(ctx, n, kind); err != nil {
		return false, err
	}
	return true, d.api.budget.MarkExhausted(ctx, group, time.Now().Add(powerLagPolls*d.api.retryInterval))
}

// powerCycle switches a server off and on. It resumes an earlier call: a server that is off is just started. If too little time
// is left to switch it on, it returns Conflict early, so that the caller knows what was ordered.
func (d *Driver) powerCycle(ctx context.Context, n int64) error {
	r, err := d.api.ResetOptions(ctx, n)
	if err != nil {
		return err
	}
	if r.power() == fleet.PowerOff {
		return d.orderReset(ctx, n, provider.PowerOn)
	}
	if _, err := d.pressPowerButton(ctx, n, ResetPowerLong); err != nil {
		return err
	}
	giveUpAt := time.Now().Add(10 * d.api.retryInterval)
	if deadline, limited := ctx.Deadline(); limited && deadline.Before(giveUpAt.Add(d.api.retryInterval*7/2)) { // one poll, plus the response to the next press
		giveUpAt = deadline.Add(-d.api.retryInterval * 7 / 2)
	}
	err = wait.Until(ctx, "the server to power off", d.api.retryInterval, func(ctx context.Context) (bool, error) {
		r, err := d.api.ResetOptions(ctx, n)
		if err == nil && r.power() != fleet.PowerOff && time.Now().After(giveUpAt) {
			err = fleet.Errorf(fleet.Conflict, "it is powering off").WithHint("try again in a few seconds")
		}
		return r.power() == fleet.PowerOff, err
	})
	if err != nil {
		return err
	}
	return d.orderReset(ctx, n, provider.PowerOn)
}
