package install

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The next boot uses up the armed rescue system, no matter what triggers it. So whether it is still armed shows what became of
// an unconfirmed reset:
//
//	armed      no boot has happened: the reset was not sent, or did nothing
//	not armed  a boot has happened; if the rescue system did not come, it was not our boot

// resetIntoRescue records a reset and then sends it. After a crash in between, wasResetSent finds out whether it was sent, so
// there is never an unnoticed second boot. If the provider's answer leaves the outcome open, the next attempt arms the rescue
// system again, because a boot would use it up.
func (o *Operations) resetIntoRescue(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, boot rescueState, history resetHistory) error {
	armed, err := o.isStillArmed(ctx, run, s, driver, boot)
	if err != nil {
		return err
	}
	if !armed {
		if boot, err = o.armRescue(ctx, run, s, driver, boot); err != nil {
			return err
		}
	}

	history.Attempts[len(history.Attempts)-1].At = o.Now()
	if err := rescueStateKey.Set(ctx, run, rescueState{ResetAt: o.Now(), Resets: history, RunningHostKeys: boot.RunningHostKeys, UnconfirmedStep: run.Operation().Step}); err != nil {
		return err
	}
	kind := history.last().Kind
	err = o.sendReset(ctx, s, driver, kind, boot.RunningHostKeys)
	if err == nil {
		return nil
	}

	if !operation.WasRejected(err) {
		boot.ArmedAt = time.Time{}
	}
	if err := rescueStateKey.Set(ctx, run, boot); err != nil {
		return err
	}
	return o.waitForProvider(err, s)
}

// isStillArmed reports whether the armed rescue system can be relied on. Another boot may have used it up.
func (o *Operations) isStillArmed(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, boot rescueState) (bool, error) {
	if boot.ArmedAt.IsZero() || o.Now().Sub(boot.ArmedAt) > o.Paced(armedRescueTTL) {
		return false, nil
	}
	armed, err := driver.RescueArmed(ctx, s.ProviderID)
	if err == nil && !armed {
		run.Warn(ctx, "another boot used up the rescue activation")
	}
	return armed, err
}

// armedUsedWithin is how long after a reset the boot has used up the armed rescue system: about 80 s at Robot. Some boards are
// not even halfway by then; they are reset again and start over.
var armedUsedWithin = map[fleet.Provider]time.Duration{fleet.HetznerRobot: 2 * time.Minute, fleet.HetznerCloud: 30 * time.Second}

// wasResetSent reports whether a reset recorded before a crash was really sent. As long as the rescue system is armed, no boot
// has happened.
func (o *Operations) wasResetSent(ctx context.Context, s fleet.Server, driver provider.Driver, boot rescueState) (bool, error) {
	if boot.Resets.ManualOnly {
		return true, nil
	}
	armed, err := driver.RescueArmed(ctx, s.ProviderID)
	if err != nil || !armed {
		return err == nil, err
	}
	if within := o.Paced(armedUsedWithin[s.Provider]); o.Now().Before(boot.ResetAt.Add(within)) {
		return false, workflow.Wait("evidence that the restart was requested before the manager stopped", within/8)
	}
	return false, nil
}

// withoutLastReset returns the state without its last reset, which was never sent.
func (boot rescueState) withoutLastReset() rescueState {
	boot.ArmedAt, boot.UnconfirmedStep = boot.ResetAt, ""
	boot.Resets.Attempts = boot.Resets.Attempts[:max(0, len(boot.Resets.Attempts)-1)]
	return boot
}

// sendReset sends a reset through the provider or, for SSHReboot, through the running rescue system with these host keys.
func (o *Operations) sendReset(ctx context.Context, s fleet.Server, driver provider.Driver, kind provider.Reset, hostKeys []string) error {
	if kind != operation.SSHReboot {
		return o.ResetServer(ctx, s, driver, kind)
	}
	session, err := o.openRescue(ctx, s, hostKeys)
	if err != nil {
		return err
	}
	defer session.Close()
	return session.Reboot(ctx)
}

// hasMissedRescue reports whether a machine that runs another system will stay in it. If nothing is armed any more, another boot
// has used up the rescue system.
func (o *Operations) hasMissedRescue(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver) (bool, error) {
	armed, err := driver.RescueArmed(ctx, s.ProviderID)
	if err == nil && !armed {
		run.Warn(ctx, "%s is running another OS: the rescue activation is used up", s.Name)
	}
	return err == nil && !armed, err
}
