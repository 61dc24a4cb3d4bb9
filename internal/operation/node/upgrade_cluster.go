package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type upgradeClusterRequest = operation.TypedRequest[verb.UpgradeClusterOptions]

func (o *Operations) upgradeClusterDefinition() operation.Definition {
	series := o.upgradeRollout()
	return operation.Definition{
		Verb: verb.UpgradeCluster, OnCancel: cancelChildren,
		TextChanges: operation.TypedPreview(o.previewClusterManifestChanges),
		RetryPoint: func(ctx context.Context, op fleet.Operation, s fleet.Server) (string, []workflow.Edit, error) {
			if op.Step == phaseBeforeTalos.step || op.Step == phaseAfterTalos.step {
				if err := o.checkHopStillWanted(ctx, op); err != nil {
					return "", nil, err
				}
				return "", workflow.Clear(phaseBeforeTalos.key, phaseAfterTalos.key), o.rollouts.ClearPauseAndStop(ctx, op.ID)
			}
			return o.rollouts.RetryPointFunc(series)(ctx, op, s)
		},
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.UpgradeClusterOptions
			err := run.Input(&options)
			if options.Kubernetes != "" && options.Talos == "" {
				return []workflow.Step{phaseAfterTalos.newStep(o)}, err
			}
			steps := slices.Concat(
				[]workflow.Step{{Name: "note the version", Do: operation.TypedStep(o.Runner, o.recordTargetTalos)}},
				o.rollouts.Steps(series, "upgrade one after the other"),
				[]workflow.Step{{Name: "note what it runs", Do: operation.TypedStep(o.Runner, o.clearReachedTalosTarget)}},
			)
			if options.Kubernetes != "" {
				steps = slices.Concat([]workflow.Step{phaseBeforeTalos.newStep(o)}, steps, []workflow.Step{phaseAfterTalos.newStep(o)})
			}
			return steps, err
		},
		Precheck:     operation.TypedCheck(o.checkUpgradeCluster),
		Confirmation: operation.TypedPreview(o.upgradeClusterQuestion),
	}
}

func (o *Operations) checkUpgradeCluster(ctx context.Context, req upgradeClusterRequest) (err error) {
	options := req.Options
	if options.Kubernetes != "" && options.Talos == "" {
		return o.checkKubernetesTarget(ctx, req, req.Cluster.TalosVersion)
	}
	if req.Cluster.WantedTalos, err = o.targetTalos(ctx, req); err != nil {
		return err
	}
	if options.Kubernetes != "" {
		if err := o.checkKubernetesTarget(ctx, req, req.Cluster.WantedTalos); err != nil {
			return err
		}
		if needed, err := o.requiredKubernetes(ctx, req); err != nil {
			return err
		} else if needed != "" {
			return o.checkKubernetesBeforeTalos(ctx, req, needed)
		}
	}
	return o.rollouts.Precheck(ctx, req.Request, o.upgradeRollout())
}

func (o *Operations) upgradeClusterQuestion(ctx context.Context, req upgradeClusterRequest) (q fleet.Question, err error) {
	options := req.Options
	if options.Kubernetes != "" && options.Talos == "" {
		return o.kubernetesHopsQuestion(ctx, req)
	}
	if req.Cluster.WantedTalos, err = o.targetTalos(ctx, req); err != nil {
		return q, err
	}
	if options.Kubernetes != "" {
		if needed, err := o.requiredKubernetes(ctx, req); err != nil {
			return q, err
		} else if needed != "" {
			return o.kubernetesBeforeTalosQuestion(ctx, req, needed, req.Cluster.WantedTalos)
		}
	}
	q, err = o.rollouts.ConfirmationQuestion(ctx, req.Request, o.upgradeRollout(), upgradeClusterTitle(req), o.addPodPreviews)
	if err != nil || options.Kubernetes == "" {
		return q, err
	}
	later, err := o.describeKubernetesAfterTalos(ctx, req)
	if later != "" {
		q.Text, q.Answers = strings.TrimSpace(cmp.Or(q.Text, q.Title)+" "+later), []string{req.Cluster.Name}
		req.UpdatePlan(func(plan *operation.NodePlan) { plan.Notes = append(plan.Notes, later) })
	}
	return q, err
}

func (o *Operations) upgradeRollout() rollout.Spec {
	return rollout.Spec{
		Verb: verb.Upgrade, CompareStep: "choose the nodes", InstallStep: "install Talos",
		UpToDateText: "already run that Talos version", RecompareOnRetry: true,
		Preview:      rollout.TypedPreview(o.previewUpgrade),
		RunsNewImage: o.runsNewImage,
		Options:      rollout.TypedOptions(verb.UpgradeClusterOptions.NodeOptions),
	}
}

