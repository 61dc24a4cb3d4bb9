package node

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A node that runs gets the machine config that the records make. Talos never reboots it for that: what needs a reboot is written to its
// disk once its pods have left, and then the node is rebooted as by Reboot. A node that needs none passes these steps without a stop.
func (o *Operations) applyWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Apply, Precheck: o.mayApplyToNode, Confirmation: o.askApply, RetryPoint: o.applyAgain, OnFail: o.uncordonOwn, OnCancel: o.uncordonOwn,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.ApplyOptions
			err := run.Input(&options)
			give := workflow.Step{Name: "give it the config", Do: o.give}
			steps := []workflow.Step{give}
			if options.Reboots() {
				steps = o.around(options.MovesPods(), give, workflow.Step{Name: "reboot the server", Do: o.rebootConfigured})
			}

			for i, s := range steps {
				if s.Name != give.Name {
					steps[i].Do = ifReboots(s.Do)
				}
			}
			steps = append([]workflow.Step{{Name: compareStep, Do: o.compare}}, steps...)
			if options.Mode == verb.ApplyTry { // it must be free for who has it kept
				return steps, err
			}
			return append(steps, workflow.Step{Name: "wait for its services", Do: o.settle}), err
		},
	}
}

const (
	compareStep = "compare the configs"
	applyKey    = "apply"

	restartsAfter = 15 * time.Second // Talos has begun by then to restart what a config changes
	holdsAfter    = 5 * time.Second  // the rest is in effect by then: addresses, routes, rules of the firewall
	serviceLook   = 2 * time.Second
	busyGiveUp    = 5 * time.Minute
	serviceGiveUp = 10 * time.Minute
)

// applied is what is remembered of an apply. It holds no secrets.
type applied struct {
	Reboots  bool      `json:"reboots,omitempty"`
	Given    time.Time `json:"given,omitzero"`
	When     string    `json:"when,omitempty"`     // what changes, and when it takes effect
	Services []string  `json:"services,omitempty"` // that restart
	Later    []string  `json:"later,omitempty"`    // what it runs then, but follows after its next boot only
	Parts    []string  `json:"parts,omitempty"`    // of Kubernetes that get another version
	Unwell   bool      `json:"unwell,omitempty"`   // the node was not well before: the new config may be what mends it, or may not
	Holds    bool      `json:"holds,omitempty"`    // some of it is in effect at once, and may keep the node from working
	Heard    time.Time `json:"heard,omitzero"`     // what its kubelet had said last when the config was in effect, by the clock of the node
}

func appliedIn(run *workflow.Run) (a applied, err error) {
	_, err = run.Get(applyKey, &a)
	return a, err
}

// mayApplyToNode is mayApply that also refuses a node that somebody has renamed: its name would change back, and its pods stop with that.
func (o *Operations) mayApplyToNode(ctx context.Context, in operation.Request) error {
	if err := o.mayApply(ctx, in); err != nil {
		return err
	}
	return o.checkNameIfUp(ctx, in)
}

// ifReboots is a step that only a node which reboots has to go.
func ifReboots(do func(context.Context, *workflow.Run) error) func(context.Context, *workflow.Run) error {
	return func(ctx context.Context, run *workflow.Run) error {
		a, err := appliedIn(run)
		if err != nil || !a.Reboots {
			return err
		}
		return do(ctx, run)
	}
}

// compare decides what is to be done. Of the control planes of a cluster, one at a time gets its config: their API servers may restart.
func (o *Operations) compare(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	l, err := o.outlook(ctx, in)
	if err != nil {
		return o.notNow(in, err)
	}
	if l.Deadly != "" {
		run.Warn(ctx, "left as it is on the node: %s. To have STATE and EPHEMERAL as in the settings: %s", l.Deadly, fleet.Command("server encrypt", in.Server.Name))
	}
	if l.nothing() {
		run.Log(ctx, "%s", l.says(in))
		return nil
	}
	if operation.HasVote(in) {
		if err := o.LockControlPlane(ctx, run, in.Cluster); err != nil {
			return err
		}
	}
	for _, w := range l.warnings {
		run.Warn(ctx, "%s", withHint(w))
	}
	a, err := appliedIn(run) // an earlier try may wait for parts that this one does not change
	if err != nil {
		return err
	}
	return run.Set(ctx, applyKey, applied{Reboots: l.reboots, When: l.when(), Services: l.Verdict.Services, Parts: a.Parts, Unwell: in.Server.State != fleet.Ready})
}

// give gives the node the config as the records make it at this moment.
func (o *Operations) give(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	a, err := appliedIn(run)
	if err != nil {
		return err
	}
	var p probation
	if _, err := run.Get(probationKey, &p); err != nil {
		return err
	}
	if !p.Ordered.IsZero() {
		if err := o.prove(ctx, run, in, p); err != nil {
			return err
		}
		return o.sayGiven(ctx, run, in, a, len(a.Later) > 0)
	}
	return o.giveNew(ctx, run, in, a)
}

