package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type kubernetesRequest = operation.TypedRequest[verb.KubernetesOptions]

// Kubernetes is upgraded one component at a time, because none may be newer than an API server. For each component, the records
// are first changed so that machine configs name its new version. The affected nodes then get it one after the other, each in an
// Apply of its own that waits until the component runs. So a person who applies the settings in the meantime, or a node that
// joins, gets the same result as this operation.
func (o *Operations) upgradeKubernetesDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Kubernetes, Precheck: operation.TypedCheck(o.checkUpgradeKubernetes),
		Confirmation: operation.TypedPreview(o.upgradeKubernetesQuestion), TextChanges: o.previewManifestChanges,
		RetryPoint: o.kubernetesRetryPoint, OnCancel: cancelChildren,
		Steps: operation.FixedSteps(
			workflow.Step{Name: recordVersionStep, Do: operation.TypedStep(o.Runner, o.recordTargetKubernetes)},
			workflow.Step{Name: "check the cluster", Do: o.waitUntilUpgradable},
			workflow.Step{Name: "fetch the images", Do: o.pullKubernetesImages},
			workflow.Step{Name: "upgrade the API servers", Do: o.upgradeComponentFunc(fleet.APIServer)},
			workflow.Step{Name: "upgrade the controller managers", Do: o.upgradeComponentFunc(fleet.ControllerManager)},
			workflow.Step{Name: "upgrade the schedulers", Do: o.upgradeComponentFunc(fleet.Scheduler)},
			workflow.Step{Name: "upgrade kube-proxy", Do: o.upgradeKubeProxy},
			workflow.Step{Name: kubeletsStep, Do: o.upgradeComponentFunc(fleet.Kubelet)},
			workflow.Step{Name: "bring the manifests up to date", Do: o.applyManifests},
			workflow.Step{Name: "check what runs", Do: o.verifyKubernetesUpgrade},
		),
	}
}

const (
	recordVersionStep = "note the version"
	kubeletsStep      = "upgrade the kubelets"
)

const (
	kubernetesKey        workflow.Key[kubernetesUpgrade] = "kubernetes"
	componentKey         workflow.Key[string]            = "part"
	finishedComponentKey workflow.Key[string]            = "rolled" // the last component that has reached all nodes
)

type kubernetesUpgrade struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// kubernetesSeries returns the roll-out that applies the rendered machine config to each node.
func (o *Operations) kubernetesSeries() rollout.Spec {
	return rollout.Spec{
		Verb: verb.ConfigApplyVerb(), Preview: rollout.TypedPreview(o.previewApply),
		Options: rollout.TypedOptions(verb.KubernetesOptions.NodeOptions),
	}
}

// recordTargetKubernetes records the cluster's target version before any node runs it.
func (o *Operations) recordTargetKubernetes(ctx context.Context, run *workflow.Run, req kubernetesRequest) error {
	if err := o.LockVersions(ctx, run, req.Cluster); err != nil {
		return err
	}
	u, err := resolveKubernetesUpgrade(req)
	if err != nil {
		return err
	}
	if err := kubernetesKey.Set(ctx, run, u); err != nil {
		return err
	}
	c := req.Cluster
	run.Log(ctx, "the target version of %s is Kubernetes %s", c.Name, u.To)
	if c.NextKubernetes() == u.To {
		return nil
	}
	next := c
	if next.WantedKubernetes = u.To; u.To == c.KubernetesVersion {
		next.WantedKubernetes = ""
	}
	if err := o.Store.SetKubernetesVersions(ctx, c, c.KubernetesVersion, next.WantedKubernetes, next.WantedKubernetesUpgrade()); err != nil {
		return err
	}
	return o.Audit(ctx, run.Operation().Actor, "cluster.kubernetes", "cluster", c.ID, c.Name+" now targets Kubernetes "+u.To)
}

// upgradeComponentFunc returns the step function that upgrades one component on all nodes that have it. Once the roll-out is
// done, the function does nothing more. Otherwise the cluster's gates, which need repeated polling, would restart whatever the
// step waits for afterwards.
func (o *Operations) upgradeComponentFunc(component string) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		req, u, err := o.loadKubernetesUpgrade(ctx, run)
		if err != nil {
			return err
		}
		if finished, err := finishedComponentKey.Get(run); err != nil || finished == component {
			return err
		}
		started, err := componentKey.Get(run)
		if err != nil {
			return err
		}
		if started != component {
			if err := o.startComponentRollout(ctx, run, req, u, component); err != nil {
				return err
			}
		}
		if err := o.rollouts.Advance(ctx, run, o.kubernetesSeries()); err != nil {
			return err
		}
		return finishedComponentKey.Set(ctx, run, component)
	}
}

