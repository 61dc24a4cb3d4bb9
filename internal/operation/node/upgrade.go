package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A node gets another Talos. What may fail without harm comes first: the version, the machine config and the image are looked at, and the installer
// is fetched, while everything runs on. Nothing is installed before the pods have left: a node on which a new Talos waits boots it at any power cut.
func (o *Operations) upgradeWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Upgrade, Precheck: o.mayUpgrade, Confirmation: o.askUpgrade, TextChanges: o.renewed, RetryPoint: o.upgradeAgain, OnFail: o.leaveUpgrade, OnCancel: o.leaveUpgrade,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.UpgradeOptions
			err := run.Input(&options)
			steps := o.around(options.MovesPods(), workflow.Step{Name: "install Talos", Do: o.installTalos}, workflow.Step{Name: "reboot into it", Do: o.rebootUpgraded})
			boots := stepAt(steps, "wait for Talos")
			steps[boots].Do = o.waitUpgraded
			steps = slices.Insert(steps, boots+1, workflow.Step{Name: "check the new Talos", Do: o.checkUpgrade})
			steps = slices.Insert(steps, stepAt(steps, "wait for etcd")+1, workflow.Step{Name: "wait until it is kept", Do: o.waitKept})
			if !options.MovesPods() {
				steps[len(steps)-1].Do = o.waitKeptAndUncordon
			}
			first := []workflow.Step{{Name: chooseStep, Do: o.chooseTalos}, {Name: "fetch the installer", Do: o.fetchInstaller}}
			if options.Modernise {
				first = append(first, workflow.Step{Name: "bring patches up to date", Do: o.renewPatches}, workflow.Step{Name: "give it the config", Do: o.giveRenewed})
			}
			steps = append(first, steps...)

			for i, s := range steps[1:] {
				steps[i+1].Do = unlessUpgraded(s.Do)
			}
			return steps, err
		},
	}
}

const chooseStep = "choose the Talos"

func stepAt(steps []workflow.Step, name string) int {
	return slices.IndexFunc(steps, func(s workflow.Step) bool { return s.Name == name })
}

// unlessUpgraded is a step that a node which runs the wanted Talos already has not to go.
func unlessUpgraded(do func(context.Context, *workflow.Run) error) func(context.Context, *workflow.Run) error {
	return func(ctx context.Context, run *workflow.Run) error {
		if u, err := upgradeIn(run); err != nil || u.Done {
			return err
		}
		return do(ctx, run)
	}
}

// mayUpgrade refuses what the node would refuse, or not survive.
func (o *Operations) mayUpgrade(ctx context.Context, in operation.Request) error {
	u, err := o.foreseeUpgrade(ctx, in)
	if err != nil || u.Done || in.Options.(verb.UpgradeOptions).LoseQuorum {
		return err
	}
	return o.CheckQuorumWithout(ctx, in, lossAccepted(in))
}

func (o *Operations) askUpgrade(ctx context.Context, in operation.Request) (fleet.Question, error) {
	u, err := o.foreseeUpgrade(ctx, in)
	if err != nil {
		return fleet.Question{}, err
	}
	if u.Done {
		return fleet.Question{Title: u.says(in)}, nil
	}
	q := fleet.Question{Title: fmt.Sprintf("Upgrade Talos on server %s from %s to %s?", in.Server.Name, u.From, u.To), Answers: []string{in.Server.Name}}
	if u.From == u.To {
		q.Title = fmt.Sprintf("Install Talos %s once more on server %s, from %s?", u.To, in.Server.Name, u.Image)
	}
	text, err := o.parting(ctx, in)
	q.Text = strings.Join(append([]string{q.Title, text}, u.notes()...), " ")
	return q, err
}

