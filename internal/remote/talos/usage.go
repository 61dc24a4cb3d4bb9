package talos

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
)

// physicalLink matches the names that Linux and udev give to Ethernet devices. Bonds, bridges, tunnels and VLANs
// (eth0.4000) send through those, so they would count the traffic twice.
var physicalLink = regexp.MustCompile(`^(eth\d+|en[a-zA-Z][0-9a-f]\w*)$`)

// ReadUsage reads the node's counters. With an error, it returns the parts that it has read so far.
func (n *Node) ReadUsage(ctx context.Context) (r usage.Reading, err error) {
	if r.CPU, err = n.readCPU(ctx); err != nil {
		return r, err
	}
	r.At = time.Now()
	if r.Links, err = n.readTraffic(ctx); err != nil {
		return r, err
	}

	var details client.NodeInside
	if err := n.readMemoryDetails(ctx, &details); err != nil {
		return r, err
	}
	if m := details.Memory; m != nil {
		r.Memory = spaceOf(m.Total, m.Available)
	}

	mounts, err := n.diskMounts(ctx) // last, because a dead network filesystem can block it
	r.Disk, r.Ephemeral = diskSpace(mounts)
	return r, err
}

// readCPU counts iowait as idle, and steal as busy: only the first is available to pods. Linux includes guest time
// in user and nice.
func (n *Node) readCPU(ctx context.Context) (cpu usage.CPU, err error) {
	stat, err := n.c.MachineClient.SystemStat(ctx, &emptypb.Empty{})
	for _, m := range stat.GetMessages() {
		c := m.GetCpuTotal()
		cpu.Busy = c.GetUser() + c.GetNice() + c.GetSystem() + c.GetIrq() + c.GetSoftIrq() + c.GetSteal()
		cpu.Total = cpu.Busy + c.GetIdle() + c.GetIowait()
		cpu.Booted = time.Unix(int64(m.GetBootTime()), 0).UTC() //nolint:gosec // seconds
		for _, core := range m.GetCpu() {
			if core.GetUser()+core.GetSystem()+core.GetIdle() > 0 { // offline cores are empty entries
				cpu.Cores++
			}
		}
	}
	return cpu, n.wrapError("load", err)
}

func (n *Node) readTraffic(ctx context.Context) (map[string]usage.Traffic, error) {
	stats, err := n.c.MachineClient.NetworkDeviceStats(ctx, &emptypb.Empty{})
	links := map[string]usage.Traffic{}
	for _, m := range stats.GetMessages() {
		for _, d := range m.GetDevices() {
			if physicalLink.MatchString(d.GetName()) {
				links[d.GetName()] = usage.Traffic{Received: d.GetRxBytes(), Sent: d.GetTxBytes()}
			}
		}
	}
	return links, n.wrapError("network", err)
}

// diskSpace sums the filesystems that workloads can fill, which Talos mounts at or below /var. Pod volumes are left
// out, because they move between nodes.
func diskSpace(mounts []*machine.MountStat) (all, ephemeral usage.Space) {
	var seen []string
	for _, m := range mounts {
		path := m.GetMountedOn()
		isData := strings.HasPrefix(path+"/", "/var/") && !strings.HasPrefix(path, "/var/lib/kubelet/")
		if !isData || slices.Contains(seen, m.GetFilesystem()) {
			continue
		}
		seen = append(seen, m.GetFilesystem())

		space := spaceOf(m.GetSize(), m.GetAvailable())
		all.Used += space.Used
		all.Size += space.Size
		if path == "/var" {
			ephemeral = space
		}
	}
	return all, ephemeral
}

func spaceOf(size, available uint64) usage.Space {
	return usage.Space{Used: size - min(size, available), Size: size}
}