// startComponentRollout sets a component's new version in the machine configs and finds the affected nodes.
func (o *Operations) startComponentRollout(ctx context.Context, run *workflow.Run, req operation.Request, u kubernetesUpgrade, component string) error {
	components := fleet.KubernetesComponents()
	if err := o.waitForControlPlaneComponents(ctx, run, req, u.To, components[:slices.Index(components, component)]); err != nil {
		return err
	}
	if err := o.recordComponentVersion(ctx, req.Cluster, u, component); err != nil {
		return err
	}

	due, unreachable, err := o.planComponent(ctx, run, req, component)
	if err != nil {
		return err
	}
	rollout.WarnUnreachable(ctx, run, unreachable, fleet.Command(verb.ApplyCluster.Command(), req.Cluster.Name))
	r := rollout.State{Round: fleet.NewID(), Nodes: []rollout.Node{}}
	for _, p := range due {
		r.Nodes = append(r.Nodes, rollout.Node{ServerID: p.Request.Server.ID, Name: p.Request.Server.Name})
	}
	r.SkipUnreachable(unreachable)
	run.SetOutcome("") // a control plane that was skipped earlier has caught up
	if len(due) > 0 {
		o.logComponentRollout(ctx, run, req.Cluster, component, u.To, rollout.ServerNames(due))
	}
	if err := rollout.StateKey.Set(ctx, run, r); err != nil {
		return err
	}
	return componentKey.Set(ctx, run, component)
}

// planComponent returns the nodes that need a component. Unreachable nodes can be skipped only for the kubelet.
func (o *Operations) planComponent(
	ctx context.Context, run *workflow.Run, req operation.Request, component string,
) (due, skipped []rollout.PlannedNode, err error) {
	if component == fleet.Kubelet {
		return o.rollouts.PlanConfirmed(ctx, run, req, o.kubernetesSeries())
	}
	due, unreachable, err := o.rollouts.PlanNodes(ctx, req, o.kubernetesSeries())
	if len(unreachable) > 0 {
		err = o.clusterNotReadyPause(req, "these nodes are unreachable: "+fleet.JoinTruncated(unreachable, maxNamesInSentence))
	}
	return due, nil, err
}

// recordComponentVersion makes the cluster's machine configs name the component's new version. The kubelets come last, so after
// them the whole cluster has that version.
func (o *Operations) recordComponentVersion(ctx context.Context, c fleet.Cluster, u kubernetesUpgrade, component string) error {
	upgrade := c.KubernetesUpgrade
	switch {
	case component == fleet.Kubelet && (upgrade.Version != "" || c.KubernetesVersion != u.To):
		return o.Store.SetKubernetesVersions(ctx, c, u.To, "", fleet.KubernetesUpgrade{})
	case c.KubernetesVersion == u.To, upgrade.Version == u.To && upgrade.HasComponent(component):
		return nil
	}
	upgrade = upgrade.Retarget(u.To)
	upgrade.Components = lists.Union(upgrade.Components, []string{component})
	return o.Store.SetKubernetesVersions(ctx, c, c.KubernetesVersion, u.To, upgrade)
}

// waitForControlPlaneComponents waits until all control planes run the given components in the new version. One of them may have
// been skipped.
func (o *Operations) waitForControlPlaneComponents(ctx context.Context, run *workflow.Run, req operation.Request, version string, components []string) error {
	if len(components) == 0 {
		return nil
	}
	controlPlanes, err := o.Store.ControlPlanes(ctx, req.Cluster, fleet.NodeStates...)
	if err != nil {
		return err
	}
	behind := make([]string, len(controlPlanes))
	operation.ForEachParallel(len(controlPlanes), func(i int) {
		why, err := o.outdatedConfigReason(ctx, controlPlanes[i], version, components)
		if err == nil && why == "" {
			why, err = o.ComponentsPendingReason(ctx, req.Cluster, controlPlanes[i], components)
		}
		if err != nil {
			why = talos.ErrorText(err)
		}
		behind[i] = why
	})
	for i, why := range behind {
		if why != "" {
			return o.WaitAtMost(fmt.Sprintf("%s to run the upgraded components: %s", controlPlanes[i].Name, why),
				servicePollInterval, componentStartTimeout).
				WithCause(fleet.Cause{Code: fleet.CodeNotReady, Servers: []string{controlPlanes[i].Name}}).
				WithHint("no other component may be newer. Check its containers: %s. When it is healthy: %s", fleet.ExternalCommand("talosctl -n %s containers -k", controlPlanes[i].Address()), operation.RetryCommand(run))
		}
	}
	return ctx.Err()
}

