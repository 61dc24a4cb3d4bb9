package talos

import (
	"context"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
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
	mounts, err := n.diskMounts(ctx)
	var seen []string
	for _, m := range mounts {
		if slices.Contains(seen, m.GetFilesystem()) {
			continue
		}
		seen = append(seen, m.GetFilesystem())
		s := spaceOf(m.GetSize(), m.GetAvailable())
		if used := int((s.Used*100 + s.Size - 1) / s.Size); used >= minPercent { // rounded up, as df does
			all = append(all, FilesystemUsage{MountPoint: m.GetMountedOn(), UsedPercent: used})
		}
	}
	return all, err
}

// diskMounts lists the mounts of block devices. It omits loop devices: Talos' read-only images are always full.
func (n *Node) diskMounts(ctx context.Context) (all []*machine.MountStat, err error) {
	resp, err := n.c.MachineClient.Mounts(ctx, &emptypb.Empty{})
	for _, m := range resp.GetMessages() {
		for _, s := range m.GetStats() {
			device := s.GetFilesystem()
			if strings.HasPrefix(device, "/dev/") && !strings.HasPrefix(device, "/dev/loop") && s.GetSize() > 0 {
				all = append(all, s)
			}
		}
	}
	return all, n.wrapError("mounts", err)
}