// giveNew is give for a node that is not on probation.
func (o *Operations) giveNew(ctx context.Context, run *workflow.Run, in operation.Request, a applied) error {
	if err := o.awaitTriedNetwork(ctx, in); err != nil { // this apply may keep it
		return err
	}
	l, err := o.outlook(ctx, in)
	switch {
	case err != nil:
		return o.notNow(in, err)
	case l.reboots && !a.Reboots && l.how != "":
		return fleet.Errorf(fleet.Conflict, "the settings of %s have changed since they were compared, and need a reboot now", in.Server.Name).WithHint("%s", operation.RetryCommand(run))
	case l.changesNetwork() && (l.reboots || l.how == talos.AtOnce):
		err = o.WaitForNetworkCanary(ctx, run, in, l.Diff.NetworkChanges().ChangeNames())
	}
	if err != nil || l.how == "" {
		return err
	}

	if err := o.checkName(ctx, in); err != nil {
		return o.notNow(in, err)
	}

	a.Given, a.When, a.Services, a.Later = o.Now(), l.when(), l.Verdict.Services, l.inert()
	a.Holds = l.how == talos.AtOnce && l.Verdict.MayDisruptNow()
	if a.Reboots || l.how == talos.AtOnce {
		a.Parts = both(a.Parts, l.parts)
	}
	if err := run.Set(ctx, applyKey, a); err != nil {
		return err
	}
	switch {
	case l.onProbation():
		return o.beginProbation(ctx, run, in, l)
	case l.how == talos.OnTrial:
		err = o.begin(ctx, run, in, l)
	default:
		err = o.ClearTrial(ctx, in.Server.ID) // any other config ends it
	}
	if err != nil {
		return err
	}
	if err := o.hand(ctx, in, l); err != nil {
		return o.notNow(in, l.Hide(err))
	}
	return o.sayGiven(ctx, run, in, a, l.later())
}

// sayGiven logs what is in effect. later: some of it waits for a reboot.
func (o *Operations) sayGiven(ctx context.Context, run *workflow.Run, in operation.Request, a applied, later bool) error {
	switch {
	case in.Options.(verb.ApplyOptions).Mode == verb.ApplyTry:
		run.Log(ctx, "%s After %s, the node takes back what it ran before. To keep it: %s. To take it back now: %s",
			a.When, fleet.FormatDuration(talos.TrialTime), fleet.Command("server keep", in.Server.Name), fleet.Command("server revert", in.Server.Name))
	case a.Reboots:
		run.Log(ctx, "the node has the new config, and reboots with it")
	case later:
		run.Warn(ctx, "%s To reboot it: %s", a.When, rebootOf(in.Server))
	default:
		run.Log(ctx, "%s", a.When)
	}
	return o.takeUp(ctx, run, in.Server)
}

// takeUp says how to go on with what had stopped on a server that never became a node: its config may have been the reason.
func (o *Operations) takeUp(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if s.IsNode() {
		return nil
	}
	all, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, States: []fleet.OperationState{fleet.Failed}, Limit: 1})
	for _, op := range all {
		run.Log(ctx, "the %s of %s had stopped. To go on with it: %s", verb.Of(op.Kind).Noun, s.Name, fleet.Command("operation retry", op.ID))
	}
	return err
}

func (o *Operations) hand(ctx context.Context, in operation.Request, l outlook) error {
	node, err := o.ConnectWith(ctx, &in.Cluster, in.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if l.how == talos.OnTrial {
		if err := node.Settle(ctx); err != nil {
			return err
		}
	}
	return node.Give(ctx, l.Wanted, l.how)
}

// notNow waits for a node that does not answer, or is busy with another config.
func (o *Operations) notNow(in operation.Request, err error) error {
	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	return workflow.Wait("Talos on "+in.Server.Name+" to take a machine config ("+talos.ErrorText(err)+")", o.Paced(serviceLook)).Within(o.Paced(busyGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: in.Server.Address()}).WithHint("look at the nodes: %s", fleet.Command("cluster health", in.Cluster.Name))
}

func (o *Operations) rebootConfigured(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	return o.endBoot(ctx, run, in, false, func() error { return o.orderReboot(ctx, run, in.Server, false) })
}

// applyAgain compares anew: the node may have the config by now, or the settings are others.
func (o *Operations) applyAgain(ctx context.Context, op fleet.Operation, _ fleet.Server) (string, map[string]any, error) {
	if !operation.HasReachedStep(op, compareStep) { // nobody has agreed to it
		return "", nil, nil
	}
	values := operation.ClearValues(awayKey, decisionKey, applyKey, probationKey)
	values[operation.RetriedKey] = o.Now()
	parts, err := o.partsOf(ctx, op.ID)
	if len(parts) > 0 {
		values[applyKey] = applied{Parts: parts}
	}
	return compareStep, values, err
}
