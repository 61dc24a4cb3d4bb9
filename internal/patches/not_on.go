package patches

import (
	"context"
	"crypto/sha256"
	"encoding/hex"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Hash tells whether two machine configs are the same, letter by letter.
func (m Made) Hash() string {
	sum := sha256.Sum256(m.YAML)
	return hex.EncodeToString(sum[:])
}

// NotOn lists the nodes that a layer is a part of, and that do not run yet what their settings make, by name. The records say it: no node is
// asked.
func (ls *Layers) NotOn(ctx context.Context, ref LayerRef) ([]fleet.Server, error) {
	now, of, err := ls.locate(ctx, ref)
	if err != nil {
		return nil, err
	}
	all, err := ls.Store.Servers(ctx, store.ServerFilter{ClusterID: of.cluster.ID, IncludeMissing: true, States: []fleet.State{fleet.Configured, fleet.Ready, fleet.Unhealthy}})
	if err != nil {
		return nil, err
	}

	var nodes, late []fleet.Server
	for _, s := range all {
		if c, ok := now.cluster(s.Assignment.ClusterID); ok && !s.Assignment.Draft && of.holds(&s, &c) {
			nodes = append(nodes, s)
		}
	}
	for i, made := range ls.Renderer.renderAll(ctx, now, pointers(nodes)) {
		s := nodes[i]
		if s.DriftedFields > 0 || s.ConfigHash != "" && made.err == nil && made.Hash() != s.ConfigHash {
			late = append(late, s)
		}
	}
	return late, ctx.Err()
}
