package reconcile

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// applyRules brings a node's labels and taints in line with its cluster's rules, and then with its node pool.
func (r *Reconciler) applyRules(ctx context.Context, k *kube.Cluster, s fleet.Server, n kube.Node, rules []fleet.Rule) error {
	pool, err := r.Store.PoolRule(ctx, s)
	if err != nil {
		return err
	}
	labels, taints := fleet.LabelsAndTaintsFor(&s, n.NonRuleLabels(), append(slices.Clip(rules), pool))
	tookOver, err := r.takeOverFromTalos(ctx, k, s, n, labels, taints)
	if err != nil || !tookOver && n.RulesApplied(labels, taints) {
		return err
	}
	return k.ApplyRules(ctx, n.Name, labels, taints)
}

// takeOverFromTalos transfers labels and taints that have moved from the machine config to rules, and reports whether it tried.
// Talos reclaims any that the config still has, so it retries only after the config or the node has changed.
func (r *Reconciler) takeOverFromTalos(ctx context.Context, k *kube.Cluster, s fleet.Server, n kube.Node, labels map[string]string, taints []fleet.Taint) (bool, error) {
	labels, taints = n.FilterTalosOwned(labels, taints)
	if len(labels)+len(taints) == 0 {
		return false, nil
	}
	state := fmt.Sprint(s.ConfigHash, s.DriftedFields, n.BootID, n.Taints, labels, taints)
	if last, _ := r.lastTakeoverState.Load(s.ID); last == state {
		return false, nil
	}
	if err := k.TakeOverFromTalos(ctx, n.Name, labels, taints); err != nil {
		return false, err
	}
	r.lastTakeoverState.Store(s.ID, state)
	return true, nil
}