// outdatedConfigReason names a component that has another version in the node's running config, or returns "".
func (o *Operations) outdatedConfigReason(ctx context.Context, s fleet.Server, version string, components []string) (string, error) {
	config, err := o.RunningConfig(ctx, s)
	if err != nil {
		return "", err
	}
	images, err := machineconfig.KubernetesImages(config)
	for _, component := range components {
		if current := machineconfig.ImageVersion(images[component]); images[component] != "" && current != version {
			return fmt.Sprintf("its machine config has %s %s (%s)", component, current, fleet.Command("server apply", s.Ref()).Command), nil
		}
	}
	return "", err
}

// verifyKubernetesUpgrade waits until all control planes and kubelets run the new version. It warns about skipped and
// unmanaged nodes.
func (o *Operations) verifyKubernetesUpgrade(ctx context.Context, run *workflow.Run) error {
	req, u, err := o.loadKubernetesUpgrade(ctx, run)
	if err != nil {
		return err
	}
	if err := o.waitForControlPlaneComponents(ctx, run, req, u.To, []string{fleet.APIServer, fleet.ControllerManager, fleet.Scheduler}); err != nil {
		return err
	}
	k, err := o.Kubernetes(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	nodes, err := k.Nodes(ctx)
	if err != nil {
		return err
	}

	servers, err := o.rollouts.SelectServers(ctx, req)
	if err != nil {
		return err
	}
	for _, s := range servers { // later steps rely on the records
		i := slices.IndexFunc(nodes, func(n kube.Node) bool { return n.Name == s.Hostname() })
		if i < 0 || nodes[i].Version == s.KubernetesVersion {
			continue
		}
		if err := o.Store.SetNodeVersions(ctx, s.ID, s.TalosVersion, nodes[i].Version); err != nil {
			return err
		}
	}

	if err := o.waitForKubelets(run, req, servers, nodes, u.To); err != nil {
		return err
	}
	var old []string
	for _, n := range nodes {
		if n.Version != u.To {
			old = append(old, fmt.Sprintf("%s (%s)", n.Name, n.Version))
		}
	}
	if len(old) > 0 {
		run.Warn(ctx, "these nodes run a different kubelet version: %s. To update them: %s", strings.Join(old, ", "), fleet.Command(verb.ApplyCluster.Command(), req.Cluster.Name))
	}
	run.Log(ctx, "%s runs Kubernetes %s", req.Cluster.Name, u.To)
	return nil
}

// waitForKubelets waits until Kubernetes reports the version for each server that was not skipped.
func (o *Operations) waitForKubelets(run *workflow.Run, req operation.Request, servers []fleet.Server, nodes []kube.Node, version string) error {
	state, err := rollout.StateKey.Get(run)
	if err != nil {
		return err
	}
	for _, s := range servers {
		isBehind := func(n kube.Node) bool { return n.Name == s.Hostname() && n.Version != version }
		if slices.ContainsFunc(nodes, isBehind) && !state.IsSkipped(s.ID) {
			return o.WaitAtMost("the kubelet on "+s.Name+" to run "+version, servicePollInterval, componentStartTimeout).
				WithCause(fleet.Cause{Code: fleet.CodeNotReady, Servers: []string{s.Name}}).
				WithHint("check the nodes: %s", fleet.Command("cluster health", req.Cluster.Name))
		}
	}
	return nil
}

// kubernetesRetryPoint resumes with the component at which the upgrade stopped, and scans the nodes again.
func (o *Operations) kubernetesRetryPoint(
	ctx context.Context, op fleet.Operation, _ fleet.Server,
) (string, []workflow.Edit, error) {
	if !operation.HasReachedStep(op, recordVersionStep) { // it has not been confirmed yet
		return "", nil, nil
	}
	if op.Step != recordVersionStep {
		if err := o.checkKubernetesStillWanted(ctx, op); err != nil {
			return "", nil, err
		}
	}
	if operation.HasReachedStep(op, kubeletsStep) && op.Step != kubeletsStep { // the last check needs to know the skipped nodes
		return "", nil, o.rollouts.ClearPauseAndStop(ctx, op.ID)
	}
	return "", workflow.Clear(componentKey, finishedComponentKey, rollout.StateKey), o.rollouts.ClearPauseAndStop(ctx, op.ID)
}
