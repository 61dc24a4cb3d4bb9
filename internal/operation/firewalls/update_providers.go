package firewalls

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// No provider takes a change back by itself. So a change is recorded with the old rules before it is sent, and stays in the record
// until a new connection has reached the server. If the update ends before that, takeBackProviderRules sends the old rules again.

const (
	maxCloudBatch = 100
	// robotEffectDelay is how long a node's old rules may hold at Robot, whatever its status says.
	robotEffectDelay   = time.Minute
	answerTimeout      = 30 * time.Second
	answerPollInterval = 3 * time.Second
)

const secondTryKey workflow.Key[map[string]string] = "second try" // by server ID, the hash of the rules that a busy server has failed once

func wantsProviderRules(s fleet.FirewallSettings) bool { return s.On && !s.TalosOnly }

// clearProviderRules removes what may keep the manager from the nodes: unfinished changes, and all rules if none are wanted.
func (o *Operations) clearProviderRules(ctx context.Context, run *workflow.Run) error {
	record, err := o.Store.Firewall(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	records, err := o.providerRecords(ctx, run)
	if err != nil {
		return err
	}

	if wantsProviderRules(record.Settings) {
		err = o.takeBackProviderFirewalls(ctx, records)
	} else {
		err = o.RestoreProviderFirewalls(ctx, records)
	}
	if err != nil && !isPause(err) { // Talos' rules need not wait for a provider; the later step tries again
		run.Warn(ctx, "%v", err)
		return nil
	}
	return err
}

// takeBackProviderRules gives the servers with an unfinished change their old rules.
func (o *Operations) takeBackProviderRules(ctx context.Context, run *workflow.Run) error {
	records, err := o.providerRecords(ctx, run)
	if err != nil {
		return err
	}
	return o.takeBackProviderFirewalls(ctx, records)
}

// providerRecords returns the records of the servers that have the cluster's rules.
func (o *Operations) providerRecords(ctx context.Context, run *workflow.Run) ([]store.ProviderFirewall, error) {
	records, err := o.Store.ProviderFirewalls(ctx, run.Operation().ClusterID)
	return slices.DeleteFunc(records, func(f store.ProviderFirewall) bool { return f.ClusterID != run.Operation().ClusterID }), err
}

// updateProviderRules changes one batch of servers at a time.
func (o *Operations) updateProviderRules(ctx context.Context, run *workflow.Run) error {
	plan, err := o.LoadPlan(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	all, obsolete, err := o.compareProviderFirewalls(ctx, plan)
	if err != nil {
		return err
	}
	pending := slices.DeleteFunc(slices.Clone(all), func(f ProviderFirewall) bool { return f.InEffect })
	run.Progress(ctx, int64(len(all)-len(pending)), int64(len(all)), "servers")

	// A member's obsolete record is in the way of its rules. Those of other servers are left to the reconciler.
	obsolete = slices.DeleteFunc(obsolete, func(record store.ProviderFirewall) bool {
		return !slices.ContainsFunc(pending, func(f ProviderFirewall) bool { return f.Member.ID == record.ServerID })
	})
	changing := slices.DeleteFunc(slices.Clone(pending), func(f ProviderFirewall) bool { return f.Record.Change == nil })
	switch {
	case len(pending) == 0:
		reportProviderRules(ctx, run, all)
		return nil
	case len(obsolete) > 0:
		err = o.RestoreProviderFirewalls(ctx, obsolete)
	case len(changing) > 0:
		err = o.finishChange(ctx, run, plan.Cluster, changing)
	default:
		err = o.beginChange(ctx, run, nextBatch(pending, all))
	}
	return cmp.Or[error](err, workflow.Wait("the next servers", time.Millisecond))
}

// nextBatch returns servers of one account that get the same rules. A node goes alone if it is a control plane, or the first to get
// its rules. Workers go before control planes, and healthy nodes first, because their answer says most.
func nextBatch(pending, all []ProviderFirewall) []ProviderFirewall {
	isPlane := func(f ProviderFirewall) bool {
		return f.Member.IsNode() && f.Member.Assignment.Role == fleet.ControlPlane
	}
	rank := func(f ProviderFirewall) int {
		if isPlane(f) {
			return 2 + trialRank(f.Member)
		}
		return trialRank(f.Member)
	}
	first := slices.MinFunc(pending, func(a, b ProviderFirewall) int { return rank(a) - rank(b) })
	isTried := slices.ContainsFunc(all, func(f ProviderFirewall) bool { return f.InEffect && f.Hash == first.Hash })
	if isPlane(first) || first.Member.IsNode() && !isTried {
		return []ProviderFirewall{first}
	}

	batch := slices.DeleteFunc(slices.Clone(pending), func(f ProviderFirewall) bool {
		return f.Hash != first.Hash || f.Member.AccountID != first.Member.AccountID || isPlane(f) || f.Member.IsNode() && !isTried
	})
	if first.Member.Provider == fleet.HetznerRobot {
		return batch[:min(len(batch), maxRobotBatch)]
	}
	return batch[:min(len(batch), maxCloudBatch)]
}

func groupOf(batch []ProviderFirewall, clusterID string) (g providerGroup) {
	for _, f := range batch {
		f.Record.ServerID, f.Record.ClusterID = f.Member.ID, clusterID
		g.Servers, g.Records = append(g.Servers, f.Member.Server), append(g.Records, f.Record)
	}
	return g
}

// beginChange records what the servers have, and whether they answer. It sends nothing.
func (o *Operations) beginChange(ctx context.Context, run *workflow.Run, batch []ProviderFirewall) error {
	g := groupOf(batch, run.Operation().ClusterID)
	states, err := o.readProviderFirewalls(ctx, g)
	if err != nil {
		return err
	}
	for _, state := range states {
		if state.Pending { // Robot does not say whether it is being switched on or off
			return o.withProviderTimeout(o.providerFirewallPause(g))
		}
	}

	answered := o.findAnswering(ctx, batch)
	for i, f := range batch {
		record, state := g.Records[i], states[f.Member.ProviderID]
		if record.Revision == 0 && g.IsRobot() {
			if record.Original = state.Firewall; isPeoplesFirewall(state.Firewall) {
				run.Warn(ctx, "%s has existing Robot rules. They are replaced, and restored when the firewall is disabled", f.Member.Name)
			} else if state.On { // a manager's, whose record is lost
				record.Original = provider.Firewall{}
			}
		}
		record.Others = state.Others
		record.Change = &store.FirewallChange{Old: state.Firewall, New: f.Wanted, Answered: answered[i], Busy: f.Member.Operation.ID != "", BegunAt: o.Now()}
		if err := o.Store.SaveProviderFirewall(ctx, &record); err != nil {
			return err
		}
	}
	return nil
}

// finishChange sends the recorded rules, and keeps them on the servers that answer a new connection.
func (o *Operations) finishChange(ctx context.Context, run *workflow.Run, c fleet.Cluster, changing []ProviderFirewall) error {
	first, change := changing[0].Member, *changing[0].Record.Change
	hash := change.New.Hash()
	batch := slices.DeleteFunc(changing, func(f ProviderFirewall) bool {
		other := f.Record.Change
		return f.Member.AccountID != first.AccountID || other.TakenBack != change.TakenBack || other.InEffectAt.IsZero() != change.InEffectAt.IsZero() || other.New.Hash() != hash
	})
	g := groupOf(batch, c.ID)
	isProof := func(f ProviderFirewall) bool { return f.Record.Change.Answered && f.Member.MustAnswer() }
	switch {
	case change.TakenBack:
		return o.takeBackProviderFirewalls(ctx, g.Records)
	case change.InEffectAt.IsZero():
		return o.sendChange(ctx, g)
	case g.IsRobot() && slices.ContainsFunc(batch, isProof) && o.Now().Sub(change.BegunAt) < o.Paced(robotEffectDelay):
		return o.providerFirewallPause(g)
	}

	var silent []ProviderFirewall
	for i, answers := range o.findAnswering(ctx, batch) {
		record := g.Records[i]
		if !answers && record.Change.Answered {
			silent = append(silent, batch[i])
			continue
		}
		if answers {
			run.Log(ctx, "%s has its provider rules and accepts new connections", g.Servers[i].Name)
		} else {
			run.Log(ctx, "%s has its provider rules. They are untested, because it was already unreachable", g.Servers[i].Name)
		}
		record.Hash, record.Change, record.CheckedAt = hash, nil, o.Now()
		if err := o.Store.SaveProviderFirewall(ctx, &record); err != nil {
			return err
		}
	}
	if len(silent) == 0 {
		return nil
	}
	return o.handleSilence(ctx, run, c, silent)
}

func (o *Operations) sendChange(ctx context.Context, g providerGroup) error {
	if err := o.sendProviderFirewall(ctx, g, g.Records[0].Change.New); err != nil {
		return o.withProviderTimeout(err)
	}
	for _, record := range g.Records {
		record.Change.InEffectAt = o.Now()
		if o.Now().Sub(record.Change.BegunAt) > 2*o.Paced(robotEffectDelay) { // after a kill or a rate limit, they may have been sent just now
			record.Change.BegunAt = o.Now()
		}
		if err := o.Store.SaveProviderFirewall(ctx, &record); err != nil {
			return err
		}
	}
	return nil
}

// handleSilence stops the update, unless the servers may still answer. A server that an operation may have restarted gets its old
// rules and a second try.
func (o *Operations) handleSilence(ctx context.Context, run *workflow.Run, c fleet.Cluster, silent []ProviderFirewall) error {
	g, change := groupOf(silent, c.ID), silent[0].Record.Change
	if o.Now().Sub(change.InEffectAt) < o.PacedTimeout(answerTimeout) || g.IsRobot() && o.Now().Sub(change.BegunAt) < o.Paced(robotEffectDelay+answerTimeout) {
		return o.Wait(g.Names()+" to accept a new connection", answerPollInterval)
	}

	hash := change.New.Hash()
	tried, err := secondTryKey.GetOr(run, map[string]string{})
	if err != nil {
		return err
	}
	for _, f := range silent {
		if isBusy := f.Record.Change.Busy || f.Member.Operation.ID != ""; !isBusy || tried[f.Member.ID] == hash {
			return fleet.Errorf(fleet.Refused, "%s stopped accepting connections after the provider firewall changed. The old rules are being restored, and no other server gets the new ones", g.Names()).
				WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: f.Member.Address(), Servers: []string{f.Member.Name}}).
				WithHint("if the server was restarting: %s. Otherwise use only the Talos firewall: %s", operation.RetryCommand(run), fleet.Command("cluster firewall", c.Name, "on", "--talos-only"))
		}
		tried[f.Member.ID] = hash
	}
	pause := o.takeBackProviderFirewalls(ctx, g.Records)
	return cmp.Or(secondTryKey.Set(ctx, run, tried), pause)
}

// findAnswering reports for each server whether a new connection reaches Talos, or else SSH if its rules leave that open.
func (o *Operations) findAnswering(ctx context.Context, batch []ProviderFirewall) []bool {
	answers := make([]bool, len(batch))
	operation.ForEachParallel(len(batch), func(i int) {
		s := batch[i].Member.Server
		answers[i] = o.Prober.Talos(ctx, s).Err == nil || batch[i].Phase != firewall.Running && o.Prober.SSH(ctx, s) == nil
	})
	return answers
}

// reportProviderRules logs what the providers cannot express, each sentence once.
func reportProviderRules(ctx context.Context, run *workflow.Run, all []ProviderFirewall) {
	said := map[string]bool{}
	for _, f := range all {
		for _, note := range f.Notes {
			if !said[note] {
				said[note] = true
				run.Log(ctx, "%s", note)
			}
		}
	}
}
