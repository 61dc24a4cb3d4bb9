package node

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A cluster upgrade may change both Talos and Kubernetes. Talos goes first, and Kubernetes follows one minor at a time, each hop
// in an operation of its own. If the new Talos does not support the cluster's Kubernetes, Kubernetes is first upgraded as far as
// needed. A person may stop between any two hops.

// kubernetesPhase is the series of Kubernetes hops before or after the Talos upgrade.
type kubernetesPhase struct {
	step   string
	key    workflow.Key[hop]
	target func(o *Operations, ctx context.Context, in upgradeClusterRequest) (string, error) // returns "" if there is nothing to do
}

var (
	phaseBeforeTalos = kubernetesPhase{"bring Kubernetes to what that Talos runs", "leg before", (*Operations).requiredKubernetes}
	phaseAfterTalos  = kubernetesPhase{"upgrade Kubernetes minor by minor", "leg", func(_ *Operations, _ context.Context, in upgradeClusterRequest) (string, error) {
		return targetKubernetes(in), nil
	}}
)

// hop is the Kubernetes version that a cluster upgrade is currently moving to.
type hop struct {
	To       string `json:"to"`
	ChildKey string `json:"key"` // the key of the child operation that does this hop
}

func (phase kubernetesPhase) newStep(o *Operations) workflow.Step {
	return workflow.Step{Name: phase.step, Do: func(ctx context.Context, run *workflow.Run) error { return o.runKubernetesHops(ctx, run, phase) }}
}

// requiredKubernetes returns the Kubernetes version that the cluster needs before its next Talos, or "" if it has it.
func (o *Operations) requiredKubernetes(ctx context.Context, req upgradeClusterRequest) (string, error) {
	talos, err := o.targetTalos(ctx, req)
	if needed := machineconfig.MinKubernetesForTalos(talos, req.Cluster.KubernetesVersion); err == nil && needed != req.Cluster.KubernetesVersion {
		return needed, nil
	}
	return "", err
}

// reachableTalosFilter returns a predicate for the Talos versions that the cluster can move to. More qualify if Kubernetes is
// upgraded too.
func reachableTalosFilter(req upgradeClusterRequest) func(talos string) bool {
	c, to := req.Cluster, req.Options.Kubernetes
	return func(talos string) bool {
		if to == "" {
			return machineconfig.CheckVersions(talos, c.KubernetesVersion) == nil
		}
		needed := machineconfig.MinKubernetesForTalos(talos, c.KubernetesVersion)
		return needed != "" && machineconfig.CheckVersions(c.TalosVersion, needed) == nil && (to == verb.Newest || machineconfig.CheckVersions(talos, to) == nil)
	}
}

// targetKubernetes returns the Kubernetes version that a cluster upgrade ends at, or "" if it leaves Kubernetes unchanged.
// verb.Newest means the default of the Talos that the cluster has by then.
func targetKubernetes(req upgradeClusterRequest) string {
	switch version := req.Options.Kubernetes; version {
	case "":
		return ""
	case verb.Newest:
		current := cmp.Or(req.Cluster.KubernetesUpgrade.Version, req.Cluster.KubernetesVersion)
		if to := machineconfig.DefaultKubernetesFor(req.Cluster.NextTalos()); fleet.IsOlder(current, to) {
			return to
		}
		return current
	default:
		return "v" + strings.TrimPrefix(version, "v")
	}
}

// nextHopRequest returns the request for the next minor on the way to version to.
func nextHopRequest(req upgradeClusterRequest, to string) kubernetesRequest {
	to = machineconfig.NextKubernetes(req.Cluster.KubernetesVersion, to)
	options := verb.KubernetesOptions{
		Confirmation: verb.Confirmation{Yes: true}, To: to, Prune: req.Options.Prune, AtOnce: req.Options.AtOnce,
	}
	return operation.Typed[verb.KubernetesOptions](req.ForChild(verb.Kubernetes.Kind, options))
}

// checkKubernetesTarget refuses a Kubernetes target that the cluster's future Talos does not support.
func (o *Operations) checkKubernetesTarget(ctx context.Context, req upgradeClusterRequest, talosVersion string) error {
	to := targetKubernetes(req)
	if fleet.IsNewerMinor(req.Cluster.KubernetesVersion, to) {
		return fleet.Errorf(fleet.Refused, "Kubernetes %s is older than %s, which %s runs", to, req.Cluster.KubernetesVersion, req.Cluster.Name).WithHint("specify that version or a later one: Kubernetes cannot be downgraded to an older minor version")
	}
	if err := machineconfig.CheckVersions(talosVersion, to); err != nil {
		return err
	}
	servers, err := o.rollouts.SelectServers(ctx, req.Request)
	if err != nil {
		return err
	}
	if err := o.layers.CheckKubernetesUpgrade(ctx, req.Cluster, servers, to); err != nil { // check now, not after Talos or some minors are upgraded
		return err
	}
	if req.Options.Talos != "" { // checked again after the Talos upgrade
		return nil
	}
	return o.checkUpgradeKubernetes(ctx, nextHopRequest(req, to))
}

// checkKubernetesBeforeTalos refuses a Talos target that needs a Kubernetes which the cluster's current Talos does not support.
func (o *Operations) checkKubernetesBeforeTalos(ctx context.Context, req upgradeClusterRequest, needed string) error {
	if err := o.checkExtensionsFitTarget(ctx, req.Request); err != nil { // Kubernetes never goes back
		return err
	}
	c := req.Cluster
	if err := machineconfig.CheckVersions(c.TalosVersion, needed); err != nil {
		return fleet.Errorf(fleet.Refused, "Talos %s needs Kubernetes %s, which Talos %s does not support", c.WantedTalos, needed, c.TalosVersion).
			WithHint("upgrade to an intermediate version first: --talos-version %s", machineconfig.MinTalosForKubernetes(c.TalosVersion, needed))
	}
	req.Cluster.WantedTalos = "" // Talos is upgraded later
	return o.checkUpgradeKubernetes(ctx, nextHopRequest(req, needed))
}

