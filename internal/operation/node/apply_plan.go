package node

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// applyPlan is the difference between a node's running config and the rendered one, and what an apply does about it.
type applyPlan struct {
	patches.NodeDiff
	configState
	mode       talos.ApplyMode // "" if the node already has the config
	reboots    bool            // after its pods have moved
	warnings   []error         // problems that do not block the config
	components []string        // Kubernetes components whose version changes
}

// configState compares a node's running and persistent configs with the wanted one. The two differ while a config is staged or on trial.
type configState struct {
	runsWanted, bootsWanted bool // the running or the persistent config equals the rendered one
	runningIsPersistent     bool // false while a config is staged or on trial
	needsReboot             bool // for all of the new config to take effect
	rejectedWithoutReboot   bool // Talos refuses to apply the config without a reboot
}

func (plan *applyPlan) isNoop() bool { return plan.mode == "" && !plan.reboots }

// planApply reads the node's configs and dry-runs the new one. It changes nothing.
func (o *Operations) planApply(ctx context.Context, req applyRequest) (plan applyPlan, err error) {
	node, err := o.ConnectWith(ctx, &req.Cluster, req.Server)
	if err != nil {
		return plan, err
	}
	defer node.Close()
	ctx, cancel := o.Prober.WithTimeout(ctx, probe.Config)
	defer cancel()
	version, err := node.Version(ctx)
	if err != nil {
		return plan, err
	}
	running, persistent, err := node.MachineConfigs(ctx)
	if err != nil {
		return plan, err
	}

	trialChanges, err := o.trialLayerChanges(ctx, req.Request)
	if err != nil {
		return plan, err
	}
	if plan.NodeDiff, err = o.layers.DiffNode(ctx, req.Server, running, version.Tag, append(trialChanges, req.Unsaved...)...); err != nil {
		return plan, cmp.Or(checkTalosNotBehind(req.Server, version.Tag, req.Cluster, req.Cluster.NextKubernetes()), err)
	}
	if plan.runsWanted = plan.Diff.Empty(); !plan.runsWanted {
		if plan.components, err = changedComponents(running, plan.Wanted); err != nil {
			return plan, plan.RedactError(err)
		}
		if err := operation.CheckCIDRChange(ctx, o.Runner, req.Cluster, running, plan.Wanted); err != nil {
			return plan, err
		}
	}
	if plan.bootsWanted, err = plan.MatchesWanted(persistent); err != nil {
		return plan, err
	}
	if plan.runningIsPersistent, err = patches.Equivalent(running, persistent); err != nil {
		return plan, plan.RedactError(err)
	}
	_, trying, err := o.ActiveTrial(ctx, req.Server.ID) // a trial may have begun since the configs were read
	if err != nil {
		return plan, err
	}
	if plan.runningIsPersistent && !plan.runsWanted && !trying { // a dry run would end a trial
		if plan.rejectedWithoutReboot, err = node.DryRunApply(ctx, plan.Wanted); err != nil {
			return plan, wrapConfigRejection(req.Server, plan.RedactError(err))
		}
	}
	plan.rejectedWithoutReboot = !plan.runsWanted && (plan.rejectedWithoutReboot || plan.Prediction.Reboots)
	plan.needsReboot = !plan.runsWanted && (plan.rejectedWithoutReboot || plan.Prediction.NeedsReboot())

	options := req.Options
	if plan.mode, plan.reboots, err = plan.chooseMode(req.Server, options.Mode); err != nil || plan.isNoop() {
		return plan, err
	}
	if err := o.CheckServiceConfigsKept(ctx, req.Server, persistent, plan.Wanted); err != nil {
		return plan, err
	}
	if err := plan.checkOnNode(ctx, node, running, version.Tag); err != nil || plan.bootsWanted || plan.mode == talos.ApplyTry {
		return plan, err
	}
	return plan, o.checkConfigForAutoRollback(ctx, req.Request, version.Tag, plan.Wanted)
}

func wrapConfigRejection(s fleet.Server, err error) error {
	if fleet.KindOf(err) == fleet.Unavailable {
		return err
	}
	return fleet.Errorf(fleet.Refused, "%w", err).WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
		WithHint("see which patch sets that, and change it: %s", fleet.Command("machine-config explain", s.Ref()))
}

