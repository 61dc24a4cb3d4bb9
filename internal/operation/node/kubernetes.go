package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Kubernetes is upgraded part by part: none may be newer than an API server. For each part, the records say first that machine configs have its new
// version. Then the nodes whose config differs by that get it one after the other, each by an Apply of its own, which waits until the part runs. So a
// person who applies the settings meanwhile, or a node that joins, does the same as this operation.
func (o *Operations) upgradeKubernetesWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Kubernetes, Precheck: o.mayUpgradeKubernetes, Confirmation: o.askUpgradeKubernetes, TextChanges: o.staleManifests, RetryPoint: o.kubernetesAgain, OnCancel: cancelEach,
		Steps: operation.FixedSteps(
			workflow.Step{Name: noteKubernetesStep, Do: o.noteKubernetes},
			workflow.Step{Name: "check the cluster", Do: o.checkKubernetes},
			workflow.Step{Name: "fetch the images", Do: o.fetchKubernetes},
			workflow.Step{Name: "upgrade the API servers", Do: o.upgradePart(fleet.APIServer)},
			workflow.Step{Name: "upgrade the controller managers", Do: o.upgradePart(fleet.ControllerManager)},
			workflow.Step{Name: "upgrade the schedulers", Do: o.upgradePart(fleet.Scheduler)},
			workflow.Step{Name: "upgrade kube-proxy", Do: o.upgradeProxy},
			workflow.Step{Name: "upgrade the kubelets", Do: o.upgradePart(fleet.Kubelet)},
			workflow.Step{Name: "bring the manifests up to date", Do: o.applyManifests},
			workflow.Step{Name: "check what runs", Do: o.checkKubernetesRuns},
		),
	}
}

const (
	noteKubernetesStep = "note the version"
	kubernetesKey      = "kubernetes"
	partKey            = "part"
	rolledKey          = "rolled" // the last part that has come to all nodes
)

// kubernetesUpgrade is what an upgrade of Kubernetes goes from and to.
type kubernetesUpgrade struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// kubernetesSeries gives each node the machine config of the settings.
func (o *Operations) kubernetesSeries() rollout.Series {
	return rollout.Series{
		Each: verb.GivesConfigs(), Preview: o.foreseeApply,
		Options: func(options any) any { return options.(verb.KubernetesOptions).Each() },
	}
}

// noteKubernetes writes down what the cluster is to run, before any node does.
func (o *Operations) noteKubernetes(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.LockVersions(ctx, run, in.Cluster); err != nil {
		return err
	}
	u, err := kubernetesFor(in)
	if err != nil {
		return err
	}
	if err := run.Set(ctx, kubernetesKey, u); err != nil {
		return err
	}
	c := in.Cluster
	run.Log(ctx, "%s is to run Kubernetes %s", c.Name, u.To)
	if c.NextKubernetes() == u.To {
		return nil
	}
	next := c
	if next.WantedKubernetes = u.To; u.To == c.KubernetesVersion {
		next.WantedKubernetes = ""
	}
	if err := o.Store.SetKubernetes(ctx, c, c.KubernetesVersion, next.WantedKubernetes, next.WantedKubernetesUpgrade()); err != nil {
		return err
	}
	return o.Audit(ctx, run.Operation().Actor, "cluster.kubernetes", "cluster", c.ID, c.Name+" is to run Kubernetes "+u.To)
}

// upgradePart brings a part of Kubernetes to its new version on all nodes that have it. Once that is done, it does nothing more: what its step waits for
// then is not begun anew by the gates of the cluster, which want to be asked again and again.
func (o *Operations) upgradePart(part string) func(context.Context, *workflow.Run) error {
	return func(ctx context.Context, run *workflow.Run) error {
		in, u, err := o.wantedUpgrade(ctx, run)
		if err != nil {
			return err
		}
		begun, rolled := "", ""
		if _, err := run.Get(rolledKey, &rolled); err != nil || rolled == part {
			return err
		}
		if _, err := run.Get(partKey, &begun); err != nil {
			return err
		}
		if begun != part {
			if err := o.beginPart(ctx, run, in, u, part); err != nil {
				return err
			}
		}
		if err := o.rollouts.Advance(ctx, run, o.kubernetesSeries()); err != nil {
			return err
		}
		return run.Set(ctx, rolledKey, part)
	}
}

// beginPart has the machine configs name the new version of a part, and finds the nodes that it changes.
func (o *Operations) beginPart(ctx context.Context, run *workflow.Run, in operation.Request, u kubernetesUpgrade, part string) error {
	parts := fleet.KubernetesComponents()
	if err := o.awaitPlanes(ctx, run, in, u.To, parts[:slices.Index(parts, part)]); err != nil {
		return err
	}
	if err := o.notePart(ctx, in.Cluster, u, part); err != nil {
		return err
	}

	due, silent, err := o.rollouts.Scan(ctx, in, o.kubernetesSeries())
	if err != nil {
		return err
	}
	if len(silent) > 0 && part != fleet.Kubelet {
		return o.awaitNodes(in, "these nodes do not answer: "+fleet.JoinTruncated(silent, mostNames))
	}
	if len(silent) > 0 {
		run.Warn(ctx, "left out, because they do not answer: %s. When they are back: %s", strings.Join(silent, ", "), fleet.Command(verb.ApplyCluster.Command(), in.Cluster.Name))
	}
	r := rollout.State{Round: fleet.NewID(), Nodes: []rollout.Node{}}
	for _, p := range due {
		r.Nodes = append(r.Nodes, rollout.Node{Server: p.Order.Server.ID, Name: p.Order.Server.Name})
	}
	if len(due) > 0 {
		run.Log(ctx, "%s %s comes to %s", part, u.To, strings.Join(rollout.Names(due), ", "))
	}
	if err := run.Set(ctx, rollout.StateKey, r); err != nil {
		return err
	}
	return run.Set(ctx, partKey, part)
}

