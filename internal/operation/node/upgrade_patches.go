package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The new Talos boots with the machine config that is on the node. So where it refuses a patch, that is brought up to date, in a form that both
// versions take, and is on the node before anything is installed. It is in effect from the reboot on.

// renewed are the patches that an upgrade brings up to date, for who looks before.
func (o *Operations) renewed(ctx context.Context, in operation.Request) (all []operation.TextChange, err error) {
	if !in.Options.(verb.UpgradeOptions).Modernise {
		return nil, nil
	}
	u, err := o.foreseeUpgrade(ctx, in)
	if err != nil || u.Done {
		return nil, err
	}
	patches, err := o.layers.Renew(ctx, in.Server, u.To)
	for _, p := range patches {
		all = append(all, operation.TextChange{Name: fmt.Sprintf("%s, patch %s", p.Layer, p.Patch), Was: p.Was, Is: p.Is})
	}
	return all, err
}

// renewPatches saves the patches in their new form. Nodes that have them go on with what they run.
func (o *Operations) renewPatches(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	u, err := upgradeIn(run)
	if err != nil {
		return err
	}
	all, err := o.layers.Renew(ctx, in.Server, u.To)
	if err != nil {
		return err
	}
	if err := o.layers.SaveRenewed(ctx, run.Operation().Actor, all, "for Talos "+u.To); err != nil {
		return err
	}
	for _, name := range u.Renews { // also those that were saved before this program died
		run.Log(ctx, "%s: brought up to date for Talos %s", name, u.To)
	}
	upgraded := in.Server
	upgraded.TalosVersion = u.To
	_, err = o.Renderer.MachineConfig(ctx, upgraded) // somebody may have changed them at the same moment
	return err
}

// giveRenewed stages the updated machine config if the new Talos would reject the current one. It applies it immediately if
// the installer would reject it too, because the installer reads the running config.
func (o *Operations) giveRenewed(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	u, err := upgradeIn(run)
	if err != nil {
		return err
	}
	running, boots, err := o.MachineConfigs(ctx, in.Server)
	if err != nil {
		return o.notNow(in, err)
	}
	why, mode := machineconfig.InstallerRejectionReason(running, u.From, u.To), verb.ApplyNoReboot
	if why == "" {
		why, mode = machineconfig.IncompatibilityReason(boots, u.From, u.To), verb.ApplyStaged
	}
	if why == "" {
		return nil
	}
	if mode == verb.ApplyNoReboot && operation.HasVote(in) { // its API server may restart
		if err := o.LockControlPlane(ctx, run, in.Cluster); err != nil {
			return err
		}
	}

	in.Options = verb.ApplyOptions{Mode: mode}
	l, err := o.outlook(ctx, in)
	switch {
	case err != nil && l.refusesNow && mode == verb.ApplyNoReboot:
		return refusedRunning(in.Server, u.To, why)
	case err != nil:
		return o.notNow(in, err)
	case l.how == "", l.changesNetwork(): // an apply gives a change of the network on trial
		return refusedOnNode(in.Server, u.To, why)
	}
	if err := o.ClearTrial(ctx, in.Server.ID); err != nil {
		return err
	}
	if err := o.hand(ctx, in, l); err != nil {
		return o.notNow(in, l.Hide(err))
	}
	run.Log(ctx, "the node boots with the machine config of the settings from now on")
	return workflow.Wait(in.Server.Name+" to have its machine config", o.Paced(serviceLook)).Within(o.Paced(busyGiveUp))
}

// refusedRunning says that a node has to run another machine config before it is upgraded: one that waits on its disk does not help.
func refusedRunning(s fleet.Server, version, why string) error {
	return fleet.Errorf(fleet.Refused, "the installer of Talos %s does not take the machine config that %s runs: %s", version, s.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("give it the one of the settings first: %s", fleet.Command("server apply", s.Name))
}

// refusedOnNode says that the machine config on a node is older than that of the settings, and what a later Talos has against it.
func refusedOnNode(s fleet.Server, version, why string) error {
	return fleet.Errorf(fleet.Refused, "Talos %s does not take the machine config that is on %s: %s", version, s.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("give it the one of the settings first: %s", fleet.Command("server apply", s.Name))
}
