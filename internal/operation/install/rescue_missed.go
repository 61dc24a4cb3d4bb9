package install

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// An armed rescue system is good for one boot. A boot already in progress may use it up just before our reset, or the server may
// be restarted externally just after the rescue system came up. The server then boots from its disk, where often nothing answers
// SSH. Signs of this lead only to another reset, never to trust in a system, which rests on host keys alone.

const (
	// minBootTime is less than any dedicated server takes from a reset to Robot's boot_time. The best time seen is 71 s.
	minBootTime = 20 * time.Second
	// sshdStartTimeout is more than a rescue system takes from its boot to SSH: about 15 s at Robot, and at worst over 90 s in the Cloud.
	sshdStartTimeout = 2 * time.Minute
)

// armedPollInterval is how often the provider is asked whether an unreachable server has booted. Robot allows 500 such calls an hour.
var armedPollInterval = map[fleet.Provider]time.Duration{fleet.HetznerRobot: time.Minute, fleet.HetznerCloud: 30 * time.Second}

// detectMissedRescue checks whether the rescue system of a server that does not answer SSH can still come, and returns the updated state.
func (o *Operations) detectMissedRescue(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, boot rescueState) (rescueState, error) {
	if boot.NeedsReset || boot.Resets.ManualOnly {
		return boot, nil
	}
	if boot.BootReportedAt.IsZero() {
		if pause := o.Paced(armedPollInterval[s.Provider]); o.Now().Sub(boot.ResetAt) < pause || o.Now().Sub(boot.ArmedCheckedAt) < pause {
			return boot, nil
		}
		boot.ArmedCheckedAt = o.Now()
		if armed, err := driver.RescueArmed(ctx, s.ProviderID); err != nil || armed { // on error, the reset keeps its usual timeout
			return boot, rescueStateKey.Set(ctx, run, boot)
		}
		boot.BootReportedAt = o.Now()
		boot.Booted, boot.NeedsReset = o.inspectRescueBoot(ctx, s, driver, boot)
		if boot.NeedsReset {
			run.Warn(ctx, "another boot of %s used up the rescue activation before the manager's restart", s.Name)
		}
		return boot, rescueStateKey.Set(ctx, run, boot)
	}

	switch {
	case o.Prober.Talos(ctx, s).Err == nil:
		run.Warn(ctx, "%s is running another OS: the rescue activation is used up", s.Name)
	case boot.Booted && len(boot.Resets.Attempts) == 1 && o.Now().Sub(boot.BootReportedAt) > o.PacedTimeout(sshdStartTimeout): // only once, because a firewall looks the same
		run.Warn(ctx, "the rescue system of %s booted but is unreachable: someone may have restarted the server", s.Name)
	default:
		return boot, nil
	}
	boot.NeedsReset = true
	return boot, rescueStateKey.Set(ctx, run, boot)
}

// inspectRescueBoot reports whether the used-up rescue system has booted, and whether that was too early to result from our
// reset. The Cloud reports neither, so a boot is assumed there.
func (o *Operations) inspectRescueBoot(ctx context.Context, s fleet.Server, driver provider.Driver, boot rescueState) (booted, tooEarly bool) {
	afterReset, err := driver.RescueHostKeys(ctx, s.ProviderID, boot.ResetAt.Add(o.Paced(minBootTime)))
	if err != nil || len(afterReset) > 0 {
		return true, false
	}
	all, _ := driver.RescueHostKeys(ctx, s.ProviderID, time.Time{}) // on error, nothing is known
	return len(all) > 0, len(all) > 0
}

const (
	// cloudBootTimeout is several times what a Cloud server takes to use up its armed rescue system.
	cloudBootTimeout = 90 * time.Second
	maxPowerCycles   = 2
)

// hasIgnoredRescue reports whether a Cloud server needs a power cycle, because its rescue system is still armed long after the
// boot. Source: syself/cluster-api-provider-hetzner, pull request 2219.
func (o *Operations) hasIgnoredRescue(ctx context.Context, s fleet.Server, driver provider.Driver, boot rescueState) bool {
	isOverdue := boot.BootReportedAt.IsZero() && o.Now().Sub(boot.ResetAt) > o.Paced(cloudBootTimeout)
	if s.Provider != fleet.HetznerCloud || !isOverdue || len(boot.Resets.Attempts) > maxPowerCycles {
		return false
	}
	armed, err := driver.RescueArmed(ctx, s.ProviderID)
	return err == nil && armed
}
