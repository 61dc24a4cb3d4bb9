package talos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Facts reads the node's hardware in the same form as the rescue system does, but without firmware, arrays and boot entries.
// UUID includes a META override. It also works in maintenance mode, where every client has the os:reader role (recorded from
// 1.13; before that: ReadOnlyWithAdminOnSiderolink of internal/app/machined/pkg/controllers/runtime/maintenance_service.go).
func (n *Node) Facts(ctx context.Context) (fleet.Facts, error) {
	// In sequence, the calls to a distant node would outlast a probe. Each reader sets its own fields.
	readers := []func(context.Context, *fleet.Facts) error{
		n.readBoard, n.readMemorySize, n.readNICs, n.readGateway, n.readDisks,
	}
	var f fleet.Facts
	var wg panics.WaitGroup
	errs := make([]error, len(readers))
	for i, read := range readers {
		wg.Go(func() { errs[i] = read(ctx, &f) })
	}
	wg.Wait()

	if err := cmp.Or(errs...); err != nil {
		return fleet.Facts{}, err
	}
	return f, nil
}

func (n *Node) readBoard(ctx context.Context, f *fleet.Facts) error {
	info, err := safe.StateGet[*hardware.SystemInformation](ctx, n.c.COSI, resource.NewMetadata(hardware.NamespaceName, hardware.SystemInformationType, hardware.SystemInformationID, resource.VersionUndefined))
	if err != nil {
		return n.wrapError("system information", err)
	}
	s := info.TypedSpec()
	f.UUID, f.Serial, f.Manufacturer, f.Product = strings.ToLower(s.UUID), s.SerialNumber, s.Manufacturer, s.ProductName
	all, err := safe.StateListAll[*hardware.Processor](ctx, n.c.COSI)
	if err != nil {
		return n.wrapError("processors", err)
	}
	for p := range all.All() {
		s := p.TypedSpec()
		if s.CoreCount == 0 { // an empty socket
			continue
		}
		f.CPU = cmp.Or(f.CPU, s.ProductName)
		f.Cores += int(cmp.Or(s.ThreadCount, s.CoreCount)) // as the rescue system counts them
	}
	return nil
}

func (n *Node) readMemorySize(ctx context.Context, f *fleet.Facts) error {
	all, err := safe.StateListAll[*hardware.MemoryModule](ctx, n.c.COSI)
	for m := range all.All() {
		f.MemoryBytes += int64(m.TypedSpec().Size) << 20
	}
	return n.wrapError("memory modules", err)
}

func (n *Node) readNICs(ctx context.Context, f *fleet.Facts) error {
	links, err := safe.StateListAll[*network.LinkStatus](ctx, n.c.COSI)
	if err != nil {
		return n.wrapError("links", err)
	}
	addresses, err := safe.StateListAll[*network.AddressStatus](ctx, n.c.COSI)
	if err != nil {
		return n.wrapError("addresses", err)
	}

	for l := range links.All() {
		s := l.TypedSpec()
		if !s.Physical() {
			continue
		}
		card := fleet.NIC{
			Name: l.Metadata().ID(), MAC: strings.ToLower(s.HardwareAddr.String()), Link: s.LinkState,
			Up: s.OperationalState.String() == "up", SpeedMbit: max(s.SpeedMegabits, 0),
		}
		for a := range addresses.All() {
			if a.TypedSpec().LinkName == card.Name && !a.TypedSpec().Address.Addr().IsLinkLocalUnicast() {
				card.Addresses = append(card.Addresses, a.TypedSpec().Address.String())
			}
		}
		f.NICs = append(f.NICs, card)
	}

	return nil
}

func (n *Node) readGateway(ctx context.Context, f *fleet.Facts) error {
	routes, err := safe.StateListAll[*network.RouteStatus](ctx, n.c.COSI)
	var lowest uint32
	for route := range routes.All() {
		r := route.TypedSpec()
		isDefault := r.Table == nethelpers.TableMain && r.Destination.Bits() <= 0 && r.Gateway.Is4()
		if isDefault && (f.Gateway == "" || r.Priority < lowest) {
			f.Gateway, lowest = r.Gateway.String(), r.Priority
		}
	}
	return n.wrapError("routes", err)
}

func (n *Node) readDisks(ctx context.Context, f *fleet.Facts) (err error) {
	f.Disks, err = n.listDisks(ctx, false)
	return err
}

