package recovery

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// podsTimeout is how long pods may take to get their volumes and images, before they are named.
const podsTimeout = 5 * time.Minute

// correctVolumes makes Kubernetes and Hetzner agree on the Cloud volumes, which may have moved since the snapshot.
func (rc *recoverer) correctVolumes(ctx context.Context, t task) error {
	return rc.withKubernetes(ctx, t, func(k *kube.Cluster, _ []kube.Node) error {
		claimed, err := k.CloudResources(ctx)
		if err != nil || len(claimed.Volumes) == 0 {
			return t.run.NotNeeded(err)
		}
		projects, _, err := rc.projectsOf(ctx, t.Cluster)
		if err != nil {
			return err
		}
		gone := slices.Clone(claimed.Volumes)
		for _, p := range projects {
			found, err := rc.correctVolumesOf(ctx, t, k, p, claimed.Volumes)
			if err != nil {
				return rc.WaitIfBusy(err, "Hetzner")
			}
			gone = slices.DeleteFunc(gone, func(id string) bool { return slices.Contains(found, id) })
		}
		for _, id := range gone {
			if claim := claimed.Claims[id]; claim != "" && len(projects) > 0 {
				t.run.Warn(ctx, "the volume of claim %s no longer exists at Hetzner. Its pods cannot start until you delete the claim", claim)
			}
		}
		return nil
	})
}

