package install

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A node that a rule may taint registers with fleet.StartupTaint, which only its first config has. One write replaces it with
// the rules' taints, so the node is never open to other pods, and the rules own their taints as on any other node.

// taintOnceRegistered does not wait until the node is Ready: the operator of its CNI may not tolerate the startup taint.
func (o *Operations) taintOnceRegistered(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	rules, err := o.Store.NodeRules(ctx, s)
	if err != nil || len(fleet.TaintingRules(&s, rules)) == 0 {
		return err
	}
	err = o.Prober.Query(ctx, func(ctx context.Context) error { // an API that is not up yet must not use up the step
		k, err := o.Kubernetes(ctx, s.Assignment.ClusterID)
		if err != nil {
			return err
		}
		defer k.Close()
		_, err = k.Node(ctx, s.Hostname())
		return err
	})
	if err == nil {
		err = o.Prober.Write(ctx, func(ctx context.Context) error { return o.applyNodeRules(ctx, run, s) })
	}
	if err != nil { // the wait for the node reports why, and labelNode tries again
		o.Log.Debug("node not tainted yet", "server", s.ID, "error", err)
	}
	return nil
}

// applyNodeRules sets the labels and taints of the cluster's rules on the server's node.
func (o *Operations) applyNodeRules(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	k, err := o.Kubernetes(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	defer k.Close()
	rules, err := o.Store.NodeRules(ctx, s)
	if err != nil {
		return err
	}
	n, err := o.identifyNode(ctx, k, s)
	if err != nil {
		return err
	}
	if err := o.waitForConfigLabels(ctx, s, n, rules); err != nil {
		return err
	}

	labels, taints := fleet.LabelsAndTaintsFor(&s, n.NonRuleLabels(), rules)
	if n.RulesApplied(labels, taints) {
		return nil
	}
	if err := k.ApplyRules(ctx, n.Name, labels, taints); err != nil {
		return err
	}
	if len(labels)+len(taints) > 0 {
		run.Log(ctx, "set labels and taints: %s", formatLabelsAndTaints(labels, taints))
	}
	return nil
}

// identifyNode sets the provider ID and labels of the server's node. It returns the result, which rules may match.
func (o *Operations) identifyNode(ctx context.Context, k *kube.Cluster, s fleet.Server) (kube.Node, error) {
	n, err := k.Node(ctx, s.Hostname())
	if err != nil {
		return n, err
	}
	if err := o.SetProviderIDs(ctx, k, s.Assignment.ClusterID, n); err != nil {
		return n, err
	}
	return k.Node(ctx, n.Name)
}

// configLabelsDelay is how long Talos may take to label a new node. If Kubernetes refuses one label, it sets none.
const configLabelsDelay = 2 * time.Minute

// waitForConfigLabels keeps the startup taint while a rule may match a label that Talos has yet to set.
func (o *Operations) waitForConfigLabels(ctx context.Context, s fleet.Server, n kube.Node, rules []fleet.Rule) error {
	usesLabels := slices.ContainsFunc(fleet.TaintingRules(&s, rules), func(r fleet.Rule) bool { return r.UsesLabels() })
	if !usesLabels || o.Now().Sub(n.CreatedAt) > o.PacedTimeout(configLabelsDelay) {
		return nil
	}
	facts, err := o.JoinFacts(ctx, s.ID)
	if missing, _ := n.MissingLabelsAndTaints(facts.Labels, nil); len(missing) == 0 {
		return err
	}
	return o.Wait("Talos to label node "+n.Name, operation.NodePollInterval)
}

// removeStartupTaintFromConfig leaves the node without config drift. It returns a pause while the kubelet restarts.
func (o *Operations) removeStartupTaintFromConfig(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	_, onTrial, err := o.ActiveTrial(ctx, s.ID)
	if err != nil {
		return err
	}
	running, _, err := o.MachineConfigs(ctx, s)
	if err != nil || !machineconfig.HasStartupTaint(running) {
		return err
	}
	if onTrial { // an apply would make the trial permanent
		return o.Wait("the firewall rules on "+s.Name+" to leave try mode", operation.NodePollInterval)
	}
	wanted, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil || machineconfig.HasStartupTaint(wanted.YAML) {
		return err
	}
	config, err := machineconfig.WithoutStartupTaint(running, wanted.YAML)
	if err != nil {
		return err
	}
	if err := o.applyWithoutReboot(ctx, s, config); err != nil {
		return err
	}
	run.Log(ctx, "removed the startup taint from its machine config")
	return o.Wait("the kubelet on "+s.Name+" to restart", operation.ServiceRestartDelay)
}

// formatLabelsAndTaints lists labels and taints in the notation of kubectl.
func formatLabelsAndTaints(labels map[string]string, taints []fleet.Taint) string {
	var out []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		out = append(out, key+"="+labels[key])
	}
	for _, t := range taints {
		out = append(out, t.String())
	}
	return strings.Join(out, ", ")
}
