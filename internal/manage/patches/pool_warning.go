package patches

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// poolWarnings warns of patches in the changed layers of node pool members, because those servers come and go.
func (t *Trial) poolWarnings(ctx context.Context) ([]BrokenGroup, error) {
	var warned serverErrors
	for _, layer := range t.layers {
		contents := t.after.contents(layer.scope, layer.owner)
		if layer.scope != fleet.ScopeServer || !slices.ContainsFunc(contents.Patches, isUserPatch) {
			continue
		}
		pool, _, err := t.owner.Store.GroupOf(ctx, layer.server)
		if err != nil {
			return nil, err
		}
		if pool.ID != "" {
			warned.add(trialServer{&layer.server, &layer.server}, t.successorWarning(pool))
		}
	}
	return warned.grouped(t), nil
}

// isUserPatch is false for disabled patches, and for the generated network patches.
func isUserPatch(p fleet.Patch) bool {
	return !p.Off && !machineconfig.IsServerNetworkPatch(p.Name)
}

func (t *Trial) successorWarning(pool fleet.WorkerGroup) error {
	warning := fleet.Errorf(fleet.Invalid, "its successor in node pool %s will not get this server's patches", pool.Name)
	if config, ok := t.after.Configs[pool.ConfigID]; ok {
		return warning.WithHint("put them in the pool's config, which is the layer config/%s", config.Name)
	}
	return warning.WithHint("put them in a config, and give it to the pool: %s",
		pool.Command("update", t.after.Clusters[pool.ClusterID].Name, "--config", fleet.NamePlaceholder))
}
