package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) resetWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Reset, Precheck: o.mayReset, Confirmation: o.askReset, RetryPoint: o.resetAgain, OnFail: o.stayAway, OnCancel: o.stayAway,
		SkippableSteps: map[string]workflow.Skipping{waitQuiet: {NotDone: "Nobody waits to see whether the server boots again, as it would after a failed reset. Skip this only if you see that it is off."}},
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.ResetOptions
			err := run.Input(&options)
			wiping := o.wiping()
			if options.WholeDisk {
				wiping = append(wiping, workflow.Step{Name: waitQuiet, Do: o.waitQuiet})
			}
			if options.Forgets() {
				return slices.Concat(o.leavingForGood(options.MovesPods()), wiping, o.unknowing(), []workflow.Step{{Name: "note that it is wiped", Do: o.noteWiped}}), err
			}
			return slices.Concat(o.around(options.MovesPods(), workflow.Step{Name: resetStep, Do: o.resetNode}), []workflow.Step{{Name: lookEmpty, Do: o.lookEmpty}}), err
		},
	}
}

// mayReset refuses what cannot be wiped, and what the cluster cannot do without.
func (o *Operations) mayReset(ctx context.Context, in operation.Request) error {
	s, options := in.Server, in.Options.(verb.ResetOptions)
	if !s.IsNode() {
		return noNode(in, fleet.Advicef("an install deletes what is on it: %s", fleet.Command("server install", s.Name)))
	}
	_, silent := o.BootID(ctx, s)
	if silent != nil {
		silent = fleet.Errorf(fleet.Refused, "Talos on %s cannot be asked to delete anything: %s", s.Name, talos.ErrorText(silent)).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("%s", byForce(s))
	}
	if err := o.mayWipe(ctx, in, silent); err != nil {
		return err
	}

	leaves, err := o.leavesEtcd(ctx, in)
	switch {
	case err != nil || options.LoseQuorum:
		return err
	case leaves:
		return o.mayLeaveEtcd(ctx, in)
	}
	return o.CheckQuorumWithout(ctx, in, lossAccepted(in))
}

// mayWipe refuses what a node cannot delete as it is ordered. silent is the refusal of a node that does not answer, nil if it does. It does not
// apply to one that is wiped already.
func (o *Operations) mayWipe(ctx context.Context, in operation.Request, silent error) error {
	if silent == nil {
		_, err := o.planWipe(ctx, in)
		return err
	}

	s := in.Server
	switch blank := o.identifyBlank(ctx, s, o.ProbeTalos(ctx, s), beforeReset{}); {
	case blank == blankNobody:
		return silent
	case blank != blankItself:
		return fleet.Errorf(fleet.Refused, "a Talos without a machine config answers at %s, and is not known to be server %s", s.Address(), s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.Address()}).
			WithHint("check whose address this is. If the server is lost for good: %s", fleet.Command("server leave", s.Name, "--lost"))
	case choosesVolumes(in):
		return fleet.Errorf(fleet.Refused, "Talos on %s has no machine config any more, and deletes nothing in maintenance mode", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("have it leave the cluster first: %s", fleet.Command("server leave", s.Name))
	}
	return nil
}

// askReset names what is deleted.
func (o *Operations) askReset(ctx context.Context, in operation.Request) (fleet.Question, error) {
	s, options := in.Server, in.Options.(verb.ResetOptions)
	q := fleet.Question{Title: fmt.Sprintf("Delete data of server %s?", s.Name), Answers: []string{s.Name}}
	lost, err := o.farewell(ctx, in)
	if err != nil {
		return q, err
	}
	leaves, err := o.leavesEtcd(ctx, in)
	if err != nil {
		return q, err
	}

	etcd := ""
	if leaves {
		if etcd, err = o.etcdWithout(ctx, in); err != nil {
			return q, err
		}
	}
	q.Text = q.Title + " " + lost + etcd
	if options.Forgets() {
		q.Text += " It is no node afterwards, until you install it again."
	}
	return q, nil
}

// noteWiped has the records say that the server is no node any more. Its place in the cluster stays.
func (o *Operations) noteWiped(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil || s.State == fleet.Known {
		return err
	}
	err = o.Store.SetState(ctx, s.ID, s.State, fleet.Known)
	if fleet.KindOf(err) == fleet.Conflict {
		return workflow.Wait("the record of "+s.Name+" to be left alone", o.Paced(bootLook))
	}
	if err == nil {
		run.Log(ctx, "%s is no node any more. To make it one again: %s. To use it elsewhere: %s", s.Name, fleet.Command("server install", s.Name), fleet.UnassignCommand(s.Name))
	}
	return err
}

// resetAgain goes on with a server that is wiped. Else it begins anew.
func (o *Operations) resetAgain(ctx context.Context, op fleet.Operation, s fleet.Server) (string, map[string]any, error) {
	if err := o.notOvertaken(ctx, op, s); err != nil {
		return "", nil, err
	}
	if op.Step == lookEmpty { // it came back with its data
		return firstStep, operation.ClearValues(awayKey, decisionKey, wipedKey), nil
	}
	input, err := o.Store.OperationInput(ctx, op.ID)
	if err != nil {
		return "", nil, err
	}
	var options verb.ResetOptions
	if err := json.Unmarshal(input, &options); err != nil {
		return "", nil, err
	}
	if options.Forgets() {
		return o.leaveAgain(ctx, op, s)
	}

	a, err := o.awayIn(ctx, op.ID)
	if err != nil {
		return "", nil, err
	}
	if _, silent := o.BootID(ctx, s); silent != nil && !a.RequestedAt.IsZero() && op.Step == resetStep { // on its way
		return "wait for Talos", nil, nil
	}
	return o.again(ctx, op, s)
}

// notOvertaken refuses to retry a reset after another operation has deleted or written data of the server. The reset was agreed to for the data
// of before, and its proof would take the other one's work for its own.
func (o *Operations) notOvertaken(ctx context.Context, op fleet.Operation, s fleet.Server) error {
	all, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID})
	if err != nil {
		return err
	}
	for _, other := range all {
		if other.ID == op.ID || other.Step == "" || !other.FinishedAt.After(op.FinishedAt) || !verb.Of(other.Kind).Wipes {
			continue
		}
		return fleet.Errorf(fleet.Refused, "the data of server %s may be other than when this reset was ordered: it has had another %s since (%s)", s.Name, verb.Of(other.Kind).Noun, other.ID).
			WithHint("if it is still to be wiped, order that anew: %s", fleet.Command("server reset", s.Name))
	}
	return nil
}
