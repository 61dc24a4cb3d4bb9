package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Talos creates the objects that its machine config describes, and leaves them alone when they are there: CoreDNS, flannel and others stay as they were
// when the cluster began. An upgrade brings them up to date. What the machine config has no more, it deletes only if a person wants that.

// manifests are those of the first control plane that answers.
func (o *Operations) manifests(ctx context.Context, cluster fleet.Cluster) ([]map[string]any, error) {
	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return nil, err
	}
	var problems []error
	for _, s := range planes {
		all, _, err := o.manifestsOn(ctx, cluster, s)
		if err == nil {
			return all, nil
		}
		problems = append(problems, err)
	}
	return nil, errors.Join(problems...)
}

// manifestsOn are those of one control plane, and from where it fetches some of them.
func (o *Operations) manifestsOn(ctx context.Context, cluster fleet.Cluster, s fleet.Server) (all []map[string]any, from string, err error) {
	node, err := o.ConnectWith(ctx, &cluster, s)
	if err != nil {
		return nil, "", err
	}
	defer node.Close()
	err = talos.Look(ctx, func(ctx context.Context) (err error) {
		if all, err = node.Manifests(ctx); err == nil {
			from, err = node.FetchesManifests(ctx)
		}
		return err
	})
	return all, from, err
}

// eachManifest applies the manifests of a cluster, or only looks what that would change. One that cannot be applied keeps nobody from the others.
func (o *Operations) eachManifest(ctx context.Context, cluster fleet.Cluster, dry bool, told func(kube.Drift, error)) error {
	all, err := o.manifests(ctx, cluster)
	if err != nil {
		return err
	}
	k, err := o.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	for _, manifest := range all {
		d, err := k.ApplyManifest(ctx, manifest, dry)
		if fleet.KindOf(err) == fleet.Unavailable {
			return err
		}
		if err != nil || !d.Empty() {
			hidden, unread := diff.NewRedactor(d.JSON...) // passwords stand in other objects than Secrets, too
			if unread != nil {
				return unread
			}
			d.Before, d.After = hidden.Lines(d.Before), hidden.Lines(d.After)
			if err != nil {
				err = fleet.Errorf(fleet.KindOf(err), "%s", hidden.String(talos.ErrorText(err)))
			}
			told(d, err)
		}
	}
	return nil
}

// leftovers are the objects that Talos has made, and no control plane has in its machine config any more. All have to say so. Where manifests are fetched,
// one that is missing may only not have come: then nothing may be deleted.
func (o *Operations) leftovers(ctx context.Context, cluster fleet.Cluster, k *kube.Cluster) ([]kube.Leftover, error) {
	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return nil, err
	}
	var manifests []map[string]any
	from := ""
	for _, s := range planes {
		own, fetched, err := o.manifestsOn(ctx, cluster, s)
		if err != nil {
			return nil, err
		}
		if len(own) == 0 { // it starts, and has none yet
			return nil, nil
		}
		manifests, from = append(manifests, own...), cmp.Or(from, fetched)
	}
	all, err := k.Leftovers(ctx, manifests)
	for i := range all {
		if from != "" && all[i].KeepReason == "" {
			all[i].KeepReason = "it may be one of those that are fetched from " + from
		}
	}
	return all, err
}

// staleManifests are the objects that differ from their manifests now, for who looks before the upgrade, and those that it deletes.
func (o *Operations) staleManifests(ctx context.Context, in operation.Request) (all []operation.TextChange, err error) {
	err = o.eachManifest(ctx, in.Cluster, true, func(d kube.Drift, err error) {
		text := operation.TextChange{Name: d.Object, Was: strings.Join(d.Before, "\n"), Is: strings.Join(d.After, "\n")}
		if err != nil {
			text.Is = "it stays as it is: " + talos.ErrorText(err)
		}
		all = append(all, text)
	})
	if err != nil || !prunes(in) {
		return all, err
	}
	k, err := o.Kubernetes(ctx, in.Cluster.ID)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	left, err := o.leftovers(ctx, in.Cluster, k)
	for _, l := range left {
		if l.KeepReason != "" {
			continue
		}
		hidden, err := diff.NewRedactor(l.JSON)
		if err != nil {
			return nil, err
		}
		all = append(all, operation.TextChange{Name: l.Object + " is deleted", Was: strings.Join(hidden.Lines(l.Lines), "\n")})
	}
	return all, err
}

func prunes(in operation.Request) bool {
	switch options := in.Options.(type) {
	case verb.KubernetesOptions:
		return options.Prune
	case verb.UpgradeClusterOptions:
		return options.Prune
	}
	return false
}

// onTheWay is staleManifests for an upgrade of a cluster, which may leave Kubernetes as it is.
func (o *Operations) onTheWay(ctx context.Context, in operation.Request) ([]operation.TextChange, error) {
	if wantedKubernetes(in) == "" {
		return nil, nil
	}
	return o.staleManifests(ctx, in)
}

// applyManifests brings the objects up to date.
func (o *Operations) applyManifests(ctx context.Context, run *workflow.Run) error {
	in, _, err := o.wantedUpgrade(ctx, run)
	if err != nil {
		return err
	}
	err = o.eachManifest(ctx, in.Cluster, false, func(d kube.Drift, err error) {
		switch {
		case err != nil:
			run.Warn(ctx, "%s stays as it is: %s", d.Object, talos.ErrorText(err))
		case d.New:
			run.Log(ctx, "%s is new", d.Object)
		default:
			run.Log(ctx, "%s has changed: %s", d.Object, changedTo(d))
		}
	})
	if err != nil || !prunes(in) {
		return err
	}
	k, err := o.Kubernetes(ctx, in.Cluster.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	left, err := o.leftovers(ctx, in.Cluster, k)
	for _, l := range left {
		if l.KeepReason != "" {
			run.Warn(ctx, "%s is in no machine config any more, and stays: %s", l.Object, l.KeepReason)
			continue
		}
		if err := k.DeleteLeftover(ctx, l); err != nil {
			return err
		}
		run.Log(ctx, "%s is deleted: no machine config has it any more", l.Object)
	}
	return err
}

func changedTo(d kube.Drift) string {
	if len(d.After) == 0 {
		return fmt.Sprintf("%s left out", fleet.JoinTruncated(d.Before, mostNames))
	}
	return fleet.JoinTruncated(d.After, mostNames)
}