// notes are what a person may want to know before the upgrade.
func (u *upgrade) notes() (all []string) {
	if len(u.Renews) > 0 {
		all = append(all, fmt.Sprintf("Talos %s refuses a part of these patches: %s. They are saved in a form that both versions take, and the node gets them first.", u.To, strings.Join(u.Renews, "; ")))
	}
	if len(u.Loses) > 0 {
		all = append(all, "Its schematic has changed: these extensions go: "+strings.Join(u.Loses, ", ")+".")
	}
	if len(u.Gets) > 0 {
		all = append(all, "Its schematic has changed: these extensions come: "+strings.Join(u.Gets, ", ")+".")
	}
	if len(u.warnings) > 0 {
		all = append(all, strings.TrimSpace(warningsText(u.warnings)))
	}
	if u.Cold {
		all = append(all, "It is the first of its hardware with this version, and so it boots through its firmware, which takes some minutes.")
	}
	if u.Wanted != "" {
		all = append(all, fmt.Sprintf("From %s on, upgrade it once more, to %s.", u.To, u.Wanted))
	}
	if u.From == u.To {
		return all
	}
	for _, minor := range machineconfig.UpgradeMinors(u.From, u.To) {
		all = append(all, fmt.Sprintf("Read what is new in Talos %s: %s/%s/getting-started/what%%27s-new-in-talos and %s/%s/configure-your-talos-cluster/lifecycle-management/upgrading-talos",
			minor, talosDocs, minor, talosDocs, minor))
	}
	return all
}

const talosDocs = "https://docs.siderolabs.com/talos"

// chooseTalos decides what is installed, and sees to it that the image factory can make it.
func (o *Operations) chooseTalos(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	u, err := o.foreseeUpgrade(ctx, in)
	if err != nil {
		return err
	}
	if u.Done {
		run.Log(ctx, "%s", u.says(in))
		return run.Set(ctx, upgradeKey, u)
	}
	if u.Schematic != "" && u.customized != "" {
		if _, err := o.Factory.CreateSchematic(ctx, u.customized); err != nil {
			return err
		}
	}
	run.Log(ctx, "from Talos %s to %s, with %s", u.From, u.To, u.Image)
	return run.Set(ctx, upgradeKey, u)
}

// upgradeAgain goes on behind the reboot if the node runs the new Talos by now. Else it begins anew.
func (o *Operations) upgradeAgain(ctx context.Context, op fleet.Operation, s fleet.Server) (string, map[string]any, error) {
	if !operation.HasReachedStep(op, chooseStep) { // nobody has agreed to it
		return "", nil, nil
	}
	u, err := o.upgradeOf(ctx, op.ID)
	if err != nil {
		return "", nil, err
	}
	if slices.Contains([]string{"wait for Talos", "check the new Talos", "wait for the node", "wait for etcd", "wait until it is kept", "uncordon the node"}, op.Step) {
		if b, err := o.BootInfo(ctx, s); err == nil && b.Boot != u.Boot && b.Tag == u.To {
			return "", nil, nil
		}
	}
	return chooseStep, operation.ClearValues(awayKey, decisionKey, upgradeKey), nil
}

// leaveUpgrade has the node take pods again, and says if a Talos waits on it.
func (o *Operations) leaveUpgrade(ctx context.Context, run *workflow.Run) error {
	if err := o.uncordonOwn(ctx, run); err != nil {
		return err
	}
	s, err := o.Store.Server(ctx, run.Operation().ServerID)
	if err != nil {
		return err
	}
	i, err := o.installerOn(ctx, s)
	if err != nil || i.Operation != run.ID() || i.over() && i.Untouched {
		return err
	}
	boot, err := o.BootID(ctx, s)
	switch {
	case err != nil || boot != i.Boot:
	case !i.over():
		run.Warn(ctx, "the installer of Talos %s works on: nobody can stop it. %s runs that Talos from its next reboot on, which waits for the installer: %s", i.Version, s.Name, fleet.Command("server reboot", s.Name))
	default:
		run.Warn(ctx, "Talos %s is installed on %s, and runs from its next reboot on: %s", i.Version, s.Name, fleet.Command("server reboot", s.Name))
	}
	return nil
}