// VolumeDisks lists the disks and md arrays that a node can put volumes on; none before Talos 1.8. Their partitions have only
// number, label and size.
func (n *Node) VolumeDisks(ctx context.Context) ([]fleet.Disk, error) {
	disks, err := n.listDisks(ctx, true)
	if kind := fleet.KindOf(err); kind == fleet.Refused || kind == fleet.NotFound {
		return nil, nil
	}
	for i, d := range disks {
		disks[i].Contents = nil
		for j, p := range d.Partitions {
			d.Partitions[j] = fleet.Partition{Number: p.Number, Label: p.Label, SizeBytes: p.SizeBytes}
		}
	}
	return disks, err
}

func (n *Node) listDisks(ctx context.Context, withArrays bool) (disks []fleet.Disk, err error) {
	all, err := safe.StateListAll[*block.Disk](ctx, n.c.COSI)
	if err = n.wrapError("disks", err); fleet.KindOf(err) == fleet.Forbidden { // versions that know the type let every role read it
		return nil, fleet.Errorf(fleet.Refused, "%w: listing disks requires Talos 1.8", err).
			WithHint("install a newer Talos, or have the machine fetch its config")
	}

	if err != nil {
		return nil, err
	}
	volumes, err := safe.StateListAll[*block.DiscoveredVolume](ctx, n.c.COSI)
	if err != nil {
		return nil, n.wrapError("volumes", err)
	}

	for d := range all.All() {
		s := d.TypedSpec()
		array := withArrays && strings.HasPrefix(d.Metadata().ID(), "md")
		if !array && (s.Readonly || s.CDROM || len(s.SecondaryDisks) > 0 || isVirtualDevice(d.Metadata().ID())) {
			continue
		}
		disk := fleet.Disk{
			Name: d.Metadata().ID(), WWID: s.WWID, Serial: cmp.Or(strings.TrimSpace(s.Serial), serialFromSymlinks(s)), Model: strings.TrimSpace(s.Model),
			SizeBytes: int64(s.Size), SectorBytes: int(s.SectorSize), Rotational: s.Rotational, Transport: s.Transport,
			Link: fleet.SerialLink(s.Symlinks),
		}
		for v := range volumes.All() {
			addVolumeToDisk(&disk, v.Metadata().ID(), v.TypedSpec())
		}
		slices.SortFunc(disk.Partitions, func(a, b fleet.Partition) int { return cmp.Compare(a.Number, b.Number) })
		disks = append(disks, disk)
	}

	return disks, nil
}

// isVirtualDevice reports whether a block device is a loop, RAM, mapped or similar device rather than a disk.
func isVirtualDevice(name string) bool {
	return slices.ContainsFunc([]string{"loop", "zram", "ram", "nbd", "dm-", "md", "sr"}, func(kind string) bool { return strings.HasPrefix(name, kind) })
}

// serialFromSymlinks extracts the serial number from a disk's udev links, for drivers that do not report it (SATA, virtio-scsi):
// /dev/disk/by-id/ata-ST4000NM0245-1Z2107_ZC1…, scsi-0QEMU_QEMU_HARDDISK_52685044.
func serialFromSymlinks(s *block.DiskSpec) string {
	for _, link := range s.Symlinks {
		name, ok := strings.CutPrefix(link, "/dev/disk/by-id/")
		if i := strings.LastIndex(name, "_"); ok && i >= 0 && (strings.HasPrefix(name, "ata-") || strings.HasPrefix(name, "scsi-0")) {
			return name[i+1:]
		}
	}
	return ""
}

// addVolumeToDisk records a discovered volume in d, if it is the disk itself or one of its partitions.
func addVolumeToDisk(d *fleet.Disk, name string, v *block.DiscoveredVolumeSpec) {
	switch {
	case v.Parent == d.Name:
		d.Partitions = append(d.Partitions, fleet.Partition{
			Number: int(v.PartitionIndex), Name: name, Label: v.PartitionLabel, Type: strings.ToLower(v.PartitionType),
			UUID: strings.ToLower(v.PartitionUUID), SizeBytes: int64(v.Size), FSType: v.Name, FSLabel: v.Label, FSUUID: v.UUID,
		})
		d.Contents = append(d.Contents, strings.Join(strings.Fields(fmt.Sprint(name, " ", cmp.Or(v.Name, "partition"), " ", cmp.Or(v.PartitionLabel, v.Label))), " "))
	case name == d.Name && v.Name != "" && v.Name != "gpt" && v.Name != "mbr" && v.Name != "dos":
		d.Signatures = append(d.Signatures, v.Name)
		d.Contents = append(d.Contents, strings.TrimSpace(name+" "+v.Name+" "+v.Label))
	case name == d.Name && v.Name != "":
		d.Signatures = append(d.Signatures, v.Name)
	}
}
