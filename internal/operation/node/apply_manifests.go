package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	manifestPollInterval = 10 * time.Second
	manifestTimeout      = 2 * time.Minute // covers Talos' retry interval for manifests that failed before
)

func (plan applyPlan) changesManifests() bool {
	isManifest := func(change string) bool { return strings.Contains(change, "Manifest") }
	return slices.ContainsFunc(plan.Prediction.ChangesWithEffect(diff.NewObjects), isManifest)
}

// verifyManifests waits until Talos has created the objects of changed manifests. Talos accepts a config whose
// manifests fail, and only logs the error.
func (o *Operations) verifyManifests(ctx context.Context, run *workflow.Run, req operation.Request, state applyState) error {
	if !state.Manifests || req.Cluster.BootstrappedAt.IsZero() {
		return nil
	}
	what := "Talos on " + req.Server.Name + " to apply its manifests"
	if o.Now().Sub(state.SentAt) < o.Paced(configEffectDelay) {
		return o.Wait(what, servicePollInterval)
	}
	status, err := o.InspectManifests(ctx, req.Cluster, req.Server)
	why := status.Failure
	switch {
	case err != nil && state.WasUnhealthy: // the config may be a step in a repair; logApplyOutcome warns
		return nil
	case err != nil:
		why = talos.ErrorText(err)
	case status.Pending != "":
		why = status.Pending + " does not exist yet"
	case why == "":
		return nil
	}
	return o.WaitAtMost(what+": "+why, manifestPollInterval, manifestTimeout).
		WithHint("the node has the new config. Fix or remove the manifest's patch, then: %s", operation.RetryCommand(run))
}

// warnOfManifestDrift names the objects that an apply leaves unchanged, because Talos never updates or deletes one.
func (o *Operations) warnOfManifestDrift(ctx context.Context, run *workflow.Run, req operation.Request) error {
	manifests, _, err := o.fetchManifestsFrom(ctx, req.Cluster, req.Server)
	if err != nil {
		return err
	}
	k, err := o.Kubernetes(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	defer k.Close()

	var changed, removed []string
	for _, manifest := range manifests {
		d, err := operation.ApplyManifest(ctx, k, manifest, kube.ApplyOptions{DryRun: true})
		if fleet.KindOf(err) == fleet.Unavailable {
			return err
		}
		if err != nil || !d.Empty() {
			changed = append(changed, nameDrift(d))
		}
	}
	version := "--kubernetes-version=" + req.Cluster.KubernetesVersion // without it, the command may upgrade
	if len(changed) > 0 {
		run.Warn(ctx, "these objects differ from their manifests, and Talos does not update them: %s. To sync them: %s",
			fleet.JoinTruncated(changed, maxNamesInPlan), fleet.Command("cluster kubernetes", req.Cluster.Name, version))
	}
	leftovers, err := k.Leftovers(ctx, manifests)
	for _, l := range leftovers {
		if l.KeepReason == "" {
			removed = append(removed, l.Object)
		}
	}
	if len(removed) > 0 {
		run.Warn(ctx, "these objects are no longer in a manifest, and Talos does not delete them: %s. To prune them: %s",
			fleet.JoinTruncated(removed, maxNamesInPlan), fleet.Command("cluster kubernetes", req.Cluster.Name, version, "--prune"))
	}
	return err
}
