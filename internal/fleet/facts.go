package fleet

import (
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// Facts describes a machine as read in the rescue system. The zero value means that it was never read.
type Facts struct {
	At           time.Time `json:"At"`
	UUID         string    `json:"UUID"` // SMBIOS system UUID, lower case
	Serial       string    `json:"Serial"`
	Manufacturer string    `json:"Manufacturer"`
	Product      string    `json:"Product"`
	Board        Board     `json:"Board"`
	Firmware     string    `json:"Firmware"` // "bios" or "uefi"
	SecureBoot   bool      `json:"SecureBoot"`
	// Architecture is "" if the machine did not report it, or was read by a release that did not record it.
	Architecture Architecture `json:"Architecture,omitempty"`
	CPU          string       `json:"CPU"`
	Cores        int          `json:"Cores"`
	MemoryBytes  int64        `json:"MemoryBytes"`
	NICs         []NIC        `json:"NICs"`
	Gateway      string       `json:"Gateway"`  // IPv4 default gateway
	Gateway6     string       `json:"Gateway6"` // IPv6 default gateway
	DHCP         bool         `json:"DHCP"`     // the rescue system got its IPv4 address from DHCP
	Disks        []Disk       `json:"Disks"`
	Arrays       []Array      `json:"Arrays"`
	UEFI         UEFI         `json:"UEFI"`
	// ClockOffset is how far the machine's clock is ahead of ours. It is negative if the clock is behind.
	ClockOffset  time.Duration `json:"ClockOffset"`
	MissingTools []string      `json:"MissingTools"` // programs that our scripts need and the rescue system lacks
	Dmidecode    string        `json:"Dmidecode"`    // output of dmidecode -t system, for a mail to Hetzner
	// Image is the stock image that the provider reports as last installed on the server. It is "" for a custom or unknown image.
	Image string `json:"Image,omitempty"`
}

// Board is a mainboard as reported by SMBIOS.
type Board struct {
	Vendor  string `json:"Vendor"`
	Product string `json:"Product"`
	Serial  string `json:"Serial"`
}

// NIC is a network interface as the rescue system sees it.
type NIC struct {
	Name      string   `json:"Name"`
	MAC       string   `json:"MAC"`
	Up        bool     `json:"Up"`
	Link      bool     `json:"Link"`      // a carrier is detected
	SpeedMbit int      `json:"SpeedMbit"` // 0: unknown
	Addresses []string `json:"Addresses"` // with prefix length
}

// UEFI is the firmware's boot configuration.
type UEFI struct {
	Current string      `json:"Current"` // number of the entry this boot came from, as 0001
	Next    string      `json:"Next"`    // one-time entry for the next boot; "" if none
	Order   []string    `json:"Order"`
	Entries []BootEntry `json:"Entries"`
}

// BootEntry is an entry of the firmware's boot menu.
type BootEntry struct {
	Number   string `json:"Number"` // 0001
	Label    string `json:"Label"`
	Active   bool   `json:"Active"`
	Network  bool   `json:"Network"`  // PXE or HTTP
	PartUUID string `json:"PartUUID"` // boot partition, lower case; "" if it names none
	Loader   string `json:"Loader"`   // \EFI\debian\shimx64.efi; "" if it names none
}

func (u *UEFI) Entry(number string) (BootEntry, bool) {
	for _, e := range u.Entries {
		if strings.EqualFold(e.Number, number) {
			return e, true
		}
	}
	return BootEntry{}, false
}

// Disk is a disk as the rescue system sees it.
type Disk struct {
	Name         string      `json:"Name"` // nvme0n1; changes between boots, never an identity
	WWID         string      `json:"WWID"` // Talos' notation: eui.…, naa.…, nvme.…, t10.…; "" if it has none
	Serial       string      `json:"Serial"`
	Link         string      `json:"Link,omitempty"` // see SerialLink
	Model        string      `json:"Model"`
	SizeBytes    int64       `json:"SizeBytes"`
	SectorBytes  int         `json:"SectorBytes"` // logical
	Rotational   bool        `json:"Rotational"`
	Transport    string      `json:"Transport"` // nvme, sata, …
	Partitions   []Partition `json:"Partitions"`
	BootCode     bool        `json:"BootCode,omitempty"` // the first sector has code that a BIOS would run
	Unresponsive bool        `json:"Silent,omitempty"`   // the disk does not answer, so its contents are unknown
	// Signatures are found on the disk itself, outside of partitions: gpt, ext4, linux_raid_member, …
	Signatures []string       `json:"Signatures"`
	Talos      *ExistingTalos `json:"Talos"` // nil if the disk has no Talos
	// Contents describes partitions, filesystem signatures and RAID membership. It is empty for a blank disk.
	Contents []string `json:"Contents"`
	// Stale is set if the disk was read before the server's last install. See Server.CurrentFacts.
	Stale bool `json:"-"`
}

type Partition struct {
	Number    int    `json:"Number"`
	Name      string `json:"Name"`            // sda1; changes between boots
	Label     string `json:"Label,omitempty"` // in the partition table
	Type      string `json:"Type,omitempty"`  // GUID, lower case, or the number in an MBR
	UUID      string `json:"UUID,omitempty"`  // of the partition, lower case
	SizeBytes int64  `json:"SizeBytes"`
	FSType    string `json:"FSType,omitempty"`
	FSLabel   string `json:"FSLabel,omitempty"`
	FSUUID    string `json:"FSUUID,omitempty"`
	MountedAt string `json:"MountedAt,omitempty"` // where the rescue system has mounted it, or a device built on it
	// Loaders lists the entries of the EFI directory of an EFI system partition, such as EFI/BOOT. Unreadable is set if the
	// partition could not be mounted.
	Loaders    []string     `json:"Loaders,omitempty"`
	Unreadable bool         `json:"Unreadable,omitempty"`
	System     *InstalledOS `json:"System,omitempty"` // nil if none was found or none was searched for
}

// PartitionTypeBIOS is the type of the GPT partition that holds GRUB's code.
const PartitionTypeBIOS = "21686148-6449-6e6f-744e-656564454649"

// PartitionTypeEFI is the GPT type of EFI system partitions.
const PartitionTypeEFI = "c12a7328-f81f-11d2-ba4b-00a0c93ec93b"

// IsEFI reports whether p is an EFI system partition, in a GPT or an MBR.
func (p Partition) IsEFI() bool { return p.Type == PartitionTypeEFI || p.Type == "0xef" }

// talosPartitionLabels are the labels of the partitions that Talos creates. Source: talos pkg/machinery/constants.
var talosPartitionLabels = []string{"EFI", "BIOS", "BOOT", "META", "STATE", "EPHEMERAL", "ETCD", "CRI", "KUBELET", "LOG", "IMAGECACHE"}

func (p Partition) HasTalosLabel() bool { return slices.Contains(talosPartitionLabels, p.Label) }

// InstalledOS is an operating system found in a partition.
type InstalledOS struct {
	Name string `json:"Name"` // Debian GNU/Linux 12 (bookworm)
	// SignOfUse is the first evidence that the system was used after the provider imaged it, or the reason why use cannot be
	// ruled out. It is "" for an unused system.
	SignOfUse string `json:"Used,omitempty"`
}

// ExistingTalos is a Talos installation found on a disk.
type ExistingTalos struct {
	Partitions    []string `json:"Partitions"`           // partition labels, such as EFI, META, STATE, EPHEMERAL
	Encrypted     bool     `json:"Encrypted,omitempty"`  // STATE is encrypted, so nothing more is known
	Unreadable    bool     `json:"Unreadable,omitempty"` // STATE could not be mounted
	NoClusterName bool     `json:"Nameless,omitempty"`   // STATE has a config that names no cluster
	Cluster       string   `json:"Cluster,omitempty"`    // name of its cluster; "" if it never got a config
	ClusterID     string   `json:"ClusterID,omitempty"`  // Talos' own id of the cluster
	Endpoint      string   `json:"Endpoint,omitempty"`
	Hostname      string   `json:"Hostname,omitempty"`
}

// Array is a RAID array, volume group, pool or similar device built on one or more disks.
type Array struct {
	Kind    string   `json:"Kind"`    // md, lvm, luks, zfs, btrfs, ceph
	Name    string   `json:"Name"`    // md0, a volume group's or a pool's name
	ID      string   `json:"ID"`      // its UUID
	Level   string   `json:"Level"`   // raid1, …; "" if the kind has no levels
	Active  bool     `json:"Active"`  // running in the rescue system, and holding its disks
	Members []string `json:"Members"` // device names of its partitions or disks in this boot
	Missing int      `json:"Missing"` // number of members that were not found; 0 if unknown
}

// ID returns the name by which users and assignments refer to the disk: its WWID, else "serial:…", else "".
func (d Disk) ID() string {
	switch {
	case d.WWID != "":
		return d.WWID
	case d.Serial != "":
		return "serial:" + d.Serial
	}
	return ""
}

// MatchesID reports whether id, a WWID or "serial:…", names the disk.
func (d Disk) MatchesID(id string) bool {
	return id != "" && (d.WWID == id || d.Serial != "" && "serial:"+d.Serial == id)
}

// IsBlank reports whether nothing was found on the disk. An empty partition table counts as blank.
func (d Disk) IsBlank() bool { return len(d.Contents) == 0 }

// hasDevice reports whether a device name of this boot is the disk or one of its partitions.
func (d Disk) hasDevice(device string) bool {
	return d.Name == device || slices.ContainsFunc(d.Partitions, func(p Partition) bool { return p.Name == device })
}

// ArraysOn returns the arrays that have a member on d.
func (f *Facts) ArraysOn(d Disk) []Array {
	return lists.Filter(f.Arrays, func(a Array) bool { return slices.ContainsFunc(a.Members, d.hasDevice) })
}

// DisksOf returns the disks that hold a member of a.
func (f *Facts) DisksOf(a Array) []Disk {
	return lists.Filter(f.Disks, func(d Disk) bool { return slices.ContainsFunc(a.Members, d.hasDevice) })
}

// Disk finds a disk by its WWID or "serial:…".
func (f *Facts) Disk(id string) (Disk, bool) {
	for _, d := range f.Disks {
		if d.MatchesID(id) {
			return d, true
		}
	}
	return Disk{}, false
}

// TalosWWID converts the WWN that lsblk prints to Talos' WWID: 0x5002… becomes naa.5002…, while eui.… and nvme.… are
// unchanged. Source: siderolabs/go-blockdevice block/device_linux.go.
func TalosWWID(wwn string) string {
	wwn = strings.TrimSpace(wwn)
	if rest, ok := strings.CutPrefix(wwn, "0x"); ok {
		return "naa." + rest
	}
	return wwn
}

// String names the node and cluster that the installation belonged to.
func (t *ExistingTalos) String() string {
	switch {
	case t.Cluster != "" && t.Hostname != "":
		return "Talos of node " + t.Hostname + " in cluster " + t.Cluster + " (" + t.Endpoint + ")"
	case t.Cluster != "" && t.Endpoint == "":
		return "Talos of cluster " + t.Cluster
	case t.Cluster != "":
		return "Talos of cluster " + t.Cluster + " (" + t.Endpoint + ")"
	case t.Encrypted:
		return "Talos with an encrypted STATE: its cluster cannot be seen"
	case t.Unreadable:
		return "Talos with a STATE that cannot be read"
	case t.NoClusterName:
		return "Talos with a config that names no cluster"
	}
	return "Talos without a config"
}
