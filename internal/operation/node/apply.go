package node

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type applyRequest = operation.TypedRequest[verb.ApplyOptions]

// An apply gives a running node the machine config rendered from the records. Talos never reboots on its own for it: a config
// that needs a reboot is staged once the pods have left, and the node is then rebooted as in a reboot operation. Otherwise the
// reboot steps do nothing.
func (o *Operations) applyDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Apply, CheckRights: o.checkMayKeepPatch, Precheck: operation.TypedCheck(o.checkApplyAndNodeName),
		Confirmation: operation.TypedPreview(o.applyQuestion), RetryPoint: o.applyRetryPoint, OnFail: o.releaseCordon,
		OnCancel: o.releaseCordon,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.ApplyOptions
			err := run.Input(&options)
			send := workflow.Step{Name: "give it the config", Do: operation.TypedStep(o.Runner, o.sendConfig)}
			steps := []workflow.Step{send}
			if options.MayReboot() {
				steps = o.withDowntimeSteps(options.MovesPods(), send, workflow.Step{
					Name: "reboot the server", Do: o.RequestStep(o.rebootWithNewConfig),
				})
			}

			for i, s := range steps {
				if s.Name != send.Name {
					steps[i].Do = onlyIfRebooting(s.Do)
				}
			}
			steps = slices.Insert(steps, 0, workflow.Step{
				Name: compareStep, Do: operation.TypedStep(o.Runner, o.compareConfigs),
			})
			if options.Mode == verb.ApplyTry { // end now, so that the server is free for "server keep"
				return steps, err
			}
			return append(steps, workflow.Step{Name: "wait for its services", Do: o.finishApply}), err
		},
	}
}

const (
	compareStep         = "compare the configs"
	configEffectDelay   = 5 * time.Second // until addresses, routes and firewall rules are in effect
	servicePollInterval = 2 * time.Second
	nodeBusyTimeout     = 5 * time.Minute
	serviceTimeout      = 10 * time.Minute
)

const applyKey workflow.Key[applyState] = "apply"

// applyState is the stored progress of an apply. It holds no secrets.
type applyState struct {
	Reboots            bool      `json:"reboots,omitempty"`
	ComparedHash       string    `json:"compared,omitempty"` // of the config that was compared
	SentAt             time.Time `json:"given,omitzero"`
	Summary            string    `json:"when,omitempty"`               // what changes, and when it takes effect
	Services           []string  `json:"services,omitempty"`           // the services that restart
	DeferredSettings   []string  `json:"later,omitempty"`              // settings that are applied but take effect only at the next boot
	Components         []string  `json:"parts,omitempty"`              // Kubernetes components whose version changes
	WasUnhealthy       bool      `json:"unwell,omitempty"`             // the new config may or may not repair the node
	MayDisrupt         bool      `json:"holds,omitempty"`              // some changes take effect at once and may break the node
	Heartbeat          time.Time `json:"heard,omitzero"`               // the kubelet's last heartbeat once the config was in effect, by the node's clock
	RestartsController bool      `json:"restartsController,omitempty"` // the controller manager or the scheduler
	ControllersReadyAt time.Time `json:"controllers,omitzero"`         // since when they have been ready without a gap
	Manifests          bool      `json:"manifests,omitempty"`          // the user's manifests change
}

// checkApplyAndNodeName is like checkApply but also refuses a node that was renamed externally. Its name would change back, which
// stops its pods.
func (o *Operations) checkApplyAndNodeName(ctx context.Context, req applyRequest) error {
	if err := o.checkApply(ctx, req); err != nil {
		return err
	}
	return o.checkNodeNameIfUp(ctx, req.Request)
}

// onlyIfRebooting wraps a step so that it does nothing unless the apply reboots the node.
func onlyIfRebooting(do workflow.StepFunc) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		state, err := applyKey.Get(run)
		if err != nil || !state.Reboots {
			return run.NotNeeded(err)
		}
		return do(ctx, run)
	}
}

