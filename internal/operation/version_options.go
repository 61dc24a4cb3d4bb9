package operation

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// resolveVersions returns the options of req with the newest release in place of each minor version. They are stored so, because
// a release that appears during an upgrade must not change its target.
func (r *Runner) resolveVersions(ctx context.Context, req Request) (_ any, err error) {
	if options, ok := req.Options.(verb.UpgradeOptions); ok && options.Image != "" { // it may contain any release of the minor
		return req.Options, nil
	}

	c := req.Cluster
	req.Options, err = rewriteOptions(req, verb.TalosVersions, func(version string) (string, error) {
		return r.Renderer.TalosRelease(ctx, version, cmp.Or(req.Server.TalosVersion, c.TalosVersion), c.WantedTalos), nil
	})
	if err != nil {
		return nil, err
	}

	kubernetes := func(version string) (string, error) {
		return machineconfig.KubernetesRelease(version, c.KubernetesVersion, c.NextKubernetes()), nil
	}
	if req.Options, err = rewriteOptions(req, verb.KubernetesVersions, kubernetes); err != nil {
		return nil, err
	}
	return rewriteOptions(req, verb.LaterKubernetesVersions, kubernetes)
}

// NewestTalos returns the newest Talos release up to the minor version upTo for which accept returns true, or "" if none is
// newer than the cluster's.
func (r *Runner) NewestTalos(ctx context.Context, c fleet.Cluster, upTo string, accept func(talos string) bool) (string, error) {
	releases, err := r.Factory.Releases(ctx, c.TalosVersion, upTo)
	for _, v := range releases { // newest first
		if fleet.IsOlder(c.TalosVersion, v) && accept(v) {
			return v, nil
		}
	}
	return "", err
}
