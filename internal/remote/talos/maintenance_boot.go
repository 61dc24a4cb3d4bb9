package talos

import "context"

// MaintenanceBootInfo returns the part of BootInfo that maintenance mode reveals: the version and the secure boot state.
func (n *Node) MaintenanceBootInfo(ctx context.Context) (b BootInfo, err error) {
	if b.Version, err = n.Version(ctx); err != nil {
		return b, err
	}
	err = n.readSecureBoot(ctx, &b)
	return b, err
}
