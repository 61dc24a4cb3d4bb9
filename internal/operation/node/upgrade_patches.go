package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The new Talos boots with the machine config on the node. If it rejects a patch, the patch is modernised to a form that both
// versions accept, and reaches the node before anything is installed. It takes effect at the reboot.

// previewModernisedPatches returns the patches that the upgrade would modernise, for a dry run.
func (o *Operations) previewModernisedPatches(ctx context.Context, req upgradeRequest) (all []client.TextChange, err error) {
	if !req.Options.Modernise {
		return nil, nil
	}
	u, err := o.planUpgrade(ctx, req.Request)
	if err != nil || u.UpToDate {
		return nil, err
	}
	patches, err := o.layers.PrepareUpgradeFixes(ctx, req.Server, u.To)
	for _, p := range patches {
		all = append(all, client.TextChange{Name: fmt.Sprintf("%s, patch %s", p.Layer, p.Patch), Was: p.Old, Is: p.New})
	}
	return all, err
}

// saveModernisedPatches saves the patches in their new form. Other nodes that use them keep their running configs.
func (o *Operations) saveModernisedPatches(ctx context.Context, run *workflow.Run, req operation.Request) error {
	u, err := upgradeKey.Get(run)
	if err != nil {
		return err
	}
	all, err := o.layers.PrepareUpgradeFixes(ctx, req.Server, u.To)
	if err != nil {
		return err
	}
	if err := o.layers.SaveUpgradeFixes(ctx, run.Operation().Actor, all, "for Talos "+u.To); err != nil {
		return err
	}
	for _, name := range u.PatchesToModernise { // includes the ones saved before a crash
		run.Log(ctx, "%s: migrated for Talos %s", name, u.To)
	}
	upgraded := req.Server
	upgraded.TalosVersion = u.To
	_, err = o.Renderer.MachineConfig(ctx, upgraded) // the patches may have been changed concurrently
	return err
}

// sendModernisedConfig stages the updated machine config if the new Talos would reject the current one. It applies it immediately if
// the installer would reject it too, because the installer reads the running config.
func (o *Operations) sendModernisedConfig(ctx context.Context, run *workflow.Run, req operation.Request) error {
	u, err := upgradeKey.Get(run)
	if err != nil {
		return err
	}
	running, persistent, err := o.MachineConfigs(ctx, req.Server)
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}
	why, mode := machineconfig.InstallerRejectionReason(running, u.From, u.To), verb.ApplyNoReboot
	if why == "" {
		why, mode = machineconfig.IncompatibilityReason(persistent, u.From, u.To), verb.ApplyStaged
	}
	if why == "" {
		return nil
	}
	if mode == verb.ApplyNoReboot && operation.HasVote(req) { // its API server may restart
		if err := o.LockControlPlane(ctx, run, req.Cluster); err != nil {
			return err
		}
	}

	req.Options = verb.ApplyOptions{Mode: mode}
	plan, err := o.planApply(ctx, operation.Typed[verb.ApplyOptions](req))
	switch {
	case err != nil && plan.rejectedWithoutReboot && mode == verb.ApplyNoReboot:
		return installerRejectsConfigError(req.Server, u.To, why)
	case err != nil:
		return o.waitIfUnavailable(req, err)
	case plan.mode == "", plan.changesNetwork(): // a network change needs the trial of an apply
		return talosRejectsConfigError(req.Server, u.To, why)
	}
	if err := o.ClearTrial(ctx, req.Server.ID); err != nil {
		return err
	}
	if err := o.applyPlannedConfig(ctx, req, plan); err != nil {
		return o.waitIfUnavailable(req, plan.RedactError(err))
	}
	run.Log(ctx, "the node now boots with the saved machine config")
	return o.WaitAtMost(req.Server.Name+" to receive its machine config", servicePollInterval, nodeBusyTimeout)
}

// installerRejectsConfigError reports that the node must run another machine config before the upgrade. A staged one is not enough.
func installerRejectsConfigError(s fleet.Server, version, why string) error {
	return fleet.Errorf(fleet.Refused, "the installer of Talos %s rejects the machine config that %s runs: %s", version, s.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("apply the saved machine config first: %s", fleet.Command("server apply", s.Ref()))
}

// talosRejectsConfigError reports that the new Talos rejects the config on the node, which is older than the settings.
func talosRejectsConfigError(s fleet.Server, version, why string) error {
	return fleet.Errorf(fleet.Refused, "Talos %s rejects the machine config on %s: %s", version, s.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("apply the saved machine config first: %s", fleet.Command("server apply", s.Ref()))
}
