package patches

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// RenderWithKubernetes renders the machine config that a server would have with another Kubernetes version. It saves nothing.
func (r *Renderer) RenderWithKubernetes(ctx context.Context, s fleet.Server, version string) ([]byte, error) {
	cfg, err := r.CollectInput(ctx, s)
	if err != nil {
		return nil, err
	}
	cfg.Input.KubernetesVersion, cfg.Input.Ahead = version, fleet.KubernetesUpgrade{}
	return r.render(ctx, cfg.Input)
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

// checkTargetKubernetes rejects a change that adds a blocker for the cluster's target Kubernetes version, or that selects a
// target with blockers. Existing blockers do not count, so that patches can be fixed one at a time.
func (t *Trial) checkTargetKubernetes(ctx context.Context) error {
	found := make([]upgradeBlockers, len(t.servers))
	parallelFor(len(t.servers), func(i int) {
		s := t.servers[i]
		if found[i] = t.after.findBlockersForTarget(ctx, t.owner.Renderer, *s.after); len(found[i].locations) == 0 {
			return
		}
		before := t.before.findBlockersForTarget(ctx, t.owner.Renderer, *s.before)
		found[i].err = before.err
		found[i].locations = slices.DeleteFunc(found[i].locations, func(p fleet.PatchLocation) bool {
			return slices.ContainsFunc(before.locations, func(old fleet.PatchLocation) bool { return old.Reason == p.Reason })
		})
	})
	refusal, err := describeBlockers(found)
	if refusal == nil {
		return err
	}

	version := found[slices.IndexFunc(found, func(o upgradeBlockers) bool { return len(o.locations) > 0 })].version
	err = t.redactErrorAll(fleet.Errorf(fleet.Invalid, "%s would block the upgrade to Kubernetes %s: %w", t.subject, version, refusal).
		WithLocations(refusal.Locations...).WithHint("%s", refusal.Hint))
	if t.noDraft {
		return err
	}
	return withDraftHint(err)
}

// upgradeBlockers lists the lines in a server's patches that its Kubernetes version accepts and a later version does not.
type upgradeBlockers struct {
	server, version string
	locations       []fleet.PatchLocation
	hint            string // for the first location
	err             error  // the check itself failed
}

func (snap *snapshot) findBlockersForTarget(ctx context.Context, r *Renderer, s fleet.Server) upgradeBlockers {
	c, _ := snap.cluster(s.Assignment.ClusterID)
	return snap.findBlockers(ctx, r, s, c.NextKubernetes())
}

// findBlockers returns no blockers for a server whose config does not render anyway; other checks report that.
func (snap *snapshot) findBlockers(ctx context.Context, r *Renderer, s fleet.Server, version string) upgradeBlockers {
	found := upgradeBlockers{server: s.Name, version: version}
	if c, ok := snap.cluster(s.Assignment.ClusterID); !ok || !fleet.IsNewerMinor(version, c.KubernetesVersion) {
		return found
	}
	cfg, err := snap.collectInput(s)
	if err != nil || !cfg.Input.MayHaveKubeArgs() {
		return found
	}

	if _, err = snap.render(ctx, r, cfg.Input); err == nil {
		cfg.Input.NextKubernetes = version
		_, err = snap.render(ctx, r, cfg.Input)
		found.locations, found.hint = slices.Clone(fleet.LocationsOf(err)), fleet.HintOf(err)
	}
	if fleet.KindOf(err) != fleet.Invalid {
		found.err = err
	}
	return found
}

// describeBlockers lists each blocker once, with the affected servers. refusal is nil if there are none.
func describeBlockers(found []upgradeBlockers) (refusal *fleet.Error, err error) {
	var locations []fleet.PatchLocation
	servers, hint := map[fleet.PatchLocation][]string{}, ""
	for _, o := range found {
		if o.err != nil {
			return nil, o.err
		}
		for _, p := range o.locations {
			if servers[p] == nil {
				locations = append(locations, p)
			}
			servers[p], hint = append(servers[p], o.server), cmp.Or(hint, o.hint)
		}
	}
	if len(locations) == 0 {
		return nil, nil
	}

	var text []string
	for _, p := range locations {
		slices.SortFunc(servers[p], fleet.CompareNames)
		text = append(text, fleet.JoinTruncated(servers[p], maxNamesShown)+": "+p.String()+": "+p.Message())
	}
	return fleet.Errorf(fleet.Invalid, "%s", strings.Join(text, "; ")).WithHint("%s", hint).WithLocations(locations...), nil
}
