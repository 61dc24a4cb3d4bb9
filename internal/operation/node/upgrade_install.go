package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	installLook   = 2 * time.Second
	installGiveUp = 25 * time.Minute // longer than a call may take
	// unheard is how long nobody doubts an installer that was just begun, though the node does not know of it yet.
	unheard = 10 * time.Second
)

// fetchInstaller has the node fetch the installer while everything runs on. That also shows that there is one, and that the node reaches it.
func (o *Operations) fetchInstaller(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	u, err := upgradeIn(run)
	if err != nil || u.Fetched {
		return err
	}

	name, over, err := o.pullInstaller(ctx, run, in, u)
	switch {
	case err != nil:
		return fleet.Errorf(fleet.KindOf(err), "%w", err).WithCause(fleet.Cause{Code: fleet.CodeImageUnreachable}).
			WithHint("the node must reach the registry of %s. If it does: %s", u.Image, operation.RetryCommand(run))
	case !over:
		return workflow.Wait(in.Server.Name+" to fetch the installer", o.Paced(installLook)).Within(o.Paced(installGiveUp)).Because(fleet.Cause{Code: fleet.CodeImageUnreachable})
	}
	run.Log(ctx, "the node has the installer")
	if u.Fetched = true; !u.Whole { // Talos' own way fetches it once more, by the name that people know
		u.Image = name
	}
	return run.Set(ctx, upgradeKey, u)
}

func (o *Operations) pullInstaller(ctx context.Context, run *workflow.Run, in operation.Request, u upgrade) (name string, over bool, err error) {
	return o.calls.make(ctx, "fetch "+tryOf(run), o.withNode(in.Server, func(ctx context.Context, node *talos.Node) (string, error) {
		return node.PullInstaller(ctx, u.Image)
	}))
}

// installTalos has a node install the new Talos beside the one that runs, once in a boot.
func (o *Operations) installTalos(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	u, err := upgradeIn(run)
	if err != nil || u.Whole {
		return err
	}
	boot, err := o.BootID(ctx, in.Server)
	if err != nil {
		return o.notNow(in, err)
	}
	i, err := o.installerOn(ctx, in.Server)
	if err != nil {
		return err
	}

	switch {
	case i.Boot != boot && i.Operation == run.ID() && i.Begun.After(run.StepStarted()):
		run.Log(ctx, "the node has rebooted since the installer began")
		return nil
	case i.Boot != boot, i.over() && i.Untouched && !i.Begun.After(run.StepStarted()):
		return o.beginInstaller(ctx, run, in, u, boot)
	case i.Image != u.Image:
		return fleet.Errorf(fleet.Refused, "Talos %s is installed on %s already, and runs from its next reboot on", i.Version, in.Server.Name).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("reboot it first: %s", fleet.Command("server reboot", in.Server.Name))
	case !i.over():
		return o.awaitInstaller(ctx, run, in, i)
	}

	for _, line := range i.Said {
		run.Log(ctx, "installer: %s", line)
	}
	if i.Problem == "" {
		if err := o.noteBefore(ctx, in.Server, wayBack{From: u.To, To: u.From}); err != nil { // the one that was there before is gone
			return err
		}
		return o.awaitsReboot(ctx, in.Server, u.To, boot)
	}
	failed := fleet.Errorf(fleet.Refused, "Talos %s was not installed on %s: %s", u.To, in.Server.Name, i.Problem).WithCause(fleet.Cause{Code: fleet.CodeImage})
	if i.Untouched {
		return failed.WithHint("nothing has changed on its disk. When the reason is gone: %s", operation.RetryCommand(run))
	}
	return failed.WithHint("nobody knows what it has written. Reboot the node before you try again: %s, then %s", fleet.Command("server reboot", in.Server.Name), operation.RetryCommand(run))
}

// beginInstaller writes down that one begins before it does: it works on if this program ends. Talos deletes images that nothing has used for an hour,
// and the pods may have taken longer to leave: so the node fetches what it may not have any more.
func (o *Operations) beginInstaller(ctx context.Context, run *workflow.Run, in operation.Request, u upgrade, boot string) error {
	if err := o.awaitTurn(ctx, run, in); err != nil { // while its pods moved, another one may have been lost
		return err
	}
	_, over, err := o.pullInstaller(ctx, run, in, u)
	switch {
	case err != nil:
		run.Warn(ctx, "the node does not reach the registry of the installer any more, and uses what it has: %s", talos.ErrorText(talos.Reason(err)))
	case !over:
		return workflow.Wait(in.Server.Name+" to see whether it still has the installer", o.Paced(installLook)).Within(o.Paced(installGiveUp))
	}
	i := installer{Operation: run.ID(), Boot: boot, Version: u.To, Image: u.Image, Begun: o.Now()}
	if err := o.noteInstaller(ctx, in.Server, i); err != nil {
		return err
	}
	goOn(ctx, func(ctx context.Context) {
		if err := o.runInstaller(ctx, in.Server, i); err != nil {
			o.Log.Warn("nobody heard how an installer ended", "server", in.Server.ID, "error", err)
		}
	})
	run.Log(ctx, "installing Talos %s", u.To)
	return workflow.Wait("the installer of Talos "+u.To, o.Paced(installLook)).Within(o.Paced(installGiveUp))
}

