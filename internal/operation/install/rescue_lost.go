package install

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// An armed rescue system is good for one boot. A boot that was under way may use it up just before our restart, and somebody else may
// restart the server just after it has come. The server then boots its disk, where often nothing answers SSH. What shows this leads to
// another restart, never to trust in a system: that rests on host keys alone.

const (
	// fastestBoot is less than any dedicated server takes from a restart to Robot's boot_time: 71 s is the best that was seen.
	fastestBoot = 20 * time.Second
	// sshdTime is more than a rescue system takes from its boot to SSH: some 15 s at Robot, and over 90 s at worst at the Cloud.
	sshdTime = 2 * time.Minute
)

// armedLook is how often a silent server's provider is asked whether it has booted. Robot allows 500 such calls an hour.
var armedLook = map[fleet.Provider]time.Duration{fleet.HetznerRobot: time.Minute, fleet.HetznerCloud: 30 * time.Second}

// checkLost finds out whether the rescue system of a server that does not answer SSH can still come, and returns b with what it has learned.
func (o *Operations) checkLost(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, b boot) (boot, error) {
	if b.Lost || b.Orders.ByHand {
		return b, nil
	}
	if b.UsedUp.IsZero() {
		if pause := o.Paced(armedLook[s.Provider]); o.Now().Sub(b.Ordered) < pause || o.Now().Sub(b.Looked) < pause {
			return b, nil
		}
		b.Looked = o.Now()
		if armed, err := driver.RescueArmed(ctx, s.ProviderID); err != nil || armed { // without an answer, the order has its usual time
			return b, run.Set(ctx, bootKey, b)
		}
		b.UsedUp = o.Now()
		b.Booted, b.Lost = o.rescueBooted(ctx, s, driver, b)
		if b.Lost {
			run.Warn(ctx, "another boot of %s used up the rescue system that was armed, before our restart", s.Name)
		}
		return b, run.Set(ctx, bootKey, b)
	}

	switch {
	case o.ProbeTalos(ctx, s).Err == nil:
		run.Warn(ctx, "%s runs another system: the rescue system that was armed is used up", s.Name)
	case b.Booted && len(b.Orders.Done) == 1 && o.Now().Sub(b.UsedUp) > o.Paced(sshdTime): // once: a firewall looks the same
		run.Warn(ctx, "the rescue system of %s has booted and does not answer: somebody may have restarted the server", s.Name)
	default:
		return b, nil
	}
	b.Lost = true
	return b, run.Set(ctx, bootKey, b)
}

// rescueBooted reports whether the rescue system that is used up has booted, and whether that was too early to be the boot of our
// restart. The Cloud tells neither: there a boot is assumed.
func (o *Operations) rescueBooted(ctx context.Context, s fleet.Server, driver provider.Driver, b boot) (booted, early bool) {
	ours, err := driver.RescueHostKeys(ctx, s.ProviderID, b.Ordered.Add(o.Paced(fastestBoot)))
	if err != nil || len(ours) > 0 {
		return true, false
	}
	all, _ := driver.RescueHostKeys(ctx, s.ProviderID, time.Time{}) // without an answer, nothing is known
	return len(all) > 0, len(all) > 0
}
