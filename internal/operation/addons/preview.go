package addons

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/duplicate"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// PreviewAddon implements manage.Hooks.
func (p *Applier) PreviewAddon(
	ctx context.Context, c fleet.Cluster, a fleet.Addon, archive []byte,
) (client.AddonPlan, error) {
	if a.State != fleet.AddonRemoving {
		if err := duplicate.CheckIsOriginal(ctx, p.ops.Store, p.ops.Drivers, c); err != nil {
			return client.AddonPlan{}, err
		}
	}
	if c.BootstrappedAt.IsZero() {
		r, err := p.render(ctx, nil, c, a, archive)
		out := client.AddonPlan{Notes: []string{"The add-on is applied when the cluster is bootstrapped."}}
		if a.Name == client.AddonCilium {
			out.Notes = append(out.Notes, "Cilium requires the recipes cni-none and no-kube-proxy.")
		}
		for _, manifest := range r.manifests {
			out.Objects = append(out.Objects, client.AddonObject{Name: kube.RefOf(manifest, "").String(), Action: "create"})
		}
		return out, err
	}

	k, err := p.ops.Kubernetes(ctx, c.ID)
	if err != nil {
		return client.AddonPlan{}, err
	}
	defer k.Close()
	plan, err := p.plan(ctx, k, c, a, archive)
	if err != nil {
		return client.AddonPlan{}, err
	}
	out := plan.describe()
	if a.State == fleet.AddonRemoving && a.Token != "" && !plan.isTakenOver {
		resources, err := k.CloudResources(ctx)
		out.Notes = append(out.Notes, billingNotes(a, resources)...)
		return out, err
	}
	return out, nil
}

func (p *plan) describe() (out client.AddonPlan) {
	for _, o := range p.wanted {
		change := client.AddonObject{Name: o.String(), Action: "update", Before: o.drift.Before, After: o.drift.After}
		if o.drift.New {
			change = client.AddonObject{Name: o.String(), Action: "create"}
		}
		if !o.drift.Empty() {
			out.Objects = append(out.Objects, change)
		}
	}
	for _, o := range p.obsolete {
		change := client.AddonObject{Name: o.String(), Action: "delete"}
		if o.keptBecause != "" {
			change.Action = "keep"
			out.Notes = append(out.Notes, o.String()+" is kept: "+o.keptBecause+".")
		}
		out.Objects = append(out.Objects, change)
	}
	return out
}

// billingNotes names what a removed controller leaves behind at Hetzner.
func billingNotes(a fleet.Addon, resources kube.CloudResources) []string {
	const maxNames = 20
	var services []string
	for _, s := range resources.Services {
		services = append(services, s.Name)
	}
	slices.Sort(services)

	switch {
	case a.Name == client.AddonCloudController && len(services) > 0:
		return []string{"The load balancers of these Services stay billed, and their targets are no longer updated: " +
			fleet.JoinTruncated(services, maxNames) + ". To avoid that, delete the Services first."}
	case a.Name == client.AddonCSI && len(resources.Volumes) > 0:
		return []string{"These Hetzner volumes stay billed, and new pods cannot mount them: " +
			fleet.JoinTruncated(resources.Volumes, maxNames) + "."}
	}
	return nil
}
