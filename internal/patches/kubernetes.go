package patches

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// RenderWithKubernetes renders the machine config that a server would have with another Kubernetes version. It saves nothing.
func (r *Renderer) RenderWithKubernetes(ctx context.Context, s fleet.Server, version string) ([]byte, error) {
	made, err := r.CollectInput(ctx, s)
	if err != nil {
		return nil, err
	}
	made.Input.KubernetesVersion, made.Input.Ahead = version, fleet.KubernetesUpgrade{}
	return r.render(ctx, made.Input)
}

// CheckKubernetesUpgrade rejects an upgrade to a Kubernetes version that would not start with the flags, feature gates or
// admission plugins of some servers. The error names each of them.
func (ls *Layers) CheckKubernetesUpgrade(ctx context.Context, c fleet.Cluster, servers []fleet.Server, version string) error {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return err
	}
	found := make([]upgradeBlockers, len(servers))
	parallelFor(len(servers), func(i int) { found[i] = snap.findBlockers(ctx, ls.Renderer, servers[i], version) })
	refusal, err := describeBlockers(found)
	if refusal == nil {
		return err
	}
	return ls.newTrial(snap, "").redactError(c, fleet.Errorf(fleet.Refused, "cluster %s cannot run Kubernetes %s with its patches: %w", c.Name, version, refusal).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithLocations(refusal.Locations...).
		WithHint("%s; when all patches are corrected, apply them before the upgrade", refusal.Hint))
}

// checkWantedKubernetes rejects a change that adds a blocker for the cluster's target Kubernetes version, or that selects a
// target with blockers. Existing blockers do not count, so that patches can be fixed one at a time.
func (t *Trial) checkWantedKubernetes(ctx context.Context) error {
	found := make([]upgradeBlockers, len(t.servers))
	parallelFor(len(t.servers), func(i int) {
		s := t.servers[i]
		if found[i] = t.after.findBlockersForWanted(ctx, t.owner.Renderer, *s.after); len(found[i].places) == 0 {
			return
		}
		before := t.before.findBlockersForWanted(ctx, t.owner.Renderer, *s.before)
		found[i].err = before.err
		found[i].places = slices.DeleteFunc(found[i].places, func(p fleet.PatchLocation) bool {
			return slices.ContainsFunc(before.places, func(old fleet.PatchLocation) bool { return old.Reason == p.Reason })
		})
	})
	refusal, err := describeBlockers(found)
	if refusal == nil {
		return err
	}

	version := found[slices.IndexFunc(found, func(o upgradeBlockers) bool { return len(o.places) > 0 })].version
	err = t.redactErrorAll(fleet.Errorf(fleet.Invalid, "%s would stop the upgrade to Kubernetes %s: %w", t.subject, version, refusal).
		WithLocations(refusal.Locations...).WithHint("%s", refusal.Hint))
	if t.noDraft {
		return err
	}
	return withDraftHint(err)
}

// upgradeBlockers lists the lines in a server's patches that its Kubernetes version accepts and a later version does not.
type upgradeBlockers struct {
	server, version string
	places          []fleet.PatchLocation
	hint            string // for the first place
	err             error  // the check itself failed
}

func (n *snapshot) findBlockersForWanted(ctx context.Context, r *Renderer, s fleet.Server) upgradeBlockers {
	c, _ := n.cluster(s.Assignment.ClusterID)
	return n.findBlockers(ctx, r, s, c.NextKubernetes())
}

// findBlockers returns no blockers for a server whose config does not render anyway; other checks report that.
func (n *snapshot) findBlockers(ctx context.Context, r *Renderer, s fleet.Server, version string) upgradeBlockers {
	found := upgradeBlockers{server: s.Name, version: version}
	if c, ok := n.cluster(s.Assignment.ClusterID); !ok || !machineconfig.IsNewerMinor(version, c.KubernetesVersion) {
		return found
	}
	made, err := n.collectInput(s)
	if err != nil || !made.Input.MayHaveKubeArgs() {
		return found
	}

	if _, err = n.render(ctx, r, made.Input); err == nil {
		made.Input.NextKubernetes = version
		_, err = n.render(ctx, r, made.Input)
		found.places, found.hint = slices.Clone(fleet.LocationsOf(err)), fleet.HintOf(err)
	}
	if fleet.KindOf(err) != fleet.Invalid {
		found.err = err
	}
	return found
}

// describeBlockers lists each blocker once, with the affected servers. refusal is nil if there are none.
func describeBlockers(found []upgradeBlockers) (refusal *fleet.Error, err error) {
	var places []fleet.PatchLocation
	servers, hint := map[fleet.PatchLocation][]string{}, ""
	for _, o := range found {
		if o.err != nil {
			return nil, o.err
		}
		for _, p := range o.places {
			if servers[p] == nil {
				places = append(places, p)
			}
			servers[p], hint = append(servers[p], o.server), cmp.Or(hint, o.hint)
		}
	}
	if len(places) == 0 {
		return nil, nil
	}

	var text []string
	for _, p := range places {
		slices.SortFunc(servers[p], fleet.CompareNames)
		text = append(text, fleet.JoinTruncated(servers[p], maxNamesShown)+": "+p.String()+": "+p.Message())
	}
	return fleet.Errorf(fleet.Invalid, "%s", strings.Join(text, "; ")).WithHint("%s", hint).WithLocations(places...), nil
}