// awaitInstaller waits for an installer whose end is not written down. If none works any more, the next boot shows what it did: a second one could
// write over the Talos that runs.
func (o *Operations) awaitInstaller(ctx context.Context, run *workflow.Run, in operation.Request, i installer) error {
	busy, err := o.installs(ctx, in.Server)
	why := ""
	switch {
	case err != nil:
		why = " (" + talos.ErrorText(err) + ")"
	case !busy && o.Now().After(i.Begun.Add(o.Paced(unheard))):
		if i, err = o.installerOn(ctx, in.Server); err != nil {
			return err
		}
		if i.over() {
			break
		}
		run.Warn(ctx, "nobody has heard how the installer ended: the reboot shows it")
		return o.awaitsReboot(ctx, in.Server, i.Version, i.Boot)
	}
	return workflow.Wait("the installer of Talos "+i.Version+why, o.Paced(installLook)).Within(o.Paced(installGiveUp)).
		WithHint("reboot the node before you try again: %s", fleet.Command("server reboot", in.Server.Name))
}

// installs says whether an installer works on a node.
func (o *Operations) installs(ctx context.Context, s fleet.Server) (busy bool, err error) {
	_, err = o.withNode(s, func(ctx context.Context, node *talos.Node) (string, error) {
		return "", talos.Look(ctx, func(ctx context.Context) (err error) {
			busy, err = node.Installing(ctx)
			return err
		})
	})(ctx)
	return busy, err
}

// awaitWritten has a node run on while an installer writes to its disk: what is half written may not boot. It works on when its upgrade was cancelled.
func (o *Operations) awaitWritten(ctx context.Context, s fleet.Server, boot string) error {
	i, err := o.installerOn(ctx, s)
	if err != nil || i.Boot != boot || i.over() {
		return err
	}
	busy, err := o.installs(ctx, s)
	if err == nil && !busy && o.Now().After(i.Begun.Add(o.Paced(unheard))) {
		return nil
	}
	return workflow.Wait("the installer of Talos "+i.Version+" on "+s.Name+" to end", o.Paced(installLook)).Within(o.Paced(installGiveUp)).
		WithHint("it has worked for too long. %s", byForce(s))
}

// awaitsReboot notes that a node runs another Talos from its next reboot on, whoever reboots it.
func (o *Operations) awaitsReboot(ctx context.Context, s fleet.Server, version, boot string) error {
	was := s.PendingReboot
	waits := fleet.PendingReboot{BootID: boot, Since: o.Now().UTC(), Staged: was.Staged}
	if was.BootID == boot {
		waits.Settings, waits.Since = was.Settings, was.Since
	}
	if name := "Talos " + version; !slices.Contains(waits.Settings, name) {
		waits.Settings = append(slices.Clone(waits.Settings), name)
	}
	return o.Store.SetAtReboot(ctx, s.ID, was, waits)
}

// rebootUpgraded reboots a node into what was installed on it. Talos before 1.13 installs now, too.
func (o *Operations) rebootUpgraded(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	u, err := upgradeIn(run)
	if err != nil {
		return err
	}
	if u.Whole {
		return o.upgradeWhole(ctx, run, in, u)
	}
	if done, err := o.rebootedSince(ctx, run, in); done || err != nil {
		return err
	}
	return o.endBoot(ctx, run, in, false, func() error {
		if !u.Cold {
			return o.orderReboot(ctx, run, in.Server, false)
		}
		run.Log(ctx, "Talos was told to restart through the firmware: this is the first %s with Talos %s", kindOf(in.Server), u.To)
		if err := o.RecordRestart(run, in.Server.Provider, operation.TalosReboot, ""); err != nil {
			return err
		}
		_, err := o.withNode(in.Server, func(ctx context.Context, node *talos.Node) (string, error) {
			return "", talos.Look(ctx, node.RebootCold)
		})(ctx)
		return err
	})
}

