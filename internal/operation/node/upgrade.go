package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type upgradeRequest = operation.TypedRequest[verb.UpgradeOptions]

// An upgrade installs another Talos on a node. The steps that can fail harmlessly come first: version, machine config and image
// are checked and the installer is pulled while everything keeps running. Nothing is installed before the pods have left,
// because a node with a staged Talos boots it after any power cut.
func (o *Operations) upgradeDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Upgrade, Precheck: operation.TypedCheck(o.checkUpgradeRequest),
		Confirmation: operation.TypedPreview(o.upgradeQuestion),
		TextChanges:  operation.TypedPreview(o.previewModernisedPatches), RetryPoint: o.upgradeRetryPoint,
		OnFail: o.cleanUpUpgrade, OnCancel: o.cleanUpUpgrade,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.UpgradeOptions
			err := run.Input(&options)
			steps := o.withDowntimeSteps(
				options.MovesPods(),
				workflow.Step{Name: "install Talos", Do: o.RequestStep(o.installTalos)},
				workflow.Step{Name: "reboot into it", Do: o.RequestStep(o.rebootIntoUpgrade)},
			)
			bootStep := stepIndex(steps, "wait for Talos")
			steps[bootStep].Do = o.waitForUpgradedBoot
			steps = slices.Insert(steps, bootStep+1, workflow.Step{
				Name: "check the new Talos", Do: o.RequestStep(o.verifyUpgrade),
			})
			steps = slices.Insert(steps, stepIndex(steps, "wait for etcd")+1, workflow.Step{Name: operation.UpgradeKeptStep, Do: o.waitForFallbackRemoval})
			if !options.MovesPods() {
				steps[len(steps)-1].Do = o.waitForFallbackRemovalAndUncordon
			}
			first := []workflow.Step{
				{Name: chooseTalosStep, Do: o.recordUpgradePlan},
				{Name: "fetch the installer", Do: o.RequestStep(o.fetchInstaller)},
			}
			if options.Modernise {
				first = append(
					first,
					workflow.Step{Name: "bring patches up to date", Do: o.RequestStep(o.saveModernisedPatches)},
					workflow.Step{Name: "give it the config", Do: o.RequestStep(o.sendModernisedConfig)},
				)
			}
			steps = append(first, steps...)

			for i, s := range steps[1:] {
				steps[i+1].Do = unlessUpgraded(s.Do)
			}
			return steps, err
		},
	}
}

const chooseTalosStep = "choose the Talos"

func stepIndex(steps []workflow.Step, name string) int {
	return slices.IndexFunc(steps, func(s workflow.Step) bool { return s.Name == name })
}

// unlessUpgraded wraps a step so that it does nothing if the node already runs the wanted Talos.
func unlessUpgraded(do workflow.StepFunc) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		if u, err := upgradeKey.Get(run); err != nil || u.UpToDate {
			return run.NotNeeded(err)
		}
		return do(ctx, run)
	}
}

// checkUpgradeRequest refuses an upgrade that the node would reject or not survive.
func (o *Operations) checkUpgradeRequest(ctx context.Context, req upgradeRequest) error {
	u, err := o.planUpgrade(ctx, req.Request)
	if err != nil || u.UpToDate {
		return err
	}
	if err := o.CheckExtensionsProven(ctx, req.Server, u.Own); err != nil || req.Options.LoseQuorum {
		return err
	}
	return o.CheckQuorumWithout(ctx, req.Request, loseQuorumHint(req.Request))
}

func (o *Operations) upgradeQuestion(ctx context.Context, req upgradeRequest) (fleet.Question, error) {
	u, err := o.planUpgrade(ctx, req.Request)
	if err != nil {
		return fleet.Question{}, err
	}
	if u.UpToDate {
		return fleet.Question{Title: u.upToDateMessage(req.Request)}, nil
	}
	q := fleet.Question{Title: fmt.Sprintf("Upgrade Talos on server %s from %s to %s?", req.Server.Name, u.From, u.To), Answers: []string{req.Server.Name}}
	switch image := req.Options.Image; {
	case u.From == u.To && u.changesOwnExtensions() && image == "":
		q.Title = fmt.Sprintf("Change the extensions of server %s, which keeps Talos %s?", req.Server.Name, u.To)
	case u.From == u.To:
		q.Title = fmt.Sprintf("Reinstall Talos %s on server %s from %s?", u.To, req.Server.Name, u.Image)
	}
	text, err := o.describeDowntime(ctx, req.Request)
	q.Text = q.Title + " " + text + req.Warn(u.risks()...) + operation.JoinSentences(u.ownChanges.sentences()) + operation.JoinSentences(u.notes())
	return q, err
}

