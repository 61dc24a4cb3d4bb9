package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// upgradeKubernetesQuestion describes the plan: what is upgraded in which order, what restarts, how long it takes, and what
// cannot be undone.
func (o *Operations) upgradeKubernetesQuestion(ctx context.Context, req kubernetesRequest) (q fleet.Question, err error) {
	u, err := resolveKubernetesUpgrade(req)
	if err != nil {
		return q, err
	}
	if u.From == u.To && req.Cluster.KubernetesUpgrade.Version == "" {
		due, unreachable, err := o.rollouts.PlanNodes(ctx, req.Request, o.kubernetesSeries())
		if err != nil {
			return q, err
		}
		if len(due)+len(unreachable) == 0 {
			return o.manifestsQuestion(ctx, req.Request)
		}
	}
	servers, err := o.rollouts.SelectServers(ctx, req.Request)
	if err != nil {
		return q, err
	}
	controlPlanes := slices.DeleteFunc(slices.Clone(servers), func(s fleet.Server) bool { return s.Assignment.Role != fleet.ControlPlane })

	q = fleet.Question{Title: kubernetesTitle(req.Cluster, u), Answers: []string{req.Cluster.Name}}
	text := []string{
		q.Title, "All nodes pull the images first.",
		fmt.Sprintf("Then the API servers, controller managers and schedulers restart one at a time: %s.", fleet.JoinTruncated(fleet.ServerNames(controlPlanes), maxNamesInPlan)),
		fmt.Sprintf("Then the kubelets: %s.", fleet.JoinTruncated(fleet.ServerNames(servers), maxNamesInPlan)),
		"No node reboots, and pods stay where they are.",
	}
	if len(controlPlanes) == 1 {
		const warning = "There is one control plane: the Kubernetes API is unavailable while its API server restarts."
		req.Warn(warning)
		text = append(text, warning)
	}
	if estimate := estimateKubernetesUpgrade(req.Request, len(controlPlanes), len(servers)); estimate != "" {
		text = append(text, estimate)
	}
	removed, err := o.describeRemovedAPIUses(ctx, req.Request, u)
	if err != nil {
		return q, err
	}
	if removed != "" {
		req.Warn(removed)
		text = append(text, removed)
	}
	addons, err := o.Store.Addons(ctx, req.Cluster.ID)
	if err != nil {
		return q, err
	}
	for _, a := range lists.Filter(addons, fleet.Addon.IsManaged) {
		builtin, _ := addon.Lookup(a.Name)
		for _, warning := range builtin.KubernetesWarnings(a.Version, u.To) {
			text = append(text, strings.TrimSpace(req.Warn("Add-on "+a.Name+": "+warning+".")))
		}
	}
	manifests, _, err := o.describeManifestSync(ctx, req.Request)
	if err != nil {
		return q, err
	}
	if manifests != "" {
		text = append(text, manifests)
	}
	if fleet.IsNewerMinor(u.To, u.From) {
		text = append(text, "You cannot downgrade to the previous minor version.")
	}
	q.Text = strings.Join(text, " ")
	return q, nil
}

// manifestsQuestion is the question for a cluster that runs the version already. It has no text if no object would
// change, or without --prune and --force-conflicts: scripts repeat that command unconfirmed.
func (o *Operations) manifestsQuestion(ctx context.Context, req operation.Request) (q fleet.Question, err error) {
	upToDate := fmt.Sprintf("%s already runs Kubernetes %s.", req.Cluster.Name, req.Cluster.KubernetesVersion)
	if !wantsPrune(req) && !forcesConflicts(req) {
		return fleet.Question{Title: upToDate}, nil
	}
	text, changes, err := o.describeManifestSync(ctx, req)
	if err != nil || !changes {
		return fleet.Question{Title: strings.TrimSpace(upToDate + " " + text)}, err
	}
	title := "Sync the Kubernetes manifests of " + req.Cluster.Name + "?"
	return fleet.Question{Title: title, Text: title + " " + upToDate + " " + text, Answers: []string{req.Cluster.Name}}, nil
}