// rebootedSince says whether a node has rebooted by itself since something was installed on it: then it runs that already.
func (o *Operations) rebootedSince(ctx context.Context, run *workflow.Run, in operation.Request) (bool, error) {
	a, err := awayOf(run)
	if err != nil || !a.RequestedAt.IsZero() {
		return false, err
	}
	i, err := o.installerOn(ctx, in.Server)
	if err != nil || i.Operation != run.ID() {
		return false, err
	}
	boot, err := o.BootID(ctx, in.Server)
	if err != nil || boot == i.Boot {
		return false, nil // endBoot says what is wrong
	}
	a.BootID, a.RequestedAt = i.Boot, o.Now()
	return true, run.Set(ctx, awayKey, a)
}

// upgradeWhole has Talos install and reboot in one. It answers when it has the installer, which it fetches once more; what was ordered then goes on
// by itself, and ends in a reboot.
func (o *Operations) upgradeWhole(ctx context.Context, run *workflow.Run, in operation.Request, u upgrade) error {
	if err := o.cordonForTalos(ctx, run, in); err != nil {
		return err
	}
	a, err := awayOf(run)
	if err != nil {
		return err
	}
	b, silent := o.BootInfo(ctx, in.Server)
	ordered := !a.RequestedAt.IsZero()
	switch {
	case ordered && (silent != nil || b.Boot != a.BootID || b.Leaving): // on its way, or there
		return nil
	case silent != nil:
		return silentTalos(in.Server, silent)
	}

	if !ordered {
		if err := o.awaitTurn(ctx, run, in); err != nil {
			return err
		}
		a.BootID, a.RequestedAt = b.Boot, o.Now()
		if err := run.Set(ctx, awayKey, a); err != nil {
			return err
		}
	}
	force := in.Options.(taking).LosesQuorum() // Talos would refuse what was agreed to
	_, over, err := o.calls.make(ctx, run.ID()+" upgrade "+b.Boot+" "+u.Image, o.withNode(in.Server, func(ctx context.Context, node *talos.Node) (string, error) {
		return "", node.Upgrade(ctx, u.Image, force, u.Cold)
	}))
	switch {
	case err != nil:
		a.BootID, a.RequestedAt = "", time.Time{}
		if err := run.Set(ctx, awayKey, a); err != nil {
			return err
		}
		return fleet.Errorf(fleet.KindOf(err), "%w", err).WithCause(fleet.Cause{Code: fleet.CodeImage}).WithHint("nothing has changed on the node. When the reason is gone: %s", operation.RetryCommand(run))
	case !over:
		return workflow.Wait("Talos to begin with its upgrade", o.Paced(installLook)).Within(o.Paced(installGiveUp))
	}
	run.Log(ctx, "Talos was told to upgrade itself, and to restart")
	return o.RecordRestart(run, in.Server.Provider, operation.TalosReboot, "")
}

// cordonForTalos cordons a worker whose pods we do not move. Talos gives up its upgrade unless the node is cordoned within a minute, and its own
// cordon is refused together with a taint or label of the config that a worker may not set (talos controllers/k8s/node_apply.go).
func (o *Operations) cordonForTalos(ctx context.Context, run *workflow.Run, in operation.Request) error {
	a, err := awayOf(run)
	if err != nil || !a.RequestedAt.IsZero() || o.moves(in) || in.Server.Assignment.Role != fleet.Worker || in.Cluster.BootstrappedAt.IsZero() {
		return err
	}
	if err := o.hold(ctx, run, in); fleet.KindOf(err) != fleet.NotFound {
		return err
	}
	return nil
}

// waitKeptAndUncordon ends an upgrade that has no step to end the cordon of cordonForTalos.
func (o *Operations) waitKeptAndUncordon(ctx context.Context, run *workflow.Run) error {
	if err := o.waitKept(ctx, run); err != nil {
		return err
	}
	return o.uncordonOwn(ctx, run)
}

// A node may run well after an upgrade, and not survive the next power cut: Talos reboots without the firmware and the boot loader. So the first
// one of each hardware goes through them, once for each version.

func kindOf(s fleet.Server) string {
	b := s.Facts.Board
	if kind := strings.TrimSpace(b.Vendor + " " + b.Product); kind != "" {
		return kind
	}
	if kind := strings.TrimSpace(s.Facts.Manufacturer + " " + s.Facts.Product); kind != "" {
		return kind
	}
	return cmp.Or(s.Product, "server")
}

func coldKey(s fleet.Server, version string) string {
	return fmt.Sprintf("booted-cold.%s.%s", version, kindOf(s))
}

// firstOfKind says whether no server of the same hardware is known to have booted a version through its firmware.
func (o *Operations) firstOfKind(ctx context.Context, s fleet.Server, version string) (bool, error) {
	known, err := o.Store.Setting(ctx, coldKey(s, version))
	return known == "", err
}