// chooseMode decides how the node gets the config, and whether it is then rebooted.
func (state configState) chooseMode(s fleet.Server, requested string) (applyMode talos.ApplyMode, reboots bool, err error) {
	stagedMode := talos.ApplyStaged
	if state.bootsWanted {
		stagedMode = ""
	}
	switch {
	case !state.runningIsPersistent && !state.runsWanted && (!state.bootsWanted || requested == verb.ApplyTry):
		return "", false, fleet.Errorf(fleet.Refused, "node %s has a machine config that is staged or in try mode", s.Hostname()).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("try mode ends after a minute. If the error persists, reboot the node to apply the staged config: %s", rebootHint(s))
	case state.runsWanted && (state.bootsWanted && requested != verb.ApplyReboot || requested == verb.ApplyTry):
		return "", false, nil
	case requested == verb.ApplyStaged:
		return stagedMode, false, nil
	case state.rejectedWithoutReboot && (requested == verb.ApplyNoReboot || requested == verb.ApplyTry):
		return "", false, fleet.Errorf(fleet.Refused, "Talos on %s needs a reboot to apply this config", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("allow the reboot: %s. Or stage it for the next reboot: %s", fleet.Command("server apply", s.Ref()), fleet.Command("server apply", s.Ref(), "--mode=staged"))
	case requested == verb.ApplyTry:
		return talos.ApplyTry, false, nil
	case requested == verb.ApplyNoReboot || !state.needsReboot && requested != verb.ApplyReboot:
		return talos.ApplyNow, false, nil
	}
	return stagedMode, true, nil
}

// rebootHint explains how to reboot a server that runs Talos, whether or not it is a node yet.
func rebootHint(s fleet.Server) fleet.Advice {
	if s.IsNode() {
		return fleet.Advicef("%s", fleet.Command("server reboot", s.Ref()))
	}
	return hardRebootHint(s)
}

// leavesRebootPending reports whether some changes wait for a reboot that this operation does not do.
func (plan *applyPlan) leavesRebootPending() bool {
	return !plan.reboots && plan.mode != talos.ApplyTry && (plan.needsReboot || plan.mode == talos.ApplyStaged)
}

// summary describes what changes, and when it takes effect.
func (plan *applyPlan) summary() string {
	switch {
	case plan.mode == talos.ApplyStaged && !plan.reboots:
		return fmt.Sprintf("%s: staged until the next reboot.", fleet.FormatCount(len(plan.Prediction.Outcomes), "change"))
	case plan.runsWanted && plan.reboots:
		return "The node already had this config."
	case plan.runsWanted:
		return "The node already runs this config, and keeps it after a reboot."
	case len(plan.warnings) > 0: // Talos accepts it, but may not act on it
		return strings.Replace(plan.Prediction.DescribeTiming(plan.reboots), "Effective on apply:", "Accepted by Talos:", 1)
	}
	return plan.Prediction.DescribeTiming(plan.reboots)
}

// noopMessage describes a node that already has the config.
func (plan *applyPlan) noopMessage(req operation.Request) string {
	switch {
	case !plan.runsWanted:
		return fmt.Sprintf("%s has the saved machine config staged for its next reboot: %s", req.Server.Name, rebootHint(req.Server))
	case !plan.bootsWanted:
		return fmt.Sprintf("%s already runs the saved machine config in try mode. To keep it: %s", req.Server.Name, fleet.Command("server keep", req.Server.Ref()))
	}
	return req.Server.Name + " already runs the saved machine config"
}

// checkApply refuses a config that the node would reject or not survive.
func (o *Operations) checkApply(ctx context.Context, req applyRequest) error {
	s := req.Server
	switch {
	case !s.Assignment.Assigned():
		return fleet.Errorf(fleet.Invalid, "server %s is not assigned to a cluster", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("%s", fleet.Command("server assign", s.Ref(), "--cluster", fleet.NamePlaceholder))
	case s.Assignment.Draft:
		return fleet.Errorf(fleet.Refused, "the assignment of server %s is a draft", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("publish it first: %s", fleet.Command("server assign", s.Ref(), "--cluster", req.Cluster.Name))
	}

	if err := o.checkTrialPatchSavable(ctx, req.Request); err != nil {
		return err
	}
	plan, err := o.planApply(ctx, req)
	switch kind := fleet.KindOf(err); {
	case kind == fleet.Unavailable || kind == fleet.Forbidden:
		return configUnreadableError(req.Request, err)
	case err != nil || !plan.reboots || req.Options.LoseQuorum:
		return err
	}
	return o.CheckQuorumWithout(ctx, req.Request, loseQuorumHint(req.Request))
}

// configUnreadableError returns the refusal for a server whose running config cannot be read.
func configUnreadableError(req operation.Request, err error) error {
	e := fleet.Errorf(fleet.Refused, "cannot read the running config of %s: %s", req.Server.Name, talos.ErrorText(err)).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: req.Server.Address()})
	if req.Server.IsNode() {
		return e.WithHint("check the nodes: %s", fleet.Command("cluster health", req.Cluster.Name))
	}
	return e.WithHint("if Talos is not installed there yet: %s", fleet.Command("server install", req.Server.Ref()))
}

// applyQuestion describes what changes and what is disrupted by it.
func (o *Operations) applyQuestion(ctx context.Context, req applyRequest) (fleet.Question, error) {
	plan, err := o.planApply(ctx, req)
	if err != nil {
		return fleet.Question{}, err
	}
	if plan.isNoop() {
		return fleet.Question{Title: plan.noopMessage(req.Request)}, nil
	}

	q := fleet.Question{Title: fmt.Sprintf("Apply the machine config to %s?", req.Server.Name), Answers: []string{req.Server.Name}}
	if plan.mode == talos.ApplyTry {
		q.Title = fmt.Sprintf("Apply this machine config to %s in try mode for %s?", req.Server.Name, fleet.FormatDuration(talos.TryTimeout))
	}
	q.Text = q.Title + " " + plan.summary()
	if plan.FatalReason != "" {
		q.Text += " Left unchanged on the node: " + plan.FatalReason + "."
	}
	q.Text += req.Warn(formatWarnings(plan.warnings)...) + req.Warn(plan.networkNote())
	if !plan.reboots {
		return q, nil
	}
	q.Text += req.Warn("This requires a reboot.")
	if !req.Server.IsNode() {
		q.Text += " It is not a node yet, so no pods move."
		return q, nil
	}
	downtime, err := o.describeDowntime(ctx, req.Request)
	q.Text += " " + downtime
	return q, err
}
