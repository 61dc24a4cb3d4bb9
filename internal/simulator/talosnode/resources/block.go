package resources

import (
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const sectorSize = 512

// WWID converts a disk's WWN to Talos' notation: lsblk's 0x5002538e… becomes naa.5002538e…, as in sysfs. NVMe's eui.… is
// unchanged. A disk without a WWN has no WWID.
func WWID(wwn string) string {
	if hex, ok := strings.CutPrefix(wwn, "0x"); ok {
		return "naa." + hex
	}
	return wwn
}

func (v View) addBlock(desired *desiredResources) {
	if v.Machine != nil {
		for i, d := range v.Machine.Disks {
			v.addDisk(desired, i, d)
		}
	}

	for _, d := range v.Discovered {
		desired.add("block.DiscoveryController", withSpec(block.NewDiscoveredVolume(block.NamespaceName, d.Name), d.spec()))
	}
	if v.SystemDisk != "" {
		desired.add("block.SystemDiskController", withSpec(block.NewSystemDisk(block.NamespaceName, block.SystemDiskID),
			block.SystemDiskSpec{DiskID: v.SystemDisk, DevPath: "/dev/" + v.SystemDisk}))
	}

	desired.add("block.VolumeManagerController", withSpec(block.NewDiscoveryRefreshRequest(block.NamespaceName, block.RefreshID),
		block.DiscoveryRefreshRequestSpec{Request: 1}))
	desired.add("block.DiscoveryController", withSpec(block.NewDiscoveryRefreshStatus(block.NamespaceName, block.RefreshID),
		block.DiscoveryRefreshStatusSpec{Request: 1}))
	desired.add("", block.NewVolumeLifecycle(block.NamespaceName, block.VolumeLifecycleID))

	if v.isConfigured() {
		desired.add("block.UserDiskConfigController", withSpec(block.NewUserDiskConfigStatus(block.NamespaceName, block.UserDiskConfigStatusID),
			block.UserDiskConfigStatusSpec{Ready: true, TornDown: true}))
	}
	if v.Maintenance { // requested, but waiting for a disk
		desired.add("block.VolumeConfigController", withSpec(block.NewVolumeMountRequest(block.NamespaceName, "/var/mnt"),
			block.VolumeMountRequestSpec{VolumeID: "/var/mnt", Requester: "block.VolumeConfigController"}))
	}

	for _, d := range v.Volumes {
		v.addVolume(desired, d)
	}
	if slices.ContainsFunc(v.Volumes, func(d Volume) bool { return d.ID == "EPHEMERAL" && d.Mount != "" }) {
		for _, d := range directoryVolumes() {
			v.addVolume(desired, d)
		}
	}
}

func diskSpec(i int, d *world.Disk) block.DiskSpec {
	s := block.DiskSpec{
		DevPath: "/dev/" + d.Name, IOSize: sectorSize, SectorSize: sectorSize, Model: d.Model, Serial: d.Serial, WWID: WWID(d.WWN),
		BusPath:   "/pci0000:00/0000:00:0" + strconv.Itoa(i+2) + ".0/" + d.Name,
		SubSystem: "/sys/class/block", Transport: d.Transport, Rotational: d.Rotational, Symlinks: d.Symlinks(),
	}
	// SCSI and SATA disks have no serial number in sysfs. Talos asks udev only for the transports "ata" and "scsi", and calls
	// virtio-scsi "virtio" (talos controllers/block/disks.go).
	switch d.Transport {
	case "scsi":
		s.Serial, s.Transport = "", "virtio"
	case "sata":
		s.Serial = ""
	}
	s.SetSize(uint64(d.SizeBytes))
	return s
}

func (v View) addDisk(desired *desiredResources, i int, d *world.Disk) {
	s := diskSpec(i, d)
	desired.add("block.DisksController", withSpec(block.NewDisk(block.NamespaceName, d.Name), s))
	desired.add("block.DevicesController", withSpec(block.NewDevice(block.NamespaceName, d.Name), block.DeviceSpec{
		Type: "disk", Major: 8, Minor: 16 * i, DevicePath: strings.TrimPrefix(s.BusPath, "/"), Generation: 1,
	}))
	if len(s.Symlinks) > 0 {
		desired.add("block.SymlinksController", withSpec(block.NewSymlink(block.NamespaceName, d.Name), block.SymlinkSpec{Paths: s.Symlinks}))
	}
}

func (d DiscoveredVolume) spec() block.DiscoveredVolumeSpec {
	s := block.DiscoveredVolumeSpec{
		DevPath: "/dev/" + d.Name, Type: "partition", DevicePath: "/sys/class/block/" + d.Name, Offset: d.Offset,
		SectorSize: sectorSize, IOSize: sectorSize, Name: d.ContentType, Label: d.Label, PartitionLabel: d.PartitionLabel,
		PartitionIndex: d.PartitionIndex,
	}
	s.SetSize(d.Bytes)
	if d.Disk == "" {
		s.Type, s.UUID = "disk", d.UUID
		return s
	}
	s.Parent, s.ParentDevPath, s.PartitionUUID = d.Disk, "/dev/"+d.Disk, d.UUID
	return s
}

// addVolume adds a volume's status and, if it is mounted, its mount resources.
func (v View) addVolume(desired *desiredResources, vol Volume) {
	s := block.VolumeStatusSpec{
		Phase: vol.Phase, Type: vol.Type, ParentID: vol.Parent, Location: vol.Location, MountLocation: vol.Location,
		ParentLocation: vol.Disk, Filesystem: vol.Filesystem, ErrorMessage: vol.Error,
	}
	if vol.Bytes > 0 {
		s.SetSize(vol.Bytes)
	}

	if vol.Encryption != nil {
		s.EncryptionProvider, s.MountLocation = block.EncryptionProviderLUKS2, "/dev/dm-0"
		s.ConfiguredEncryptionKeys, s.EncryptionFailedSyncs = slices.Compact(slices.Sorted(slices.Values(vol.Encryption.KeyKinds))), vol.Encryption.FailedSyncs
		s.EncryptionLockedToState, s.EncryptionSlot = vol.Encryption.LockedToState, vol.Encryption.Slot
	}
	if i := slices.IndexFunc(v.Discovered, func(p DiscoveredVolume) bool { return "/dev/"+p.Name == vol.Location }); i >= 0 {
		s.PartitionIndex, s.PartitionUUID = int(v.Discovered[i].PartitionIndex), v.Discovered[i].UUID
		s.UUID = v.bootFilesystemUUIDs[s.PartitionUUID]
	}

	if vol.Type == block.VolumeTypeDirectory {
		s.ParentID = "" // only its mount names the parent
	}
	if vol.Mount != "" {
		s.MountSpec = mountSpec(vol)
	}

	r := withSpec(block.NewVolumeStatus(block.NamespaceName, vol.ID), s)
	labelSystemVolume(r)
	desired.add("block.VolumeManagerController", r)
	if vol.Mount == "" || vol.Phase != block.VolumePhaseReady {
		return
	}

	request := block.MountRequestSpec{VolumeID: vol.ID, ParentMountID: vol.Parent, Requesters: []string{"sequencer"}, RequesterIDs: []string{vol.ID}}
	desired.add("block.MountRequestController", withSpec(block.NewMountRequest(block.NamespaceName, vol.ID), request))
	desired.add("block.MountController", withSpec(block.NewMountStatus(block.NamespaceName, vol.ID), block.MountStatusSpec{
		Spec: request, Source: s.MountLocation, Target: vol.Mount, Filesystem: vol.Filesystem, EncryptionProvider: s.EncryptionProvider,
		ProjectQuotaSupport: vol.ID == "EPHEMERAL",
	}))
	v.addMountRequests(desired, vol)
}

func mountSpec(vol Volume) block.MountSpec {
	m := block.MountSpec{TargetPath: vol.Mount, ParentID: vol.Parent, SelinuxLabel: selinuxLabel(vol.ID), FileMode: os.FileMode(0o700)}
	if vol.Parent != "" {
		m.TargetPath = path.Base(vol.Mount)
	}
	switch vol.ID {
	case "EPHEMERAL":
		m.ProjectQuotaSupport, m.FileMode = true, 0o755
	case "/var/log", "/var/log/containers", "/var/log/pods", "/var/mnt":
		m.FileMode = 0o755
	case "/var/log/audit/kube":
		m.UID, m.GID, m.RecursiveRelabel = 65534, 65534, true
	case "/var/lib/cni", "/var/lib/kubelet/seccomp/profiles":
		m.RecursiveRelabel = true
	}
	return m
}

func selinuxLabel(id string) string {
	label := map[string]string{
		"STATE": "system_state_t", "EPHEMERAL": "ephemeral_t", "/var/lib/cni": "cni_state_t",
		"/var/lib/containerd": "containerd_state_t", "/var/lib/kubelet": "kubelet_state_t",
		"/var/lib/kubelet/seccomp": "seccomp_profile_t", "/var/lib/kubelet/seccomp/profiles": "seccomp_profile_t",
		"/var/log": "var_log_t", "/var/log/audit": "audit_log_t", "/var/log/audit/kube": "kube_log_t",
		"/var/log/containers": "containers_log_t", "/var/log/pods": "pods_log_t",
	}[id]
	if label == "" {
		label = "ephemeral_t"
	}
	return "system_u:object_r:" + label + ":s0"
}

// directoryVolumes returns the directory volumes that Talos keeps on EPHEMERAL (recorded list).
func directoryVolumes() []Volume {
	var all []Volume
	for _, id := range []string{
		"/var/lib", "/var/lib/cni", "/var/lib/containerd", "/var/lib/kubelet", "/var/lib/kubelet/seccomp",
		"/var/lib/kubelet/seccomp/profiles", "/var/log", "/var/log/audit", "/var/log/audit/kube",
		"/var/log/containers", "/var/log/pods", "/var/mnt",
	} {
		parent := path.Dir(id)
		if parent == "/var" {
			parent = "EPHEMERAL"
		}
		all = append(all, Volume{ID: id, Type: block.VolumeTypeDirectory, Phase: block.VolumePhaseReady, Mount: id, Parent: parent})
	}
	return all
}

func labelSystemVolume(r resource.Resource) { r.Metadata().Labels().Set("talos.dev/system-volume", "") }