// correctVolumesOf returns the IDs among claimed that the project has.
func (rc *recoverer) correctVolumesOf(
	ctx context.Context, t task, k *kube.Cluster, p *cloudproject.Project, claimed []string,
) (found []string, err error) {
	// The CSI driver is at work meanwhile, so only what both lists of attachments say counts.
	before, err := k.Attachments(ctx)
	if err != nil {
		return nil, err
	}
	resources, err := p.Driver.Resources(ctx)
	if err != nil {
		return nil, err
	}
	after, err := k.Attachments(ctx)
	if err != nil {
		return nil, err
	}
	holders, err := rc.findHolders(ctx, t, p)
	if err != nil {
		return nil, err
	}

	isClaimed := func(r provider.Resource) bool { return r.Kind == provider.Volume && slices.Contains(claimed, r.ID) }
	for _, v := range lists.Filter(resources, isClaimed) {
		found = append(found, v.ID)
		if err := rc.relabel(ctx, t, p, v); err != nil {
			return nil, err
		}
		holder, isKnown := holders[v.ServerID]
		if v.ServerID != "" && !isKnown {
			continue // it may be a node that the manager cannot reach, or belong to another cluster
		}
		isOfHolder := func(a kube.Attachment) bool { return a.VolumeID == v.ID && a.Node == holder }
		for _, a := range after {
			if isStale := a.VolumeID == v.ID && a.IsAttached && !isOfHolder(a); isStale && slices.Contains(before, a) {
				if err := k.DeleteAttachment(ctx, a); err != nil {
					return nil, err
				}
			}
		}
		if v.ServerID != "" && !slices.ContainsFunc(slices.Concat(before, after), isOfHolder) {
			t.run.Log(ctx, "detaching %s from %s, where Kubernetes does not expect it", v.Title(), holder)
			if err := p.Driver.DetachVolume(ctx, v); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}

// findHolders returns the node names of the servers that write to no volume unless the restored etcd says so, by their
// provider IDs: their kubelets have restarted, or they are lost.
func (rc *recoverer) findHolders(ctx context.Context, t task, p *cloudproject.Project) (map[string]string, error) {
	servers, err := rc.Store.Servers(ctx, store.ServerFilter{AccountID: p.Account.ID, WithoutFacts: true})
	holders := map[string]string{}
	for _, s := range servers {
		isMember := s.Assignment.ClusterID == t.Cluster.ID && s.IsNode()
		wasDown := isMember && slices.Contains(t.Down, s.Hostname()) || s.IsLost() && s.Lost.ClusterID == t.Cluster.ID
		if isMember && !wasDown || wasDown && operation.IsConfirmedOff(ctx, rc.runner, s) {
			holders[s.ProviderID] = s.Hostname()
		}
	}
	return holders, err
}

// relabel gives the cluster a volume of its former record. A PersistentVolume can name any volume of the project, so one
// of another cluster or manager stays theirs.
func (rc *recoverer) relabel(ctx context.Context, t task, p *cloudproject.Project, v provider.Resource) error {
	labels, ownerID := provider.ClusterLabels(p.Manager, t.Cluster.ID), v.Labels[provider.ClusterLabel]
	if ownerID == "" || ownerID == t.Cluster.ID || v.Labels[provider.ManagerLabel] != p.Manager && !t.Options.PredecessorStopped {
		return nil
	}
	owner, err := rc.Store.Cluster(ctx, ownerID)
	if err != nil && fleet.KindOf(err) != fleet.NotFound {
		return err
	}
	if err == nil && !machineconfig.CAMatcher(&t.Cluster)(&owner) {
		return nil
	}
	t.run.Log(ctx, "%s now belongs to %s", v.Title(), t.Cluster.Name)
	return p.Driver.SetLabels(ctx, v, labels)
}

// reportApplications names the pods that do not get ready, and what is billed although the backup lacks it.
func (rc *recoverer) reportApplications(ctx context.Context, t task) error {
	return rc.withKubernetes(ctx, t, func(k *kube.Cluster, nodes []kube.Node) error {
		down := lists.Filter(nodes, func(n kube.Node) bool { return !n.Ready })
		pods, err := k.UnreadyPods(ctx, lists.Map(down, func(n kube.Node) string { return n.Name })...)
		if err != nil {
			return err
		}
		if len(pods) > 0 && len(down) < len(nodes) && rc.isWithin(t, podsTimeout) {
			return rc.Wait("pods to be ready: "+fleet.JoinTruncated(pods, 3), pollInterval)
		}
		if err := rc.reportResources(ctx, t, k); err != nil {
			return err
		}
		if pods, err = k.UnreadyPods(ctx); len(pods) > 0 {
			t.run.Warn(ctx, "these pods are not ready: %s", fleet.JoinTruncated(pods, maxNames))
			t.run.SetOutcome("Recovered, " + fleet.FormatCount(len(pods), "pod") + " not ready")
		}
		return err
	})
}

func (rc *recoverer) reportResources(ctx context.Context, t task, k *kube.Cluster) error {
	projects, _, err := rc.projectsOf(ctx, t.Cluster)
	for _, p := range projects {
		if err := reportNewBalancers(ctx, t, k, p); err != nil {
			return err
		}
		found, err := p.Unclaimed(ctx, operation.Workloads{Runner: rc.runner}, t.Cluster.ID, t.Cluster.Cloud.Network.ID)
		if err != nil {
			return err
		}
		for _, r := range found {
			t.run.Warn(ctx, "%s (%s) is not in the backup, and still costs %s per month. To delete it: %s",
				r.Title(), r.Detail, r.Monthly, fleet.Command("orphan delete", r.Name))
		}
	}
	return err
}

// reportNewBalancers names the Services of the backup whose load balancers had been deleted, and were created again.
func reportNewBalancers(ctx context.Context, t task, k *kube.Cluster, p *cloudproject.Project) error {
	claimed, err := k.CloudResources(ctx)
	if err != nil || len(claimed.Services) == 0 {
		return err
	}
	resources, err := p.Driver.Resources(ctx)
	for _, r := range resources {
		service, isClaimed := claimed.Services[r.Labels[provider.ServiceLabel]]
		if isClaimed && r.CreatedAt.After(t.run.Operation().CreatedAt) {
			t.run.Warn(ctx, "Service %s has a new load balancer at %s, for %s per month. Update its DNS records",
				service.Name, r.Address, r.Monthly)
			t.run.SetOutcome("Recovered, Service " + service.Name + " has a new address")
		}
	}
	return err
}