// kubernetesBeforeTalosQuestion describes the plan if Kubernetes must go first: its first hop in detail, then what follows.
func (o *Operations) kubernetesBeforeTalosQuestion(
	ctx context.Context, req upgradeClusterRequest, needed, talosVersion string,
) (q fleet.Question, err error) {
	to := targetKubernetes(req) // depends on the next Talos, so read it first
	req.Cluster.WantedTalos = ""
	first := nextHopRequest(req, needed)
	if q, err = o.upgradeKubernetesQuestion(ctx, first); err != nil {
		return q, err
	}
	firstHop := first.Options.To
	q.Text = fmt.Sprintf("Talos %s does not support Kubernetes %s, so Kubernetes is upgraded first. %s%s Then the nodes are upgraded to Talos %s, one at a time.%s",
		talosVersion, req.Cluster.KubernetesVersion, q.Text, o.describeLaterHops(firstHop, needed), talosVersion, o.describeLaterHops(needed, to))
	return q, nil
}

// kubernetesHopsQuestion describes the next Kubernetes hop in detail and lists the later ones.
func (o *Operations) kubernetesHopsQuestion(ctx context.Context, req upgradeClusterRequest) (q fleet.Question, err error) {
	to := targetKubernetes(req)
	first := nextHopRequest(req, to)
	if q, err = o.upgradeKubernetesQuestion(ctx, first); err != nil || q.Text == "" {
		return q, err
	}
	q.Text += o.describeLaterHops(first.Options.To, to)
	return q, nil
}

// describeKubernetesAfterTalos describes what changes in Kubernetes after the Talos upgrade, or returns "". The hops do not ask again.
func (o *Operations) describeKubernetesAfterTalos(ctx context.Context, req upgradeClusterRequest) (string, error) {
	hops := o.describeLaterHops(req.Cluster.KubernetesVersion, targetKubernetes(req))
	if hops == "" {
		q, err := o.manifestsQuestion(ctx, req.Request)
		return strings.TrimPrefix(q.Text, q.Title+" "), err
	}
	manifests, _, err := o.describeManifestSync(ctx, req.Request)
	return strings.TrimSpace(hops + " " + manifests), err
}

func (o *Operations) describeLaterHops(from, to string) string {
	var versions []string
	for version := from; fleet.IsOlder(version, to); {
		version = machineconfig.NextKubernetes(version, to)
		versions = append(versions, version)
	}
	if len(versions) == 0 {
		return ""
	}
	return fmt.Sprintf(" Further Kubernetes upgrades follow: %s. You can stop between them.", strings.Join(versions, ", then "))
}

// runKubernetesHops upgrades Kubernetes one minor at a time.
func (o *Operations) runKubernetesHops(ctx context.Context, run *workflow.Run, phase kubernetesPhase) error {
	h, err := phase.key.Get(run)
	if err != nil {
		return err
	}
	for {
		req, err := operation.TypedRequestOf[verb.UpgradeClusterOptions](ctx, o.Runner, run)
		if err != nil {
			return err
		}
		to, err := phase.target(o, ctx, req)
		if err != nil || to == "" && h.ChildKey == "" {
			return err
		}
		if h.ChildKey == "" {
			if err := o.LockVersions(ctx, run, req.Cluster); err != nil {
				return err
			}
			if err := o.rollouts.CheckPauseAndStop(ctx, run); err != nil {
				return err
			}
			h = hop{To: nextHopRequest(req, to).Options.To, ChildKey: fleet.NewID()}
			if err := phase.key.Set(ctx, run, h); err != nil {
				return err
			}
		}
		if err := o.runHop(ctx, run, req, h); err != nil {
			return err
		}
		if h.To == to {
			return nil
		}
		h = hop{}
		if err := phase.key.Set(ctx, run, h); err != nil {
			return err
		}
	}
}

// runHop starts the upgrade to one Kubernetes version and waits for it.
func (o *Operations) runHop(ctx context.Context, run *workflow.Run, req upgradeClusterRequest, h hop) error {
	options := nextHopRequest(req, h.To).Options
	options.To = h.To
	id, err := run.StartChild(ctx, workflow.Request{Kind: verb.Kubernetes.Kind, Key: h.ChildKey, ClusterID: req.Cluster.ID, Input: options})
	if fleet.KindOf(err) == fleet.Conflict {
		return o.Wait("the other Kubernetes upgrade to finish", operation.ChildPollInterval)
	}
	if err != nil {
		return err
	}
	op, err := o.Store.Operation(ctx, id)
	switch {
	case err != nil:
		return err
	case op.State == fleet.Succeeded:
		run.Log(ctx, "%s runs Kubernetes %s", req.Cluster.Name, h.To)
		if op.Outcome != "" {
			run.SetOutcome("Kubernetes " + h.To + ": " + op.Outcome)
		}
		return nil
	case op.State.IsFinal():
		return fleet.Errorf(fleet.Refused, "the upgrade to Kubernetes %s %s", h.To, operation.DescribeOutcome(op)).
			WithHint("see why: %s. To continue: %s", fleet.Command("operation show", id), operation.RetryCommand(run))
	case op.State == fleet.Asking:
		return o.Wait("your input on the upgrade to Kubernetes "+h.To+": "+fleet.Command("operation approve", id).Command,
			operation.WakeFallbackInterval)
	}
	return o.Wait("the upgrade to Kubernetes "+h.To, operation.WakeFallbackInterval)
}
