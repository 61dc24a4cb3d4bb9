package talos

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Image queries the node's schematic and own extensions, in one call.
func (n *Node) Image(ctx context.Context) (fleet.NodeImage, error) {
	var b BootInfo
	err := n.readExtensions(ctx, &b)
	return b.Image(), err
}

// Image returns the schematic and own extensions of the boot.
func (b BootInfo) Image() fleet.NodeImage {
	return fleet.NodeImage{Schematic: b.Schematic, OwnExtensions: b.OwnExtensions}
}
