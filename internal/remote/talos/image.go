package talos

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Image queries the node's schematic and own extensions.
func (n *Node) Image(ctx context.Context) (fleet.NodeImage, error) {
	var b BootInfo
	err := n.readExtensions(ctx, &b)
	if err == nil && b.Schematic == "" {
		err = n.readSecureBoot(ctx, &b)
	}
	return b.Image(), err
}

// Image returns the schematic and own extensions of the boot.
func (b BootInfo) Image() fleet.NodeImage {
	custom := b.Schematic == "" && (len(b.Extensions) > 0 || b.SecureBoot) // only a factory publishes signed images
	return fleet.NodeImage{Schematic: b.Schematic, OwnExtensions: b.OwnExtensions, Custom: custom}
}
