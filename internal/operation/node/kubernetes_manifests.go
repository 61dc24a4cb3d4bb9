package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Talos creates the objects that its machine config describes but never updates them, so CoreDNS, flannel and others stay as
// they were at bootstrap. An upgrade updates them, unless another tool has changed them.
// It deletes objects that the config no longer has only on request.

// fetchManifests returns the manifests of the first control plane that answers.
func (o *Operations) fetchManifests(ctx context.Context, cluster fleet.Cluster) ([]map[string]any, error) {
	controlPlanes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return nil, err
	}
	var problems []error
	for _, s := range controlPlanes {
		all, _, err := o.fetchManifestsFrom(ctx, cluster, s)
		if err == nil {
			return all, nil
		}
		problems = append(problems, err)
	}
	return nil, errors.Join(problems...)
}

// fetchManifestsFrom returns one control plane's manifests, and the URL from which it downloads some of them, if any.
func (o *Operations) fetchManifestsFrom(ctx context.Context, cluster fleet.Cluster, s fleet.Server) (all []map[string]any, remoteURL string, err error) {
	err = o.WithClusterNode(ctx, &cluster, s, func(ctx context.Context, node *talos.Node) (err error) {
		if all, err = node.Manifests(ctx); err == nil {
			remoteURL, err = node.RemoteManifestURL(ctx)
		}
		return err
	})
	return all, remoteURL, err
}

// syncManifests applies the cluster's manifests and calls report for each that differs or fails. A failed manifest does not stop
// the others.
func (o *Operations) syncManifests(ctx context.Context, cluster fleet.Cluster, opts kube.ApplyOptions, report func(kube.Drift, error)) error {
	all, err := o.fetchManifests(ctx, cluster)
	if err != nil {
		return err
	}
	k, err := o.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	for _, manifest := range all {
		d, err := operation.ApplyManifest(ctx, k, manifest, opts)
		if fleet.KindOf(err) == fleet.Unavailable {
			return err
		}
		if err != nil || !d.Empty() {
			report(d, err)
		}
	}
	return nil
}

// findLeftovers returns the objects that Talos created and that no control plane's machine config has any more. All control
// planes must answer. If manifests are downloaded, a missing one may just have failed to arrive, so nothing may be deleted.
func (o *Operations) findLeftovers(ctx context.Context, cluster fleet.Cluster, k *kube.Cluster) ([]kube.Leftover, error) {
	controlPlanes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return nil, err
	}
	var manifests []map[string]any
	remoteURL := ""
	for _, s := range controlPlanes {
		nodeManifests, nodeURL, err := o.fetchManifestsFrom(ctx, cluster, s)
		if err != nil {
			return nil, err
		}
		if len(nodeManifests) == 0 { // it is starting and has none yet
			return nil, nil
		}
		manifests, remoteURL = append(manifests, nodeManifests...), cmp.Or(remoteURL, nodeURL)
	}
	all, err := k.Leftovers(ctx, manifests)
	for i := range all {
		if remoteURL != "" && all[i].KeepReason == "" {
			all[i].KeepReason = "it may come from the manifest at " + remoteURL
		}
	}
	return all, err
}

// previewManifestChanges returns, for a dry run, the objects that differ from their manifests and the objects that the upgrade
// would delete.
func (o *Operations) previewManifestChanges(ctx context.Context, req operation.Request) (all []client.TextChange, err error) {
	err = o.syncManifests(ctx, req.Cluster, kube.ApplyOptions{DryRun: true}, func(d kube.Drift, err error) {
		text := client.TextChange{Name: nameDrift(d), Was: strings.Join(d.Before, "\n"), Is: strings.Join(d.After, "\n")}
		if err != nil {
			text.Is = "left unchanged: " + talos.ErrorText(err)
		} else if len(d.ChangedBy) > 0 && !forcesConflicts(req) {
			text.Is = "skipped. With --force-conflicts:\n" + text.Is
		}
		all = append(all, text)
	})
	if err != nil || !wantsPrune(req) {
		return all, err
	}
	k, err := o.Kubernetes(ctx, req.Cluster.ID)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	leftovers, err := o.findLeftovers(ctx, req.Cluster, k)
	for _, l := range leftovers {
		if l.KeepReason != "" {
			continue
		}
		redactor, err := diff.NewRedactor(l.JSON)
		if err != nil {
			return nil, err
		}
		all = append(all, client.TextChange{Name: l.Object + " is deleted", Was: strings.Join(redactor.Lines(l.FieldLines), "\n")})
	}
	return all, err
}

