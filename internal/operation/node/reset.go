package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type resetRequest = operation.TypedRequest[verb.ResetOptions]

func (o *Operations) resetDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Reset, Precheck: operation.TypedCheck(o.checkReset),
		Confirmation: operation.TypedPreview(o.resetQuestion), RetryPoint: o.resetRetryPoint,
		OnFail: o.releaseCordonUnlessWiping, OnCancel: o.releaseCordonUnlessWiping,
		SkippableSteps: map[string]workflow.SkipRule{verifyOffStep: {Consequence: "The manager does not wait to see whether the server boots again, as it would after a failed reset. Skip this only if you know that it is powered off."}},
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.ResetOptions
			err := run.Input(&options)
			wiping := o.wipeSteps()
			if options.WholeDisk {
				wiping = append(wiping, workflow.Step{Name: verifyOffStep, Do: o.ServerStep(o.verifyStaysOff)})
			}
			if options.DeletesConfig() {
				return slices.Concat(o.beforeWipeSteps(options.MovesPods()), wiping, o.removeFromClusterSteps(), []workflow.Step{
					{Name: operation.NoteWipedStep, Do: o.ServerStep(o.recordWiped)},
				}), err
			}
			return slices.Concat(
				o.withDowntimeSteps(options.MovesPods(), workflow.Step{Name: resetStep, Do: o.resetNode}),
				[]workflow.Step{{Name: verifyVolumesStep, Do: o.RequestStep(o.verifyVolumesRecreated)}},
			), err
		},
	}
}

// checkReset refuses a server that cannot be wiped or that the cluster cannot do without.
func (o *Operations) checkReset(ctx context.Context, req resetRequest) error {
	s, options := req.Server, req.Options
	if !s.IsNode() {
		return notANodeError(req.Request, fleet.Advicef("an install wipes it: %s", fleet.Command("server install", s.Ref())))
	}
	_, unreachableErr := o.BootID(ctx, s)
	if unreachableErr != nil {
		unreachableErr = cannotAskTalos(s, "reset", unreachableErr).WithHint("%s", hardRebootHint(s))
	}
	if err := o.checkWipe(ctx, req.Request, unreachableErr); err != nil {
		return err
	}

	leaves, err := o.willLeaveEtcd(ctx, req.Request)
	switch {
	case err != nil || options.LoseQuorum:
		return err
	case leaves:
		return o.checkCanLeaveEtcd(ctx, req.Request)
	}
	return o.CheckQuorumWithout(ctx, req.Request, loseQuorumHint(req.Request))
}

// checkWipe refuses a wipe that the node cannot do as requested. unreachableErr is nil if the node answers. Otherwise it is
// returned, unless the Talos at the server's address has no machine config.
func (o *Operations) checkWipe(ctx context.Context, req operation.Request, unreachableErr error) error {
	if unreachableErr == nil {
		_, err := o.planWipe(ctx, req)
		return err
	}

	s := req.Server
	switch machine := o.identifyInMaintenance(ctx, s, o.Prober.Talos(ctx, s), preResetState{}); {
	case machine == matchNone && o.IsAlreadyWiped(ctx, req):
		return nil
	case machine == matchNone:
		return unreachableErr
	case machine != matchSameServer:
		return fleet.Errorf(fleet.Refused, "an unconfigured Talos responds at %s, but cannot be identified as server %s", s.Address(), s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.Address()}).
			WithHint("check which server has this address. If the server is permanently lost: %s", fleet.Command("server leave", s.Ref(), "--lost"))
	case hasCustomWipe(req):
		return fleet.Errorf(fleet.Refused, "Talos on %s has no machine config, and cannot delete data in maintenance mode", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("remove it from the cluster first: %s", fleet.Command("server leave", s.Ref()))
	}
	return nil
}

// resetQuestion describes what is deleted.
func (o *Operations) resetQuestion(ctx context.Context, req resetRequest) (fleet.Question, error) {
	s, options := req.Server, req.Options
	q := fleet.Question{Title: fmt.Sprintf("Delete data on server %s?", s.Name), Answers: []string{s.Name}}
	wipeText, err := o.describeWipe(ctx, req.Request)
	if err != nil {
		return q, err
	}
	leaves, err := o.willLeaveEtcd(ctx, req.Request)
	if err != nil {
		return q, err
	}

	etcdText := ""
	if leaves {
		if etcdText, err = o.describeEtcdAfterLeave(ctx, req.Request); err != nil {
			return q, err
		}
	}
	q.Text = q.Title + " " + wipeText + etcdText
	if options.DeletesConfig() {
		q.Text += " It stops being a node until you reinstall it."
	}
	if entersMaintenanceMode := options.DeletesConfig() && !options.WholeDisk; entersMaintenanceMode {
		q.Text += warnOfPrivateNetwork(req.Request)
	}
	return q, nil
}

// recordWiped records that the server is no longer a node. Its assignment stays.
func (o *Operations) recordWiped(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if s.State == fleet.Known {
		return nil
	}
	err := o.Store.SetState(ctx, s.ID, s.State, fleet.Known)
	if fleet.KindOf(err) == fleet.Conflict {
		return o.Wait("another change to "+s.Name+" to finish", bootPollInterval)
	}
	if err == nil {
		run.Log(ctx, "%s is no longer a node. To reinstall it: %s. To use it elsewhere: %s", s.Name, fleet.Command("server install", s.Ref()), fleet.UnassignCommand(s.Ref()))
	}
	return err
}

// resetRetryPoint continues with a server that is already wiped, and otherwise starts over.
func (o *Operations) resetRetryPoint(
	ctx context.Context, op fleet.Operation, s fleet.Server,
) (string, []workflow.Edit, error) {
	if err := o.checkNotSuperseded(ctx, op, s); err != nil {
		return "", nil, err
	}
	if op.Step == verifyVolumesStep { // it came back with its data
		return inspectNodeStep, clearDowntime(volumeFingerprintsKey), nil
	}
	options, err := operation.InputOf[verb.ResetOptions](ctx, o.Runner, op.ID)
	if err != nil {
		return "", nil, err
	}
	if options.DeletesConfig() {
		return o.leaveRetryPoint(ctx, op, s)
	}

	state, _, err := downtimeKey.Read(ctx, o.Store, op.ID)
	if err != nil {
		return "", nil, err
	}
	if _, bootErr := o.BootID(ctx, s); bootErr != nil && !state.RequestedAt.IsZero() && op.Step == resetStep { // it is restarting
		return "wait for Talos", nil, nil
	}
	return o.downtimeRetryPoint(ctx, op, s)
}

// checkNotSuperseded refuses to retry a reset after another operation has deleted or written the server's data. The reset was
// confirmed for the earlier data, and its verification would mistake the other operation's work for its own.
func (o *Operations) checkNotSuperseded(ctx context.Context, op fleet.Operation, s fleet.Server) error {
	all, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID})
	if err != nil {
		return err
	}
	for _, other := range all {
		if other.ID == op.ID || other.Step == "" || !other.FinishedAt.After(op.FinishedAt) || !verb.ByKind(other.Kind).Wipes {
			continue
		}
		return fleet.Errorf(fleet.Refused, "the data on server %s may have changed since this reset started: a later %s ran on it (%s)", s.Name, verb.ByKind(other.Kind).Noun, other.ID).
			WithHint("to wipe it anyway, start a new reset: %s", fleet.Command("server reset", s.Ref()))
	}
	return nil
}
