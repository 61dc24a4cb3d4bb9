package firewalls

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	// Actor starts the updates that keep a firewall right.
	Actor = "firewall"

	// firewallRetryDelay is long, because rules that have failed once may cut a node off again for a minute.
	firewallRetryDelay = time.Hour
	// rescuePatience is how long the boot of a rescue system waits for the firewall. It may be what repairs the node that holds it up.
	rescuePatience = 3 * time.Minute
)

// settingsKey is the value in which an update notes the settings that it works on.
const settingsKey workflow.Key[fleet.FirewallSettings] = "settings"

// WaitForUpdate pauses an operation until the cluster's firewall agrees with the records, and starts an update if necessary. Call it
// before a node gets an address, a port or a rescue system that the firewall must let in.
func (o *Operations) WaitForUpdate(ctx context.Context, run *workflow.Run, clusterID string) error {
	if err := o.restoreIfNoMember(ctx, run.Operation()); err != nil {
		return err
	}
	record, err := o.Store.Firewall(ctx, clusterID)
	if err != nil || !record.Settings.On && record.Ingress.ControlPlanes.Hash == "" {
		return err
	}
	last, err := o.LastUpdate(ctx, clusterID)
	if err != nil {
		return err
	}

	hasStopped := last.State != fleet.Succeeded && last.FinishedAt.After(run.StepStarted())
	if run.Operation().Kind == verb.Rescue.Kind && (hasStopped || o.Now().Sub(run.StepStarted()) > o.Paced(rescuePatience)) {
		run.Warn(ctx, "the cluster's firewall update has not finished, so the provider firewall may still block SSH")
		return nil
	}

	if last.ID == "" || last.State.IsFinal() {
		if current, err := o.isFirewallCurrent(ctx, clusterID); current || err != nil {
			return err
		}
		if hasStopped {
			return fleet.Errorf(fleet.Refused, "the cluster's firewall must change first, but its update has stopped").
				WithHint("see why: %s. When that is fixed: %s", fleet.Command("operation show", last.ID), operation.RetryCommand(run))
		}
		if _, err := o.StartUpdate(ctx, run.Operation().Actor, clusterID); err != nil {
			return err
		}
	}
	reason := "the cluster's firewall update"
	if last.State == fleet.Waiting {
		reason += ", which is waiting for " + last.WaitingFor
	}
	return o.Wait(reason, operation.ChildPollInterval)
}

// Keep starts an update of a cluster's firewall if it no longer agrees with the records.
func (o *Operations) Keep(ctx context.Context, record fleet.Firewall) error {
	last, err := o.LastUpdate(ctx, record.ClusterID)
	if err != nil || last.ID != "" && !last.State.IsFinal() {
		return err
	}
	if last.State != fleet.Succeeded && o.Now().Sub(last.FinishedAt) < o.Paced(firewallRetryDelay) {
		tried, err := o.Store.OperationValue(ctx, last.ID, string(settingsKey)) // compared as JSON
		if settings, _ := json.Marshal(record.Settings); err != nil || len(tried) == 0 || slices.Equal(tried, settings) {
			return err
		}
	}
	if gone, err := o.isFirewallGone(ctx, record); gone && last.State != fleet.Failed || err != nil {
		return err
	}
	if current, err := o.isFirewallCurrent(ctx, record.ClusterID); current && last.State != fleet.Failed || err != nil { // a success ends the alert
		return err
	}
	_, err = o.StartUpdate(ctx, Actor, record.ClusterID)
	return err
}

// StartUpdate returns the active update of a cluster's firewall, and starts one if there is none.
func (o *Operations) StartUpdate(ctx context.Context, actor, clusterID string) (fleet.Operation, error) {
	op, err := o.Enqueue(ctx, workflow.Request{Kind: verb.Firewall.Kind, ClusterID: clusterID, Actor: actor})
	if fleet.KindOf(err) == fleet.Conflict {
		return o.LastUpdate(ctx, clusterID)
	}
	return op, err
}

// LastUpdate returns the active update of a cluster's firewall, else the latest, else the zero value.
func (o *Operations) LastUpdate(ctx context.Context, clusterID string) (fleet.Operation, error) {
	for _, active := range []bool{true, false} { // a retried one is not the latest
		all, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, Kind: verb.Firewall.Kind, Active: active, Limit: 1})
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
func (o *Operations) isFirewallGone(ctx context.Context, record fleet.Firewall) (bool, error) {
	if record.Settings.On || record.Ingress.ControlPlanes.Hash != "" || record.Ingress.Workers.Hash != "" {
		return false, nil
	}
	if records, err := o.Store.ProviderFirewalls(ctx, record.ClusterID); len(records) > 0 || err != nil {
		return false, err
	}
	nodes, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: record.ClusterID, States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true})
	return !slices.ContainsFunc(nodes, func(s fleet.Server) bool {
		return s.Observed == nil || s.Observed.Network == nil || s.Observed.Network.Ingress != ""
	}), err
}

// isFirewallCurrent reports whether an update would change nothing. Settings that are refused need one too: it stops, and says why.
func (o *Operations) isFirewallCurrent(ctx context.Context, clusterID string) (bool, error) {
	plan, err := o.LoadPlan(ctx, clusterID)
	if err == nil && o.observeNewMembers(ctx, plan) {
		plan, err = o.LoadPlan(ctx, clusterID)
	}
	if fleet.KindOf(err) == fleet.Refused {
		return false, nil
	}
	if err != nil || !plan.IsStored() {
		return false, err
	}

	behind := slices.DeleteFunc(slices.Clone(plan.Members), func(m Member) bool { return !plan.IsBehind(m) })
	due := make([]bool, len(behind))
	operation.ForEachParallel(len(behind), func(i int) { due[i] = behind[i].MustAnswer() || o.answersAsNode(ctx, behind[i].Server) })
	if slices.Contains(due, true) {
		return false, nil
	}
	return o.areProviderFirewallsCurrent(ctx, plan)
}

func (o *Operations) answersAsNode(ctx context.Context, s fleet.Server) bool {
	if !o.Prober.Talos(ctx, s).Configured {
		return false
	}
	_, err := o.BootID(ctx, s)
	return err == nil
}

// observeNewMembers queries the nodes whose addresses and rules are not recorded yet, and reports whether any has answered.
func (o *Operations) observeNewMembers(ctx context.Context, plan Plan) bool {
	unknown := slices.DeleteFunc(slices.Clone(plan.Members), func(m Member) bool { return !m.IsNode() || m.IsObserved() })
	answered := make([]bool, len(unknown))
	operation.ForEachParallel(len(unknown), func(i int) {
		_, err := o.Observe(ctx, unknown[i].Server)
		answered[i] = err == nil
	})
	return slices.Contains(answered, true)
}