func wantsPrune(req operation.Request) bool {
	switch options := req.Options.(type) {
	case verb.KubernetesOptions:
		return options.Prune
	case verb.UpgradeClusterOptions:
		return options.Prune
	}
	return false
}

func forcesConflicts(req operation.Request) bool {
	options, _ := req.Options.(verb.KubernetesOptions)
	return options.ForceConflicts
}

// previewClusterManifestChanges is like previewManifestChanges for a cluster upgrade, which may leave Kubernetes unchanged.
func (o *Operations) previewClusterManifestChanges(
	ctx context.Context, req upgradeClusterRequest,
) ([]client.TextChange, error) {
	if targetKubernetes(req) == "" {
		return nil, nil
	}
	return o.previewManifestChanges(ctx, req.Request)
}

// applyManifests updates the objects that Talos created and, if requested, deletes the leftovers.
func (o *Operations) applyManifests(ctx context.Context, run *workflow.Run) error {
	req, _, err := o.loadKubernetesUpgrade(ctx, run)
	if err != nil {
		return err
	}
	unsynced := 0
	err = o.syncManifests(ctx, req.Cluster, kube.ApplyOptions{ForceConflicts: forcesConflicts(req)}, func(d kube.Drift, err error) {
		switch {
		case err != nil:
			unsynced++
			run.Warn(ctx, "%s is left unchanged: %s", d.Object, talos.ErrorText(err))
		case len(d.ChangedBy) > 0 && !forcesConflicts(req):
			unsynced++
			run.Warn(ctx, "%s differs from its manifest, and is skipped. To overwrite it: %s", nameDrift(d),
				fleet.Command("cluster kubernetes", req.Cluster.Name, "--kubernetes-version="+req.Cluster.KubernetesVersion, "--force-conflicts"))
		case d.New:
			run.Log(ctx, "created %s", d.Object)
		default:
			run.Log(ctx, "updated %s: %s", d.Object, describeDrift(d))
		}
	})
	if unsynced > 0 && run.Operation().Outcome == "" { // skipped nodes matter more
		run.SetOutcome(fmt.Sprintf("Done, objects not synced: %d", unsynced))
	}
	if err != nil || !wantsPrune(req) {
		return err
	}
	k, err := o.Kubernetes(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	leftovers, err := o.findLeftovers(ctx, req.Cluster, k)
	for _, l := range leftovers {
		if l.KeepReason != "" {
			run.Warn(ctx, "%s is no longer in any machine config, but is kept: %s", l.Object, l.KeepReason)
			continue
		}
		if err := k.DeleteLeftover(ctx, l); err != nil {
			return err
		}
		run.Log(ctx, "pruned %s: it is no longer in any machine config", l.Object)
	}
	return err
}

// nameDrift names the object, with the other tools that changed it.
func nameDrift(d kube.Drift) string {
	if len(d.ChangedBy) == 0 {
		return d.Object
	}
	return d.Object + " (changed by " + strings.Join(d.ChangedBy, ", ") + ")"
}

func describeDrift(d kube.Drift) string {
	if len(d.After) == 0 {
		return fmt.Sprintf("%s removed", fleet.JoinTruncated(d.Before, maxNamesInSentence))
	}
	return fleet.JoinTruncated(d.After, maxNamesInSentence)
}
