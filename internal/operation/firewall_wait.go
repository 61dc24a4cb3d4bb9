package operation

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	// FirewallActor starts the updates that keep a firewall right.
	FirewallActor = "firewall"
	// FirewallSettingsKey is the value in which an update notes the settings that it works on.
	FirewallSettingsKey = "settings"

	// firewallRetryDelay is long, because rules that have failed once may cut a node off again for a minute.
	firewallRetryDelay = time.Hour
	// rescuePatience is how long the boot of a rescue system waits for the firewall. It may be what repairs the node that holds it up.
	rescuePatience = 3 * time.Minute
)

// WaitForFirewall pauses an operation until the cluster's firewall agrees with the records, and starts an update if necessary. Call it
// before a node gets an address, a port or a rescue system that the firewall must let in.
func (r *Runner) WaitForFirewall(ctx context.Context, run *workflow.Run, clusterID string) error {
	if err := r.restoreIfNoMember(ctx, run.Operation()); err != nil {
		return err
	}
	record, err := r.Store.Firewall(ctx, clusterID)
	if err != nil || !record.Settings.On && record.Ingress.ControlPlanes.Hash == "" {
		return err
	}
	last, err := r.LastFirewallUpdate(ctx, clusterID)
	if err != nil {
		return err
	}

	hasStopped := last.State != fleet.Succeeded && last.FinishedAt.After(run.StepStarted())
	if run.Operation().Kind == verb.Rescue.Kind && (hasStopped || r.Now().Sub(run.StepStarted()) > r.Paced(rescuePatience)) {
		run.Warn(ctx, "the update of the cluster's firewall has not finished, so the provider's firewall may still close SSH")
		return nil
	}

	if last.ID == "" || last.State.IsFinal() {
		if current, err := r.isFirewallCurrent(ctx, clusterID); current || err != nil {
			return err
		}
		if hasStopped {
			return fleet.Errorf(fleet.Refused, "the firewall of the cluster must change first, and its update has stopped").
				WithHint("see why: %s. When that is fixed: %s", fleet.Command("operation show", last.ID), RetryCommand(run))
		}
		if _, err := r.StartFirewallUpdate(ctx, run.Operation().Actor, clusterID); err != nil {
			return err
		}
	}
	reason := "the firewall of the cluster to be updated"
	if last.State == fleet.Waiting {
		reason += ", which waits for " + last.WaitingFor
	}
	return workflow.Wait(reason, r.Paced(ChildPollInterval))
}

// KeepFirewall starts an update of a cluster's firewall if it no longer agrees with the records.
func (r *Runner) KeepFirewall(ctx context.Context, record fleet.Firewall) error {
	last, err := r.LastFirewallUpdate(ctx, record.ClusterID)
	if err != nil || last.ID != "" && !last.State.IsFinal() {
		return err
	}
	if last.State != fleet.Succeeded && r.Now().Sub(last.FinishedAt) < r.Paced(firewallRetryDelay) {
		tried, err := r.Store.OperationValue(ctx, last.ID, FirewallSettingsKey)
		if settings, _ := json.Marshal(record.Settings); err != nil || len(tried) == 0 || slices.Equal(tried, settings) {
			return err
		}
	}
	if gone, err := r.isFirewallGone(ctx, record); gone && last.State != fleet.Failed || err != nil {
		return err
	}
	if current, err := r.isFirewallCurrent(ctx, record.ClusterID); current && last.State != fleet.Failed || err != nil { // a success ends the alert
		return err
	}
	_, err = r.StartFirewallUpdate(ctx, FirewallActor, record.ClusterID)
	return err
}

// StartFirewallUpdate returns the active update of a cluster's firewall, and starts one if there is none.
func (r *Runner) StartFirewallUpdate(ctx context.Context, actor, clusterID string) (fleet.Operation, error) {
	op, err := r.Enqueue(ctx, workflow.Request{Kind: verb.Firewall.Kind, ClusterID: clusterID, Actor: actor})
	if fleet.KindOf(err) == fleet.Conflict {
		return r.LastFirewallUpdate(ctx, clusterID)
	}
	return op, err
}

// LastFirewallUpdate returns the active update of a cluster's firewall, else the latest, else the zero value.
func (r *Runner) LastFirewallUpdate(ctx context.Context, clusterID string) (fleet.Operation, error) {
	for _, active := range []bool{true, false} { // a retried one is not the latest
		all, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, Kind: verb.Firewall.Kind, Active: active, Limit: 1})
		if err != nil {
			return fleet.Operation{}, err
		}
		if len(all) > 0 {
			return all[0], nil
		}
	}
	return fleet.Operation{}, nil
}

// isFirewallGone reports whether a firewall is off, and nothing is left of its rules. Unlike a plan, it needs no machine configs.
func (r *Runner) isFirewallGone(ctx context.Context, record fleet.Firewall) (bool, error) {
	if record.Settings.On || record.Ingress.ControlPlanes.Hash != "" || record.Ingress.Workers.Hash != "" {
		return false, nil
	}
	if records, err := r.Store.ProviderFirewalls(ctx, record.ClusterID); len(records) > 0 || err != nil {
		return false, err
	}
	nodes, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: record.ClusterID, States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true})
	return !slices.ContainsFunc(nodes, func(s fleet.Server) bool {
		return s.Observed == nil || s.Observed.Network == nil || s.Observed.Network.Ingress != ""
	}), err
}

// isFirewallCurrent reports whether an update would change nothing. Settings that are refused need one too: it stops, and says why.
func (r *Runner) isFirewallCurrent(ctx context.Context, clusterID string) (bool, error) {
	plan, err := r.LoadFirewallPlan(ctx, clusterID)
	if err == nil && r.ObserveNewMembers(ctx, plan) {
		plan, err = r.LoadFirewallPlan(ctx, clusterID)
	}
	if fleet.KindOf(err) == fleet.Refused {
		return false, nil
	}
	if err != nil || !plan.IsStored() {
		return false, err
	}

	behind := slices.DeleteFunc(slices.Clone(plan.Members), func(m FirewallMember) bool { return !plan.IsBehind(m) })
	due := make([]bool, len(behind))
	ForEachParallel(len(behind), func(i int) { due[i] = behind[i].MustAnswer() || r.answersAsNode(ctx, behind[i].Server) })
	if slices.Contains(due, true) {
		return false, nil
	}
	return r.areProviderFirewallsCurrent(ctx, plan)
}

func (r *Runner) answersAsNode(ctx context.Context, s fleet.Server) bool {
	if !r.ProbeTalos(ctx, s).Configured {
		return false
	}
	_, err := r.BootID(ctx, s)
	return err == nil
}

// ObserveNewMembers queries the nodes whose addresses and rules are not recorded yet, and reports whether any has answered.
func (r *Runner) ObserveNewMembers(ctx context.Context, plan FirewallPlan) bool {
	unknown := slices.DeleteFunc(slices.Clone(plan.Members), func(m FirewallMember) bool { return !m.IsNode() || m.IsObserved() })
	answered := make([]bool, len(unknown))
	ForEachParallel(len(unknown), func(i int) {
		_, err := r.Observe(ctx, unknown[i].Server)
		answered[i] = err == nil
	})
	return slices.Contains(answered, true)
}