// notePart has the machine configs of a cluster name the new version of a part. The kubelets are last: then all parts have it.
func (o *Operations) notePart(ctx context.Context, c fleet.Cluster, u kubernetesUpgrade, part string) error {
	ahead := c.KubernetesUpgrade
	switch {
	case part == fleet.Kubelet && (ahead.Version != "" || c.KubernetesVersion != u.To):
		return o.Store.SetKubernetes(ctx, c, u.To, "", fleet.KubernetesUpgrade{})
	case c.KubernetesVersion == u.To, ahead.Version == u.To && ahead.Has(part):
		return nil
	}
	ahead = ahead.Retarget(u.To)
	ahead.Components = both(ahead.Components, []string{part})
	return o.Store.SetKubernetes(ctx, c, c.KubernetesVersion, u.To, ahead)
}

// awaitPlanes waits until all control planes run the parts that come before another one: one of them may have been left out.
func (o *Operations) awaitPlanes(ctx context.Context, run *workflow.Run, in operation.Request, version string, parts []string) error {
	if len(parts) == 0 {
		return nil
	}
	planes, err := o.Store.ControlPlanes(ctx, in.Cluster, fleet.NodeStates...)
	if err != nil {
		return err
	}
	behind := make([]string, len(planes))
	operation.ForEachParallel(len(planes), func(i int) {
		why, err := o.configBehind(ctx, planes[i], version, parts)
		if err == nil && why == "" {
			why, err = o.ComponentsPendingReason(ctx, in.Cluster, planes[i], parts)
		}
		if err != nil {
			why = talos.ErrorText(err)
		}
		behind[i] = why
	})
	for i, why := range behind {
		if why != "" {
			return workflow.Wait(fmt.Sprintf("%s to run the new version of what was upgraded: %s", planes[i].Name, why), o.Paced(serviceLook)).Within(o.Paced(partsGiveUp)).
				Because(fleet.Cause{Code: fleet.CodeNotReady, Servers: []string{planes[i].Name}}).
				WithHint("nothing else may be newer than that. Look at what runs there: %s. When it is well: %s", fleet.ExternalCommand("talosctl -n %s containers -k", planes[i].Address()), operation.RetryCommand(run))
		}
	}
	return ctx.Err()
}

// configBehind says which part has another version in the machine config that a node runs, "" if none has.
func (o *Operations) configBehind(ctx context.Context, s fleet.Server, version string, parts []string) (string, error) {
	config, err := o.RunningConfig(ctx, s)
	if err != nil {
		return "", err
	}
	images, err := machineconfig.KubernetesImages(config)
	for _, part := range parts {
		if has := machineconfig.ImageVersion(images[part]); images[part] != "" && has != version {
			return fmt.Sprintf("its machine config has %s %s (%s)", part, has, fleet.Command("server apply", s.Name).Command), nil
		}
	}
	return "", err
}

// checkKubernetesRuns ends an upgrade when all control planes run it, and says whose kubelet does not.
func (o *Operations) checkKubernetesRuns(ctx context.Context, run *workflow.Run) error {
	in, u, err := o.wantedUpgrade(ctx, run)
	if err != nil {
		return err
	}
	if err := o.awaitPlanes(ctx, run, in, u.To, []string{fleet.APIServer, fleet.ControllerManager, fleet.Scheduler}); err != nil {
		return err
	}
	k, err := o.Kubernetes(ctx, in.Cluster.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	nodes, err := k.Nodes(ctx)
	if err != nil {
		return err
	}

	servers, err := o.rollouts.Servers(ctx, in)
	if err != nil {
		return err
	}
	for _, s := range servers { // what comes next goes by the records
		i := slices.IndexFunc(nodes, func(n kube.Node) bool { return n.Name == s.Hostname() })
		if i < 0 || nodes[i].Version == s.KubernetesVersion {
			continue
		}
		if err := o.Store.SetVersions(ctx, s.ID, s.TalosVersion, nodes[i].Version); err != nil {
			return err
		}
	}

	var old []string
	for _, n := range nodes {
		if n.Version != u.To {
			old = append(old, fmt.Sprintf("%s (%s)", n.Name, n.Version))
		}
	}
	if len(old) > 0 {
		run.Warn(ctx, "these nodes run another kubelet: %s. To give it to them: %s", strings.Join(old, ", "), fleet.Command(verb.ApplyCluster.Command(), in.Cluster.Name))
	}
	run.Log(ctx, "%s runs Kubernetes %s", in.Cluster.Name, u.To)
	return nil
}

// kubernetesAgain goes on with the part at which it stopped: the nodes that have it are found out anew.
func (o *Operations) kubernetesAgain(ctx context.Context, op fleet.Operation, _ fleet.Server) (string, map[string]any, error) {
	if !operation.HasReachedStep(op, noteKubernetesStep) { // nobody has agreed to it
		return "", nil, nil
	}
	if op.Step != noteKubernetesStep {
		if err := o.checkStillWanted(ctx, op); err != nil {
			return "", nil, err
		}
	}
	return "", operation.ClearValues(partKey, rolledKey, rollout.StateKey), o.rollouts.ForgetPause(ctx, op.ID)
}
