package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/store"
)

// BrokenConfigs returns the servers whose machine configs currently fail to render, grouped by reason. Saves cannot cause this,
// but a change in a server's facts or in this program can. It renders all configs; unchanged ones come from the cache.
func (ls *Layers) BrokenConfigs(ctx context.Context) ([]BrokenGroup, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	all, err := ls.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true})
	if err != nil {
		return nil, err
	}
	t := ls.newTrial(snap, "nothing")
	t.addServers(all, anyServer)
	broken, _, err := t.checkAllServers(ctx)
	return broken, err
}
