package firewalls

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	ingressPollInterval = 2 * time.Second
	ingressNodeTimeout  = 10 * time.Minute
)

const skippedKey workflow.Key[map[string]string] = "skipped" // by server ID, the hash of the rules that need no further try

// ingressUpdate is one call of the step that gives the nodes their rules.
type ingressUpdate struct {
	*Operations
	run     *workflow.Run
	plan    Plan
	skipped map[string]string
	isBusy  func(serverID string) bool
	insists bool // it waits for healthy nodes that do not answer
}

// updateAnsweringNodes waits for no silent node: it may be silent because the others do not let it in yet.
func (o *Operations) updateAnsweringNodes(ctx context.Context, run *workflow.Run) error {
	return o.updateIngress(ctx, run, false)
}

func (o *Operations) updateRemainingNodes(ctx context.Context, run *workflow.Run) error {
	return o.updateIngress(ctx, run, true)
}

// updateIngress gives the rules to one worker on trial, then to all other workers, then to each control plane on trial. The rules of
// a role become part of the machine configs only after its first node has kept them.
func (o *Operations) updateIngress(ctx context.Context, run *workflow.Run, insist bool) error {
	plan, err := o.LoadPlan(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	u := ingressUpdate{Operations: o, run: run, plan: plan, insists: insist}
	if u.skipped, err = skippedKey.GetOr(run, map[string]string{}); err != nil {
		return err
	}

	for _, role := range []fleet.Role{fleet.Worker, fleet.ControlPlane} {
		if err := u.updateRole(ctx, role); err != nil {
			return err
		}
	}
	return nil
}

func (u *ingressUpdate) updateRole(ctx context.Context, role fleet.Role) error {
	hash := u.plan.Ingress.Of(role).Hash
	pending := slices.DeleteFunc(slices.Clone(u.plan.Members), func(m Member) bool {
		skipped, ok := u.skipped[m.ID]
		isDue := u.plan.IsBehind(m) || m.State == fleet.Broken // one whose install has stopped may run, even in etcd
		return m.Assignment.Role != role || !isDue || ok && skipped == hash && !u.waitsFor(m)
	})
	slices.SortStableFunc(pending, func(a, b Member) int { return trialRank(a) - trialRank(b) })

	// Rules are stored untried if no node has answered, as happens to a replica that is not let in yet.
	isTried := u.plan.Record.Ingress.Of(role).Hash == hash &&
		slices.ContainsFunc(u.plan.Members, func(m Member) bool { return m.IsObserved() && m.Running.Ingress == hash })
	for done, total := 0, len(pending); len(pending) > 0; {
		size := operation.MaxParallelQueries
		onTrial := role == fleet.ControlPlane || !isTried
		if onTrial {
			size = 1
		}
		batch := pending[:min(size, len(pending))]
		pending, done = pending[len(batch):], done+len(batch)

		updated, err := u.updateBatch(ctx, batch, onTrial)
		if updated {
			isTried, err = true, cmp.Or(u.store(ctx, role), err)
		}
		if err != nil {
			return err
		}
		u.run.Progress(ctx, int64(done), int64(total), "nodes")
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < firewallStepTimeout/2 {
			return workflow.Wait("the next nodes", time.Millisecond)
		}
	}
	return u.store(ctx, role)
}

func (u *ingressUpdate) waitsFor(m Member) bool { return u.insists && m.MustAnswer() }

// trialRank puts healthy nodes first: a trial on them says most.
func trialRank(m Member) int {
	if m.MustAnswer() {
		return 0
	}
	return 1
}

// store makes the plan's rules for a role part of the machine configs.
func (u *ingressUpdate) store(ctx context.Context, role fleet.Role) error {
	stored := &u.plan.Record.Ingress
	if stored.Of(role).Hash == u.plan.Ingress.Of(role).Hash {
		return nil
	}
	if stored.Workers = u.plan.Ingress.Workers; role == fleet.ControlPlane {
		*stored = u.plan.Ingress
	}
	return u.Store.SetIngress(ctx, u.plan.Cluster.ID, *stored)
}

// updateBatch updates nodes in parallel, and reports whether any of them has the rules now.
func (u *ingressUpdate) updateBatch(ctx context.Context, batch []Member, onTrial bool) (updated bool, err error) {
	errs := make([]error, len(batch))
	err = u.WithConfigsLocked(ctx, u.run, func(isBusy func(string) bool) error {
		u.isBusy = isBusy
		operation.ForEachParallel(len(batch), func(i int) { errs[i] = u.updateNode(ctx, batch[i], onTrial) })
		return nil
	})
	if err != nil {
		return false, err
	}

	skips := false
	for i, m := range batch {
		switch kind := fleet.KindOf(errs[i]); {
		case errs[i] == nil && m.IsNode():
			updated = true
		case errs[i] == nil: // no record shows its rules
			u.skipped[m.ID], skips = u.plan.Ingress.Of(m.Assignment.Role).Hash, true
		case kind != fleet.Unavailable && kind != fleet.Forbidden && m.IsNode():
			err = cmp.Or(err, errs[i])
		case u.waitsFor(m):
			if err == nil {
				err = u.silentNodePause(m, errs[i])
			}
		default:
			u.skipped[m.ID], skips = u.plan.Ingress.Of(m.Assignment.Role).Hash, true
		}
	}
	if skips {
		err = cmp.Or(skippedKey.Set(ctx, u.run, u.skipped), err)
	}
	return updated, err
}

// silentNodePause waits for a healthy node. Without the new rules it would shut out a node that joins.
func (u *ingressUpdate) silentNodePause(m Member, err error) error {
	hint := fleet.Advicef("check the nodes: %s. Repair this one, or power it off so that it is skipped. Then: %s",
		fleet.Command("cluster health", u.plan.Cluster.Name), operation.RetryCommand(u.run))
	if address := u.plan.Lockout(); address.IsValid() { // another replica may still reach it
		err = lockoutError(address)
		hint = fleet.AdviceOf(err)
	}
	return u.WaitAtMost("Talos on "+m.Name+" to accept its rules ("+talos.ErrorText(err)+")",
		ingressPollInterval, ingressNodeTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: m.Address(), Servers: []string{m.Name}}).
		WithHint("%s", hint)
}