// risks returns the warnings of the confirmation question.
func (u *upgradePlan) risks() (all []string) {
	if len(u.PatchesToModernise) > 0 {
		all = append(all, fmt.Sprintf("Talos %s rejects parts of these patches: %s. They are migrated to a form that both versions accept, and applied first.", u.To, strings.Join(u.PatchesToModernise, "; ")))
	}
	if len(u.RemovedExtensions) > 0 {
		all = append(all, "Its schematic has changed: these extensions are removed: "+strings.Join(u.RemovedExtensions, ", ")+".")
	}
	return slices.Concat(all, u.ownChanges.warnings(), formatWarnings(u.warnings))
}

// notes returns the other remarks of the confirmation question.
func (u *upgradePlan) notes() (all []string) {
	if len(u.AddedExtensions) > 0 {
		all = append(all, "Its schematic has changed: these extensions are added: "+strings.Join(u.AddedExtensions, ", ")+".")
	}
	if u.ColdBoot {
		all = append(all, "It is the first node of its hardware model with "+u.coldBootSubject()+", so it reboots through its firmware, which takes a few minutes.")
	}
	if u.FinalVersion != "" {
		all = append(all, fmt.Sprintf("Once it runs %s, upgrade it again to %s.", u.To, u.FinalVersion))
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

// recordUpgradePlan plans the upgrade, registers its schematic with the image factory, and stores the plan.
func (o *Operations) recordUpgradePlan(ctx context.Context, run *workflow.Run) error {
	req, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	u, err := o.planUpgrade(ctx, req)
	if err != nil {
		return err
	}
	if u.UpToDate {
		run.Log(ctx, "%s", u.upToDateMessage(req))
		return upgradeKey.Set(ctx, run, u)
	}
	if run.Operation().ParentID == "" { // a roll-out may have begun while it waited for its confirmation
		if err := o.CheckExtensionsProven(ctx, req.Server, u.Own); err != nil {
			return err
		}
	}
	if u.Schematic != "" && u.schematicYAML != "" {
		if _, err := o.Factory.CreateSchematic(ctx, u.schematicYAML); err != nil {
			return err
		}
	}
	run.Log(ctx, "from Talos %s to %s, with %s", u.From, u.To, u.Image)
	return upgradeKey.Set(ctx, run, u)
}

// upgradeRetryPoint resumes after the reboot if the node runs the new Talos by now, and otherwise starts over.
func (o *Operations) upgradeRetryPoint(
	ctx context.Context, op fleet.Operation, s fleet.Server,
) (string, []workflow.Edit, error) {
	if !operation.HasReachedStep(op, chooseTalosStep) { // it has not been confirmed yet
		return "", nil, nil
	}
	u, _, err := upgradeKey.Read(ctx, o.Store, op.ID)
	if err != nil {
		return "", nil, err
	}
	if slices.Contains([]string{"wait for Talos", "check the new Talos", "wait for the node", "wait for etcd", operation.UpgradeKeptStep, "uncordon the node"}, op.Step) {
		if b, err := o.BootInfo(ctx, s); err == nil && u.isBooted(b) {
			return "", nil, nil
		}
	}
	return chooseTalosStep, clearDowntime(upgradeKey, operation.InstallerKey), nil
}

// cleanUpUpgrade uncordons the node, and warns if a new Talos is staged on it.
func (o *Operations) cleanUpUpgrade(ctx context.Context, run *workflow.Run) error {
	if err := o.releaseCordon(ctx, run); err != nil {
		return err
	}
	s, err := o.Store.Server(ctx, run.Operation().ServerID)
	if err != nil {
		return err
	}
	installer, err := o.lastInstallerRun(ctx, s)
	if err != nil || installer.OperationID != run.ID() || installer.hasEnded() && installer.WroteNothing {
		return err
	}
	b, err := o.BootInfo(ctx, s)
	added := strings.Join(subtract(installer.Own, b.OwnExtensions), ", ")
	switch {
	case err != nil || b.BootID != installer.BootID:
	case installer.Problem != "":
		run.Warn(ctx, "the installer has failed, and may have changed what %s boots next", s.Name)
	case added != "" && !installer.hasEnded():
		run.Warn(ctx, "the installer is still running and cannot be stopped. %s runs extension %s after its next reboot. To undo that once the installer finishes: %s", s.Name, added, fleet.Command("server rollback", s.Ref()))
	case added != "":
		run.Warn(ctx, "an image with extension %s is installed on %s and takes effect at the next reboot. To undo that: %s", added, s.Name, fleet.Command("server rollback", s.Ref()))
	case !installer.hasEnded():
		run.Warn(ctx, "the Talos %s installer is still running and cannot be stopped. %s runs that version after its next reboot, which waits for the installer: %s", installer.Version, s.Name, fleet.Command("server reboot", s.Ref()))
	default:
		run.Warn(ctx, "Talos %s is installed on %s and takes effect at the next reboot: %s", installer.Version, s.Name, fleet.Command("server reboot", s.Ref()))
	}
	return nil
}