// compareConfigs decides what the apply must do. Control planes get their configs one at a time, because their API servers may restart.
func (o *Operations) compareConfigs(ctx context.Context, run *workflow.Run, req applyRequest) error {
	plan, err := o.planApply(ctx, req)
	if err != nil {
		return o.waitIfUnavailable(req.Request, err)
	}
	if !plan.isNoop() && !plan.Diff.NetworkChanges().Empty() { // it may bring an address, or end KubeSpan, also on trial
		if err := o.firewalls.WaitForUpdate(ctx, run, req.Cluster.ID); err != nil {
			return err
		}
	}
	if plan.FatalReason != "" {
		run.Warn(ctx, "left unchanged on the node: %s. To make STATE and EPHEMERAL match the saved config: %s", plan.FatalReason, fleet.Command("server encrypt", req.Server.Ref()))
	}
	note, err := o.pendingUpgradeNote(ctx, []fleet.Server{req.Server})
	if err != nil {
		return err
	}
	if note != "" {
		run.Warn(ctx, "%s", note)
	}
	if plan.isNoop() {
		run.Log(ctx, "%s", plan.noopMessage(req.Request))
		return nil
	}
	if operation.HasVote(req.Request) {
		if err := o.LockControlPlane(ctx, run, req.Cluster); err != nil {
			return err
		}
	}
	for _, w := range plan.warnings {
		run.Warn(ctx, "%s", formatWithHint(w))
	}
	state, err := applyKey.Get(run) // an earlier attempt may wait for components that this one does not change
	if err != nil {
		return err
	}
	needsTrial := restartsController(req.Request, plan)
	if needsTrial {
		if err := o.checkConfigBrokeNoController(ctx, req); err != nil {
			return err
		}
	}
	return applyKey.Set(ctx, run, applyState{
		Reboots: plan.reboots, ComparedHash: plan.WantedHash(), Summary: plan.summary(), Services: plan.Prediction.Services,
		Components: state.Components, Manifests: state.Manifests, WasUnhealthy: req.Server.State != fleet.Ready,
		RestartsController: needsTrial || state.RestartsController,
	})
}

// sendConfig sends the node the config rendered from the current records.
func (o *Operations) sendConfig(ctx context.Context, run *workflow.Run, req applyRequest) error {
	state, err := applyKey.Get(run)
	if err != nil {
		return err
	}
	trial, err := networkTrialKey.Get(run)
	if err != nil {
		return err
	}
	if !trial.RequestedAt.IsZero() {
		if err := o.verifyNetworkTrial(ctx, run, req.Request, trial); err != nil {
			return err
		}
		return o.logApplied(ctx, run, req, state, len(state.DeferredSettings) > 0)
	}
	return o.sendNewConfig(ctx, run, req, state)
}

// sendNewConfig is the part of sendConfig for a node that is not in a network trial.
func (o *Operations) sendNewConfig(ctx context.Context, run *workflow.Run, req applyRequest, state applyState) error {
	if err := o.waitForUserNetworkTrial(ctx, req.Request); err != nil { // this apply may make that trial permanent
		return err
	}
	plan, err := o.planApply(ctx, req)
	switch {
	case err != nil:
		return o.waitIfUnavailable(req.Request, err)
	case req.Actor == fleet.PolicyActor && plan.mode != "" && plan.WantedHash() != state.ComparedHash: // no approval or canary covers it
		return fleet.Errorf(fleet.Conflict, "the saved machine config of %s changed after the comparison, and the policy does not apply it untested", req.Server.Name).WithHint("%s", operation.RetryCommand(run))
	case plan.reboots && !state.Reboots && plan.mode != "":
		return fleet.Errorf(fleet.Conflict, "the saved machine config of %s changed after the comparison, and now needs a reboot", req.Server.Name).WithHint("%s", operation.RetryCommand(run))
	case plan.changesNetwork() && (plan.reboots || plan.mode == talos.ApplyNow):
		err = o.WaitForNetworkCanary(ctx, run, req.Request, plan.Diff.NetworkChanges().ChangeNames())
	}
	if err != nil || plan.mode == "" {
		return run.NotNeeded(err)
	}

	if err := o.checkNodeName(ctx, req.Request); err != nil {
		return o.waitIfUnavailable(req.Request, err)
	}

	state.SentAt, state.Summary, state.Services, state.DeferredSettings = o.Now(), plan.summary(), plan.Prediction.Services, plan.deferredSettings()
	state.MayDisrupt = plan.mode == talos.ApplyNow && plan.Prediction.MayDisruptNow()
	if state.Reboots || plan.mode == talos.ApplyNow {
		state.Components = lists.Union(state.Components, plan.components)
		state.Manifests = state.Manifests || plan.changesManifests()
	}
	if err := applyKey.Set(ctx, run, state); err != nil {
		return err
	}
	switch {
	case plan.needsNetworkTrial():
		return o.startNetworkTrial(ctx, run, req.Request, plan)
	case plan.mode == talos.ApplyTry:
		err = o.recordTrialStart(ctx, run, req.Request, plan)
	default:
		err = o.ClearTrial(ctx, req.Server.ID) // any other config ends a trial
	}
	if err != nil {
		return err
	}
	if err := o.applyPlannedConfig(ctx, req.Request, plan); err != nil {
		return o.waitIfUnavailable(req.Request, plan.RedactError(err))
	}
	return o.logApplied(ctx, run, req, state, plan.leavesRebootPending())
}