// describeManifestSync names the objects that the sync writes, skips or deletes, and reports whether any changes.
func (o *Operations) describeManifestSync(ctx context.Context, req operation.Request) (_ string, changes bool, err error) {
	var written, conflicts, text []string
	err = o.syncManifests(ctx, req.Cluster, kube.ApplyOptions{DryRun: true}, func(d kube.Drift, err error) {
		if len(d.ChangedBy) > 0 {
			conflicts = append(conflicts, nameDrift(d))
		} else if err == nil {
			written = append(written, d.Object)
		}
	})
	if err != nil {
		return "", false, err
	}
	if len(written) > 0 {
		text = append(text, "These objects are created or overwritten: "+fleet.JoinTruncated(written, maxNamesInPlan)+".")
	}
	reverts := len(conflicts) > 0 && forcesConflicts(req)
	if reverts {
		text = append(text, "These objects are reverted to their manifests: "+strings.Join(conflicts, ", ")+".")
	} else if len(conflicts) > 0 {
		text = append(text, "These objects differ from their manifests, and are skipped: "+fleet.JoinTruncated(conflicts, maxNamesInPlan)+".")
	}
	if slices.ContainsFunc(conflicts, func(name string) bool { return strings.HasPrefix(name, "DaemonSet kube-system/kube-proxy ") }) {
		text = append(text, "kube-proxy always gets the image from the machine config.")
	}
	leftovers, deletes, err := o.describeLeftovers(ctx, req)
	return strings.TrimSpace(strings.Join(append(text, leftovers), " ")), len(written) > 0 || reverts || deletes, err
}

// kubernetesTitle returns the question's title for an upgrade or a downgrade.
func kubernetesTitle(c fleet.Cluster, u kubernetesUpgrade) string {
	if fleet.IsOlder(u.To, u.From) || u.To == u.From && c.KubernetesUpgrade.Version != "" {
		return fmt.Sprintf("Downgrade Kubernetes on %s to %s?", c.Name, u.To)
	}
	return fmt.Sprintf("Upgrade Kubernetes on %s from %s to %s?", c.Name, u.From, u.To)
}

// describeRemovedAPIUses names the objects that are still written through an API version that the new Kubernetes does not serve,
// or returns "".
func (o *Operations) describeRemovedAPIUses(ctx context.Context, req operation.Request, u kubernetesUpgrade) (string, error) {
	k, err := o.Kubernetes(ctx, req.Cluster.ID)
	if err != nil {
		return "", err
	}
	defer k.Close()
	uses, err := k.FindRemovedAPIUses(ctx, fleet.Minor(u.From), fleet.Minor(u.To), kube.Removals())
	if err != nil || len(uses) == 0 {
		return "", err
	}
	var names []string
	for _, use := range uses {
		names = append(names, use.String()+" by "+use.Writer)
	}
	return fmt.Sprintf("Kubernetes %s no longer serves the API version that these objects were written with: %s. They remain, but new writes with that version fail: update their manifests first.",
		u.To, fleet.JoinTruncated(names, maxNamesInPlan)), nil
}

// describeLeftovers names the objects that the machine configs no longer have and what happens to them, or returns "".
func (o *Operations) describeLeftovers(ctx context.Context, req operation.Request) (_ string, deletes bool, err error) {
	k, err := o.Kubernetes(ctx, req.Cluster.ID)
	if err != nil {
		return "", false, err
	}
	defer k.Close()
	all, err := o.findLeftovers(ctx, req.Cluster, k)
	var deleted, stay []string
	for _, l := range all {
		switch {
		case l.KeepReason != "":
			stay = append(stay, fmt.Sprintf("%s (%s)", l.Object, l.KeepReason))
		case wantsPrune(req):
			deleted = append(deleted, l.Object)
		default:
			stay = append(stay, l.Object)
		}
	}
	var text []string
	if len(deleted) > 0 {
		text = append(text, fmt.Sprintf("Finally, these objects are pruned, because Talos created them and they are no longer in any machine config: %s.", strings.Join(deleted, ", ")))
	}
	if len(stay) > 0 {
		text = append(text, fmt.Sprintf("Talos created these objects, which are no longer in any machine config: %s. They are left unchanged.", fleet.JoinTruncated(stay, maxNamesInPlan)))
	}
	return strings.Join(text, " "), len(deleted) > 0, err
}

// componentRestartTime is roughly how long a real node takes to run a component's new version and prove healthy.
const componentRestartTime = time.Minute

// estimateKubernetesUpgrade counts the restarts. Earlier applies are no guide, because most restart nothing.
func estimateKubernetesUpgrade(req operation.Request, controlPlanes, nodes int) string {
	parallel, err := rollout.MaxUnavailable(req.Options, nodes)
	if err != nil {
		return ""
	}
	const restartsPerControlPlane = 4 // three static pods and the kubelet
	restarts := restartsPerControlPlane*controlPlanes + (nodes-controlPlanes+parallel-1)/parallel
	return "This takes about " + fleet.FormatDuration(time.Duration(restarts)*componentRestartTime) + "."
}
