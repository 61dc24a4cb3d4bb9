package node

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

func (o *Operations) workloads() operation.Workloads { return operation.Workloads{Runner: o.Runner} }

// stopOf returns what an operation does to its node. Only its plan knows whether an encryption deletes data.
func stopOf(req operation.Request) kube.Stop {
	stop := kube.Stop{Node: req.Server.Hostname(), Fate: kube.Restarts}
	switch options := req.Options.(type) {
	case verb.DrainOptions:
		stop.Fate = kube.KeepsRunning
	case verb.DestroyOptions, verb.LeaveOptions, verb.ReplaceOptions:
		stop.Fate = kube.Leaves
	case verb.ResetOptions:
		if stop.Fate = kube.LosesDisks; options.DeletesConfig() {
			stop.Fate = kube.Leaves
		}
	}
	return stop
}

// assess returns the effect of a stop for a plan, and adds its losses to that plan.
func (o *Operations) assess(ctx context.Context, req operation.Request, stop kube.Stop) (kube.Impact, error) {
	k, err := o.Kubernetes(ctx, req.Cluster.ID)
	if err != nil {
		return kube.Impact{}, err
	}
	defer k.Close()

	var snapshot *kube.DrainSnapshot
	if req.IsChild && stop.Fate < kube.LosesDisks { // its rollout's plan has counted the free resources
		snapshot, err = k.NodeSnapshot(ctx, stop.Node)
	} else {
		snapshot, err = k.DrainSnapshot(ctx)
	}
	if err != nil {
		return kube.Impact{}, err
	}
	impact := snapshot.Assess(stop)
	req.NameLosses(impact.Losses())
	if !needsDrain(req) {
		return impact, nil
	}
	return impact, k.TryEvictions(ctx, impact)
}

// wrapPodListError adds a hint to an Unavailable error from listing a node's pods.
func wrapPodListError(req operation.Request, err error) error {
	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	return fleet.Errorf(fleet.Unavailable, "cannot list the pods to evict from the Kubernetes API: %w", err).
		WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).
		WithHint("check the control planes: %s. To skip the drain: %s",
			fleet.Command("cluster health", req.Cluster.Name), commandWithFlag(req, "--pods=stop"))
}

// previewPods describes what will happen to the node's pods and volumes, for the confirmation question.
func (o *Operations) previewPods(ctx context.Context, req operation.Request, stop kube.Stop) (string, error) {
	if !needsDrain(req) {
		return podsStopText + o.previewClaims(ctx, req, stop), nil
	}
	if err := o.checkNodeNameIfUp(ctx, req); err != nil {
		return "", err
	}
	impact, err := o.assess(ctx, req, stop)
	return impact.Describe(), wrapPodListError(req, err)
}

const podsStopText = "It is not drained: its pods stop, and start again when it is back."

// previewClaims names, with a leading space, the volumes that are lost with a node that is not drained. Such an operation
// must work without Kubernetes.
func (o *Operations) previewClaims(ctx context.Context, req operation.Request, stop kube.Stop) string {
	if stop.Fate < kube.LosesDisks || req.Cluster.BootstrappedAt.IsZero() {
		return ""
	}
	var impact kube.Impact
	err := o.Prober.Query(ctx, func(ctx context.Context) (err error) {
		impact, err = o.assess(ctx, req, stop)
		return err
	})
	if err != nil {
		return req.Warn("Kubernetes did not answer, so it is unknown which volumes depend on it.")
	}
	return req.Warn(impact.DescribeClaims()...)
}

// addPodPreviews appends the result of previewPods to each node of a rollout that will go down.
func (o *Operations) addPodPreviews(ctx context.Context, req operation.Request, due []rollout.PlannedNode) error {
	if err := o.checkNodeNames(ctx, due); err != nil {
		return err
	}
	var snapshot *kube.DrainSnapshot
	for i := range due {
		p := &due[i]
		switch {
		case !p.GoesDown:
		case !needsDrain(p.Request):
			p.Summary = strings.TrimSpace(p.Summary + " " + podsStopText)
		default:
			if snapshot == nil {
				var err error
				if snapshot, err = o.workloads().DrainSnapshot(ctx, req.Cluster); err != nil {
					return wrapPodListError(p.Request, err)
				}
			}
			stop := stopOf(p.Request)
			if p.DeletesData {
				stop.Fate = kube.LosesDisks
			}
			p.Summary = strings.TrimSpace(p.Summary + " " + snapshot.Assess(stop).Describe())
		}
	}
	return nil
}