// logApplied logs what is in effect. awaitsReboot is set if some changes wait for a reboot.
func (o *Operations) logApplied(
	ctx context.Context, run *workflow.Run, req applyRequest, state applyState, awaitsReboot bool,
) error {
	switch {
	case req.Options.Mode == verb.ApplyTry:
		run.Log(ctx, "%s After %s, the node reverts to its previous config. To keep it: %s. To revert now: %s",
			state.Summary, fleet.FormatDuration(talos.TryTimeout), fleet.Command("server keep", req.Server.Ref()), fleet.Command("server revert", req.Server.Ref()))
	case state.Reboots:
		run.Log(ctx, "the node has the new config and reboots to apply it")
	case awaitsReboot:
		run.Warn(ctx, "%s To reboot it: %s", state.Summary, rebootHint(req.Server))
	default:
		run.Log(ctx, "%s", state.Summary)
	}
	return o.logRetryHint(ctx, run, req.Server)
}

// logRetryHint logs how to resume the failed operation of a server that never became a node. Its config may have been the cause.
func (o *Operations) logRetryHint(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if s.IsNode() {
		return nil
	}
	all, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, States: []fleet.OperationState{fleet.Failed}, Limit: 1})
	for _, op := range all {
		run.Log(ctx, "the %s of %s is unfinished. To continue it: %s", verb.ByKind(op.Kind).Noun, s.Name, fleet.Command("operation retry", op.ID))
	}
	return err
}

func (o *Operations) applyPlannedConfig(ctx context.Context, req operation.Request, plan applyPlan) error {
	node, err := o.ConnectWith(ctx, &req.Cluster, req.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	ctx, cancel := o.Prober.WithTimeout(ctx, probe.Config)
	defer cancel()
	if plan.mode == talos.ApplyTry {
		if err := node.EnsurePersistentConfig(ctx); err != nil {
			return err
		}
		return o.applyInTryMode(ctx, node, plan.Wanted)
	}
	return node.ApplyConfig(ctx, plan.Wanted, plan.mode)
}

func (o *Operations) applyInTryMode(ctx context.Context, node *talos.Node, config []byte) error {
	ctx, cancel := context.WithTimeout(ctx, o.Prober.TryTimeout())
	defer cancel()
	return node.ApplyConfig(ctx, config, talos.ApplyTry)
}

// waitIfUnavailable turns an Unavailable error into a pause: the node does not answer or is busy with another config.
func (o *Operations) waitIfUnavailable(req operation.Request, err error) error {
	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	return o.WaitAtMost("Talos on "+req.Server.Name+" to accept a machine config ("+talos.ErrorText(err)+")",
		servicePollInterval, nodeBusyTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: req.Server.Address()}).WithHint("check the nodes: %s", fleet.Command("cluster health", req.Cluster.Name))
}

func (o *Operations) rebootWithNewConfig(ctx context.Context, run *workflow.Run, req operation.Request) error {
	return o.requestShutdownOnce(ctx, run, req, false, func() error { return o.sendReboot(ctx, run, req.Server, false) })
}

// applyRetryPoint starts over with the comparison, because the node may have the config by now or the settings may have changed.
func (o *Operations) applyRetryPoint(
	ctx context.Context, op fleet.Operation, _ fleet.Server,
) (string, []workflow.Edit, error) {
	if !operation.HasReachedStep(op, compareStep) { // it has not been confirmed yet
		return "", nil, nil
	}
	values := clearDowntime(applyKey, networkTrialKey)
	values = append(values, operation.RetriedKey.To(o.Now()))
	state, _, err := applyKey.Read(ctx, o.Store, op.ID)
	if len(state.Components) > 0 || state.Manifests || state.RestartsController { // the retry must still verify them
		values = append(values, applyKey.To(applyState{
			Components: state.Components, Manifests: state.Manifests, RestartsController: state.RestartsController,
		}))
	}
	return compareStep, values, err
}

// pendingUpgradeNote says what an apply leaves undone because it is in the images of these nodes of one cluster, or returns "".
func (o *Operations) pendingUpgradeNote(ctx context.Context, nodes []fleet.Server) (string, error) {
	upgrades, err := o.Renderer.PendingUpgrades(ctx, nodes)
	if len(upgrades) == 0 {
		return "", err
	}
	return upgrades[0].Text() + ". This needs an upgrade, not an apply: " + upgrades[0].Command().Command, nil
}
