package talos

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/emptypb"
)

// FilesystemUsage is the usage of one of a node's file systems.
type FilesystemUsage struct {
	MountPoint  string // /var
	UsedPercent int
}

// FullFilesystems lists the disk-backed file systems that are at least minPercent full. Each appears once, even if it has
// several mount points.
func (n *Node) FullFilesystems(ctx context.Context, minPercent int) (all []FilesystemUsage, err error) {
	resp, err := n.c.MachineClient.Mounts(ctx, &emptypb.Empty{})
	if err != nil {
		return nil, n.wrapError("mounts", err)
	}
	var seen []string
	for _, m := range resp.GetMessages() {
		for _, s := range m.GetStats() {
			device := s.GetFilesystem()
			if !strings.HasPrefix(device, "/dev/") || strings.HasPrefix(device, "/dev/loop") || s.GetSize() == 0 || slices.Contains(seen, device) { // Talos' root image is always full
				continue
			}
			seen = append(seen, device)
			used := s.GetSize() - min(s.GetSize(), s.GetAvailable())
			if used := int((used*100 + s.GetSize() - 1) / s.GetSize()); used >= minPercent { // rounded up, as df does
				all = append(all, FilesystemUsage{MountPoint: s.GetMountedOn(), UsedPercent: used})
			}
		}
	}
	return all, nil
}