// upgradeClusterTitle returns the title of the question, with a %s for the number of nodes.
func upgradeClusterTitle(req upgradeClusterRequest) string {
	if keepsTalosVersions(req) {
		return fmt.Sprintf("Apply the saved schematic and extensions to %%s of %s?", req.Cluster.Name)
	}
	return fmt.Sprintf("Upgrade %%s of %s to Talos %s?", req.Cluster.Name, req.Cluster.WantedTalos)
}

func keepsTalosVersions(req upgradeClusterRequest) bool {
	return req.Options.Talos == verb.Current
}

// targetTalos returns the Talos version for the cluster: the requested one, else the one already wanted, else the newest that
// supports its Kubernetes.
func (o *Operations) targetTalos(ctx context.Context, req upgradeClusterRequest) (string, error) {
	c := req.Cluster
	wanted := req.Options.Talos
	switch wanted {
	case verb.Current:
		return c.TalosVersion, nil
	case "", verb.Newest:
		wanted = c.WantedTalos
	}
	if wanted != "" {
		if err := machineconfig.CheckTalosVersion(wanted); err != nil {
			return "", err
		}
		return normalizeRelease(wanted, "--talos-version")
	}
	newest, err := o.NewestTalos(ctx, c, machineconfig.NewestTalos(), reachableTalosFilter(req))
	if err != nil {
		return "", fleet.Errorf(fleet.KindOf(err), "%w", err).WithHint("specify the version: %s", fleet.Command(verb.UpgradeCluster.Command(), c.Name, "--talos-version", machineconfig.NewestTalos()))
	}
	return cmp.Or(newest, c.TalosVersion), nil
}

// recordTargetTalos records the cluster's target version before any node runs it, so that pages and new nodes know it during the upgrade.
func (o *Operations) recordTargetTalos(ctx context.Context, run *workflow.Run, req upgradeClusterRequest) error {
	if err := o.LockVersions(ctx, run, req.Cluster); err != nil || keepsTalosVersions(req) {
		return err
	}
	to, err := o.targetTalos(ctx, req)
	if err != nil {
		return err
	}
	run.Log(ctx, "the target version of %s is Talos %s", req.Cluster.Name, to)
	if to == req.Cluster.WantedTalos {
		return nil
	}
	previous := req.Cluster
	req.Cluster.WantedTalos = to
	if err := o.Store.PatchCluster(ctx, previous, req.Cluster); err != nil {
		return err
	}
	return o.Audit(ctx, run.Operation().Actor, "cluster.talos", "cluster", req.Cluster.ID, req.Cluster.Name+" now targets Talos "+to)
}

// clearReachedTalosTarget clears the wanted Talos version if the record already has it.
func (o *Operations) clearReachedTalosTarget(ctx context.Context, run *workflow.Run, req upgradeClusterRequest) error {
	c := req.Cluster
	if keepsTalosVersions(req) || c.WantedTalos != c.TalosVersion {
		return nil
	}
	updated := c
	updated.WantedTalos = ""
	return o.Store.PatchCluster(ctx, c, updated)
}

// previewUpgrade describes the upgrade of one node. A node that already runs a later Talos is left alone.
func (o *Operations) previewUpgrade(ctx context.Context, _ any, req upgradeRequest) (rollout.Change, error) {
	if req.Options.To != verb.Current && fleet.IsOlder(req.Cluster.WantedTalos, req.Server.TalosVersion) {
		return rollout.Change{UpToDate: true}, nil
	}
	u, err := o.planUpgrade(ctx, req.Request)
	if err != nil {
		return rollout.Change{}, err
	}
	return u.rolloutChange(), nil
}

func (u upgradePlan) rolloutChange() rollout.Change {
	change := rollout.Change{UpToDate: u.UpToDate, GoesDown: true, NeedsAnotherRound: u.FinalVersion != ""}
	if len(u.Own) > 0 {
		change.NewImage = operation.InstallerID(u.installerSpec())
	}
	if to := cmp.Or(u.FinalVersion, u.To); to == u.From { // only the schematic or own extensions change
		change.Summary = fmt.Sprintf("Talos %s is reinstalled.", to)
	} else {
		change.Summary = fmt.Sprintf("Talos %s is upgraded to %s.", u.From, to)
	}
	change.Summary += operation.JoinSentences(u.ownChanges.sentences())
	if change.NeedsAnotherRound {
		change.Notes = append(change.Notes, fmt.Sprintf("All nodes are upgraded to Talos %s first.", u.To))
	}
	if u.ColdBoot {
		change.Notes = append(change.Notes, "The first node of each hardware model reboots through its firmware, which takes a few minutes.")
	}
	u.To, u.FinalVersion, u.ColdBoot = cmp.Or(u.FinalVersion, u.To), "", false
	change.Warnings = u.risks()
	change.Notes = slices.Concat(change.Notes, change.Warnings, u.notes())
	return change
}
