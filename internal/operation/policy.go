package operation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// A policy orders the roll-outs that people order, and waits for its maintenance windows in them (room node): so one that ends in the middle, or a
// program that dies, leaves nothing half done. Here is what it does next.

// Outlook is what the policy of a cluster does next.
type Outlook struct {
	Says      string // in one sentence
	Talos     string // that the cluster goes to; "": it stays
	At        time.Time
	Operation string // that is at it, or has stopped it, by id
	Stopped   bool   // a person is needed

	due   bool
	first bool // only the nodes that go first
}

// tryAgain is how long a policy waits when its roll-out was refused.
const tryAgain = 10 * time.Minute

// known is what a policy goes by.
type known struct {
	newest string            // Talos of its channel; "": the cluster has it
	active []fleet.Operation // upgrades of the cluster that run or wait
	last   fleet.Operation   // that the policy ordered
	other  fleet.Cluster     // that has to run a version first
	ran    time.Time         // since when it does
}

// PolicyOutlook says what the policy of a cluster does next.
func (o *Runner) PolicyOutlook(ctx context.Context, c fleet.Cluster, p fleet.Policy) (Outlook, error) {
	if p.Channel == fleet.NoChannel || p.Channel == fleet.PinnedChannel {
		return Outlook{Says: fleet.AsSentence(p.Summary())}, nil
	}
	if err := o.findBegun(ctx, &p); err != nil {
		return Outlook{}, err
	}
	return o.outlookOf(ctx, c, p)
}

// outlookOf is PolicyOutlook for who has found its last roll-out.
func (o *Runner) outlookOf(ctx context.Context, c fleet.Cluster, p fleet.Policy) (Outlook, error) {
	k, err := o.known(ctx, c, p)
	if err != nil {
		return Outlook{}, err
	}
	return outlook(c, p, k, o.Now()), nil
}

// findBegun finds the last roll-out of a policy where nobody has written it down: the program may have died right after it began it, or a person has changed
// the policy in that moment. Else it would begin another one, though somebody has stopped the first.
func (o *Runner) findBegun(ctx context.Context, p *fleet.Policy) error {
	at := &p.Progress
	if at.LastAttempt.IsZero() || at.FullOperation != "" {
		return nil
	}
	all, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: p.ClusterID, Kind: verb.UpgradeCluster.Kind, Limit: 10})
	i := slices.IndexFunc(all, func(op fleet.Operation) bool { return op.Actor == fleet.PolicyActor })
	if i < 0 || all[i].ID == at.CanaryOperation || all[i].CreatedAt.Before(at.LastAttempt) {
		return err
	}
	if p.Canary != "" && at.CanaryOperation == "" {
		at.CanaryOperation = all[i].ID
	} else {
		at.FullOperation = all[i].ID
	}
	return err
}

func (o *Runner) known(ctx context.Context, c fleet.Cluster, p fleet.Policy) (k known, err error) {
	upTo := machineconfig.NewestTalos()
	if p.Channel == fleet.PatchChannel {
		upTo = c.TalosVersion
	}
	if k.newest, err = o.NewestTalos(ctx, c, upTo, runsItsKubernetes(c)); err != nil {
		return k, err
	}
	kind := verb.UpgradeCluster.Kind
	if k.active, err = o.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: kind, Active: true}); err != nil {
		return k, err
	}
	if id := cmp.Or(p.Progress.FullOperation, p.Progress.CanaryOperation); id != "" {
		if k.last, err = o.Store.Operation(ctx, id); err != nil && fleet.KindOf(err) != fleet.NotFound {
			return k, err
		}
	}
	if p.CanaryCluster == "" {
		return k, nil
	}
	if k.other, err = o.Store.Cluster(ctx, p.CanaryCluster); err != nil {
		return k, err
	}
	ran, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: k.other.ID, Kind: kind, States: []fleet.OperationState{fleet.Succeeded}, Limit: 1})
	if len(ran) > 0 {
		k.ran = ran[0].FinishedAt
	}
	return k, err
}

func runsItsKubernetes(c fleet.Cluster) func(talos string) bool {
	return func(talos string) bool { return machineconfig.CheckVersions(talos, c.KubernetesVersion) == nil }
}

// NewestTalos is the newest Talos up to a minor version that fits, "" if the cluster has it.
func (o *Runner) NewestTalos(ctx context.Context, c fleet.Cluster, upTo string, fits func(talos string) bool) (string, error) {
	releases, err := o.Factory.Releases(ctx, c.TalosVersion, upTo)
	for _, v := range releases { // the newest first
		if machineconfig.IsOlder(c.TalosVersion, v) && fits(v) {
			return v, nil
		}
	}
	return "", err
}

