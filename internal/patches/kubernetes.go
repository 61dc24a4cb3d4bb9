package patches

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// WithKubernetes makes the machine config that a server would have if its cluster ran another Kubernetes. Nothing is written.
func (r *Renderer) WithKubernetes(ctx context.Context, s fleet.Server, version string) ([]byte, error) {
	made, err := r.Compose(ctx, s)
	if err != nil {
		return nil, err
	}
	made.Input.KubernetesVersion, made.Input.Ahead = version, fleet.KubernetesUpgrade{}
	return r.render(ctx, made.Input)
}

// CheckKubernetes refuses an upgrade to a Kubernetes that would not start with the flags, feature gates and admission plugins of some
// servers. It names each of them.
func (ls *Layers) CheckKubernetes(ctx context.Context, c fleet.Cluster, servers []fleet.Server, version string) error {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return err
	}
	found := make([]obstacles, len(servers))
	each(len(servers), func(i int) { found[i] = now.obstaclesTo(ctx, ls.Renderer, servers[i], version) })
	refusal, err := describeObstacles(found)
	if refusal == nil {
		return err
	}
	return ls.try(now, "").hide(c, fleet.Errorf(fleet.Refused, "cluster %s cannot run Kubernetes %s with its patches: %w", c.Name, version, refusal).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithLocations(refusal.Locations...).
		WithHint("%s; when all patches are corrected, apply them before the upgrade", refusal.Hint))
}

// checkWantedKubernetes refuses a change that adds an obstacle to the Kubernetes that a cluster is to get, or that asks for a Kubernetes with
// obstacles. Obstacles that were there before do not count, so that patches can be corrected one by one.
func (t *Trial) checkWantedKubernetes(ctx context.Context) error {
	found := make([]obstacles, len(t.servers))
	each(len(t.servers), func(i int) {
		s := t.servers[i]
		if found[i] = t.after.obstaclesToWanted(ctx, t.by.Renderer, *s.is); len(found[i].places) == 0 {
			return
		}
		before := t.before.obstaclesToWanted(ctx, t.by.Renderer, *s.was)
		found[i].err = before.err
		found[i].places = slices.DeleteFunc(found[i].places, func(p fleet.PatchLocation) bool {
			return slices.ContainsFunc(before.places, func(old fleet.PatchLocation) bool { return old.Reason == p.Reason })
		})
	})
	refusal, err := describeObstacles(found)
	if refusal == nil {
		return err
	}

	version := found[slices.IndexFunc(found, func(o obstacles) bool { return len(o.places) > 0 })].version
	err = t.hideAll(fleet.Errorf(fleet.Invalid, "%s would stop the upgrade to Kubernetes %s: %w", t.what, version, refusal).
		WithLocations(refusal.Locations...).WithHint("%s", refusal.Hint))
	if t.final {
		return err
	}
	return orDraft(err)
}

// obstacles are the lines of a server's patches that its Kubernetes takes and a later one does not.
type obstacles struct {
	server, version string
	places          []fleet.PatchLocation
	hint            string // for the first place
	err             error  // they could not be looked for
}

func (n *snapshot) obstaclesToWanted(ctx context.Context, r *Renderer, s fleet.Server) obstacles {
	c, _ := n.cluster(s.Assignment.ClusterID)
	return n.obstaclesTo(ctx, r, s, c.NextKubernetes())
}

// obstaclesTo finds none for a server whose config cannot be made anyway: other checks report that.
func (n *snapshot) obstaclesTo(ctx context.Context, r *Renderer, s fleet.Server, version string) obstacles {
	found := obstacles{server: s.Name, version: version}
	if c, ok := n.cluster(s.Assignment.ClusterID); !ok || !machineconfig.IsNewerMinor(version, c.KubernetesVersion) {
		return found
	}
	made, err := n.compose(s)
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

// describeObstacles names each obstacle once, with the servers that have it. The refusal is nil if there is none.
func describeObstacles(found []obstacles) (refusal *fleet.Error, err error) {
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
		text = append(text, fleet.JoinTruncated(servers[p], namesShown)+": "+p.String()+": "+p.Message())
	}
	return fleet.Errorf(fleet.Invalid, "%s", strings.Join(text, "; ")).WithHint("%s", hint).WithLocations(places...), nil
}
