package patches

import (
	"context"
	"crypto/sha256"
	"encoding/hex"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Hash returns the hex SHA-256 of the config's text.
func (c ServerConfig) Hash() string {
	sum := sha256.Sum256(c.YAML)
	return hex.EncodeToString(sum[:])
}

// OutdatedNodes returns the nodes that use a layer and do not run their current config yet, sorted by name. It relies on the
// records and queries no node.
func (ls *Layers) OutdatedNodes(ctx context.Context, ref LayerRef) ([]fleet.Server, error) {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return nil, err
	}
	filter := layer.serverFilter()
	filter.States = []fleet.State{fleet.Configured, fleet.Ready, fleet.Unhealthy}
	all, err := ls.Store.Servers(ctx, filter)
	if err != nil {
		return nil, err
	}

	var nodes, outdated []fleet.Server
	for _, s := range all {
		if c, ok := snap.cluster(s.Assignment.ClusterID); ok && !s.Assignment.Draft && layer.appliesTo(&s, &c) {
			nodes = append(nodes, s)
		}
	}
	for i, outcome := range ls.Renderer.renderAll(ctx, snap, serverPointers(nodes)) {
		s := nodes[i]
		if s.DriftedFields > 0 || s.ConfigHash != "" && outcome.err == nil && outcome.Hash() != s.ConfigHash {
			outdated = append(outdated, s)
		}
	}
	return outdated, ctx.Err()
}
