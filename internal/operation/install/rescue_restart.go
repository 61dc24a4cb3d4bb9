package install

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The next boot takes what was armed, whoever orders it. So a look at whether the rescue system is armed still tells what
// became of an order that we cannot be sure of:
//
//	armed      no boot has come since: the order was not given, or did nothing
//	not armed  a boot has come; if it did not bring the rescue system, it was another one than ours

// restart writes down that it is about to order a restart, then does. After a crash between the two wasOrdered tells whether
// it did: there is never an unnoticed second boot. Where the provider's answer leaves open whether the
// machine boots now, the next try arms it anew: that boot would use up what is armed.
func (o *Operations) restart(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, b boot, l orders) error {
	armed, err := o.stillArmed(ctx, run, s, driver, b)
	if err != nil {
		return err
	}
	if !armed {
		if b, err = o.arm(ctx, run, s, driver, b); err != nil {
			return err
		}
	}

	l.Done[len(l.Done)-1].At = o.Now()
	if err := run.Set(ctx, bootKey, boot{Ordered: o.Now(), Orders: l, Ours: b.Ours, Unsure: run.Operation().Step}); err != nil {
		return err
	}
	kind := l.last().Kind
	err = o.press(ctx, s, driver, kind, b.Ours)
	if err == nil {
		return nil
	}

	if !operation.WasRejected(err) {
		b.Armed = time.Time{}
	}
	if err := run.Set(ctx, bootKey, b); err != nil {
		return err
	}
	return o.WaitIfBusy(err, "server "+s.Name+" to be free")
}

// stillArmed says whether the rescue system that was armed can be relied on: another boot than the one to be ordered may have
// used it up.
func (o *Operations) stillArmed(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, b boot) (bool, error) {
	if b.Armed.IsZero() || o.Now().Sub(b.Armed) > o.Paced(armedFor) {
		return false, nil
	}
	armed, err := driver.RescueArmed(ctx, s.ProviderID)
	if err == nil && !armed {
		run.Warn(ctx, "another boot used up the rescue system that was armed")
	}
	return armed, err
}

// takenWithin is how long after an order a boot has taken what was armed: some 80 s at Robot, by which some boards are not even
// half way; there, the order is given once more, and the board begins anew.
var takenWithin = map[fleet.Provider]time.Duration{fleet.HetznerRobot: 2 * time.Minute, fleet.HetznerCloud: 30 * time.Second}

// wasOrdered says whether a restart was ordered that we noted before we died: as long as the rescue system is armed, no boot has come.
func (o *Operations) wasOrdered(ctx context.Context, s fleet.Server, driver provider.Driver, b boot) (bool, error) {
	if b.Orders.ByHand {
		return true, nil
	}
	armed, err := driver.RescueArmed(ctx, s.ProviderID)
	if err != nil || !armed {
		return err == nil, err
	}
	if within := o.Paced(takenWithin[s.Provider]); o.Now().Before(b.Ordered.Add(within)) {
		return false, workflow.Wait("a sign that the restart was ordered before this program ended", within/8)
	}
	return false, nil
}

// unsent is b without its last order, which was never given.
func (b boot) unsent() boot {
	b.Armed, b.Unsure = b.Ordered, ""
	b.Orders.Done = b.Orders.Done[:max(0, len(b.Orders.Done)-1)]
	return b
}

// press orders a restart of a provider, or of the rescue system that runs with these host keys.
func (o *Operations) press(ctx context.Context, s fleet.Server, driver provider.Driver, kind provider.Reset, pins []string) error {
	if kind != operation.SSHReboot {
		return driver.Reset(ctx, s.ProviderID, kind)
	}
	session, err := o.open(ctx, s, pins)
	if err != nil {
		return err
	}
	defer session.Close()
	return session.Reboot(ctx)
}

// missed says of a machine on which something else than its rescue system runs whether that stays so: nothing is armed any more,
// so the boot that was to enter it was another one.
func (o *Operations) missed(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver) (bool, error) {
	armed, err := driver.RescueArmed(ctx, s.ProviderID)
	if err == nil && !armed {
		run.Warn(ctx, "%s runs another system: the rescue system that was armed is used up", s.Name)
	}
	return err == nil && !armed, err
}