// outlook decides what a policy does next.
func outlook(c fleet.Cluster, p fleet.Policy, k known, now time.Time) (l Outlook) {
	switch k.last.State {
	case fleet.Failed, fleet.Cancelled:
		l.Stopped, l.Operation, l.Says = true, k.last.ID, fmt.Sprintf("Stopped: the upgrade to Talos %s %s. To go on: %s", p.Progress.Talos, k.last.State, fleet.Command("operation retry", k.last.ID))
		return l
	case fleet.Asking:
		l.Stopped, l.Operation, l.Says = true, k.last.ID, fmt.Sprintf("Waits for your answer: %s", k.last.Question.Title)
		return l
	}
	if len(k.active) > 0 {
		l.Operation, l.Says = k.active[0].ID, "An upgrade is under way"
		if waits := k.active[0].WaitingFor; waits != "" {
			l.Says += ", and waits for " + waits
		}
		l.Says += "."
		return l
	}
	if k.newest == "" {
		l.Says = fmt.Sprintf("Nothing to do: %s has the newest Talos of its channel, %s.", c.Name, c.TalosVersion)
		return l
	}

	if p.Progress.Talos == k.newest && p.Progress.FullOperation != "" {
		l.Says = fmt.Sprintf("Done: the nodes that answered run Talos %s.", k.newest)
		return l
	}

	l.Talos = k.newest
	on, ready := "all nodes", now
	if p.CanaryCluster != "" {
		if machineconfig.IsOlder(k.other.TalosVersion, k.newest) {
			l.Says = fmt.Sprintf("Waits until cluster %s runs Talos %s.", k.other.Name, k.newest)
			return l
		}
		ready = later(now, k.ran.Add(p.Soak))
	}
	if p.Canary != "" {
		if l.first = p.Progress.Talos != k.newest || p.Progress.CanaryOperation == ""; l.first {
			on = p.Canary
		} else {
			ready = later(ready, k.last.FinishedAt.Add(p.Soak))
		}
	}
	window, found := p.NextWindow(ready)
	if !found {
		l.Says = "Waits for a maintenance window, and there is none within a year."
		return l
	}
	l.At = later(window.From, ready)
	l.due = !ready.After(now) && (window.Contains(now) || p.Approve) && now.Sub(p.Progress.LastAttempt) >= tryAgain
	l.Says = fmt.Sprintf("%s (%s): Talos %s becomes %s on %s.", fleet.FormatDayAndTime(l.At.In(window.From.Location())), window.From.Location(), c.TalosVersion, k.newest, on)
	if l.first && p.Soak > 0 {
		l.Says += fmt.Sprintf(" The others follow after %s.", fleet.FormatDuration(p.Soak))
	}
	if p.Progress.Problem != "" {
		l.Stopped, l.Says = true, "It could not begin: "+p.Progress.Problem+". Next try: "+l.Says
	}
	return l
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// KeepCurrent has the policy of a cluster do what is due.
func (o *Runner) KeepCurrent(ctx context.Context, c fleet.Cluster) error {
	p, err := o.Store.Policy(ctx, c.ID)
	if err != nil || p.Channel == fleet.NoChannel || p.Channel == fleet.PinnedChannel {
		return err
	}
	if err := o.findBegun(ctx, &p); err != nil {
		return err
	}
	next, err := o.outlookOf(ctx, c, p)
	if err != nil {
		return err
	}
	if next.Stopped && next.Operation != "" && p.Progress.Notified != next.Says { // it is said once
		p.Progress.Notified = next.Says
		if saved, err := o.Store.SavePolicy(ctx, p); err != nil || !saved {
			return err
		}
		return o.Audit(ctx, fleet.PolicyActor, "policy.stop", "cluster", c.ID, "policy of "+c.Name+": "+next.Says)
	}
	if !next.due {
		return nil
	}

	if p.Progress.Talos != next.Talos {
		p.Progress = fleet.PolicyProgress{Talos: next.Talos}
	}
	p.Progress.LastAttempt, p.Progress.Problem = o.Now(), ""
	if saved, err := o.Store.SavePolicy(ctx, p); err != nil || !saved { // another replica begins
		return err
	}
	p.Revision++
	order := verb.UpgradeClusterOptions{Sure: verb.Sure{Yes: !p.Approve}, Talos: next.Talos}
	if next.first {
		order.Nodes = p.Canary
	}
	options, err := json.Marshal(order)
	if err != nil {
		return err
	}
	op, err := o.Start(ctx, fleet.PolicyActor, verb.UpgradeCluster.Kind, c.ID, options)
	switch {
	case err != nil:
		p.Progress.Problem = err.Error()
		if err := o.Audit(ctx, fleet.PolicyActor, "policy.stop", "cluster", c.ID, "policy of "+c.Name+" could not begin: "+err.Error()); err != nil {
			return err
		}
	case next.first:
		p.Progress.CanaryOperation = op.ID
	default:
		p.Progress.FullOperation = op.ID
	}
	_, err = o.Store.SavePolicy(ctx, p)
	return err
}
