package patches

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// Hash returns the hex SHA-256 of the config's text.
func (c ServerConfig) Hash() string { return hashText(c.YAML) }

// HashWithoutImage is like Hash, but leaves out the installer image, which an apply never changes, and the firewall's rules, which
// need none.
func (c ServerConfig) HashWithoutImage() string {
	return hashText(bytes.ReplaceAll(machineconfig.TrimIngress(c.YAML, c.Input.Ingress), []byte(c.Input.InstallImage), nil))
}

// RunsOn reports whether a node was last seen to run the config. Earlier releases record only its Hash.
func (c ServerConfig) RunsOn(s fleet.Server) bool {
	return s.ConfigHash == c.Hash() || s.ConfigHashWithoutImage == c.HashWithoutImage()
}

func hashText(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// Outdated holds the nodes that do not run the saved settings yet. A node may need both an apply and an upgrade.
type Outdated struct {
	Configs  []fleet.Server // need an apply; sorted by name
	Upgrades []fleet.PendingUpgrade
}

// OutdatedNodes returns the nodes that use a layer and do not run the saved settings yet. It relies on the records and queries
// no node.
func (ls *Layers) OutdatedNodes(ctx context.Context, ref LayerRef) (out Outdated, err error) {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return out, err
	}
	filter := layer.serverFilter()
	filter.States = fleet.NodeStates
	all, err := ls.Store.Servers(ctx, filter)
	if err != nil {
		return out, err
	}

	var nodes []fleet.Server
	for _, s := range all {
		if c, ok := snap.cluster(s.Assignment.ClusterID); ok && !s.Assignment.Draft && layer.appliesTo(&s, &c) {
			nodes = append(nodes, s)
		}
	}
	if out.Upgrades, err = ls.Renderer.PendingUpgrades(ctx, nodes); err != nil {
		return out, err
	}
	for i, outcome := range ls.Renderer.renderAll(ctx, snap, serverPointers(nodes)) {
		s := nodes[i]
		if s.DriftedFields > 0 || s.ConfigHash != "" && s.ConfigHash != fleet.TakenOver && outcome.err == nil && !outcome.RunsOn(s) {
			out.Configs = append(out.Configs, s)
		}
	}
	return out, ctx.Err()
}
