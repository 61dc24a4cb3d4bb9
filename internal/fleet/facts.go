package fleet

import (
	"slices"
	"strings"
	"time"
)

// Facts are what the machine said of itself in the rescue system. The zero value: never asked.
type Facts struct {
	At           time.Time `json:"At"`
	UUID         string    `json:"UUID"` // SMBIOS system UUID, lower case
	Serial       string    `json:"Serial"`
	Manufacturer string    `json:"Manufacturer"`
	Product      string    `json:"Product"`
	Board        Board     `json:"Board"`
	Firmware     string    `json:"Firmware"` // "bios" or "uefi"
	SecureBoot   bool      `json:"SecureBoot"`
	// Architecture of its processors; "": it did not say, or was asked before we wanted to know.
	Architecture Architecture `json:"Architecture,omitempty"`
	CPU          string       `json:"CPU"`
	Cores        int          `json:"Cores"`
	MemoryBytes  int64        `json:"MemoryBytes"`
	NICs         []NIC        `json:"NICs"`
	Gateway      string       `json:"Gateway"`  // IPv4 default gateway
	Gateway6     string       `json:"Gateway6"` // IPv6 default gateway
	DHCP         bool         `json:"DHCP"`     // the rescue system has its IPv4 address from DHCP
	Disks        []Disk       `json:"Disks"`
	Arrays       []Array      `json:"Arrays"`
	UEFI         UEFI         `json:"UEFI"`
	// ClockOffset is how far the machine's clock is ahead of ours; negative: behind.
	ClockOffset  time.Duration `json:"ClockOffset"`
	MissingTools []string      `json:"MissingTools"` // programs that our scripts need and the rescue system lacks
	Dmidecode    string        `json:"Dmidecode"`    // output of dmidecode -t system, for a mail to Hetzner
	// Image is the provider's own image that it says it put on the server last; "" if it was somebody's, or that is not
	// known.
	Image string `json:"Image,omitempty"`
}

// Board is a mainboard, as SMBIOS has it.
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
	Link      bool     `json:"Link"`      // a cable, and somebody at its other end
	SpeedMbit int      `json:"SpeedMbit"` // 0: unknown
	Addresses []string `json:"Addresses"` // with prefix length
}

// UEFI is what the firmware means to boot.
type UEFI struct {
	Current string      `json:"Current"` // number of the entry this boot came from, as 0001
	Next    string      `json:"Next"`    // of the entry for the next boot only; "" if none
	Order   []string    `json:"Order"`
	Entries []BootEntry `json:"Entries"`
}

// BootEntry is an entry of the firmware's boot menu.
type BootEntry struct {
	Number   string `json:"Number"` // 0001
	Label    string `json:"Label"`
	Active   bool   `json:"Active"`
	Network  bool   `json:"Network"`  // PXE or HTTP
	PartUUID string `json:"PartUUID"` // of the partition it boots from, lower case; "" if it names none
	Loader   string `json:"Loader"`   // \EFI\debian\shimx64.efi; "" if it names none
}

// Entry gives the boot entry of that number.
func (u *UEFI) Entry(number string) (BootEntry, bool) {
	for _, e := range u.Entries {
		if strings.EqualFold(e.Number, number) {
			return e, true
		}
	}
	return BootEntry{}, false
}

// Disk as the rescue system sees it.
type Disk struct {
	Name        string      `json:"Name"` // nvme0n1; changes between boots, never an identity
	WWID        string      `json:"WWID"` // Talos' notation: eui.…, naa.…, nvme.…, t10.…; "" if it has none
	Serial      string      `json:"Serial"`
	Model       string      `json:"Model"`
	SizeBytes   int64       `json:"SizeBytes"`
	SectorBytes int         `json:"SectorBytes"` // logical
	Rotational  bool        `json:"Rotational"`
	Transport   string      `json:"Transport"` // nvme, sata, …
	Partitions  []Partition `json:"Partitions"`
	BootCode    bool        `json:"BootCode,omitempty"` // its first sector has code that a BIOS would run
	Silent      bool        `json:"Silent,omitempty"`   // it does not answer: nobody knows what is on it
	// Signatures are what stands on the disk itself, outside of partitions: gpt, ext4, linux_raid_member, …
	Signatures []string      `json:"Signatures"`
	Talos      *EarlierTalos `json:"Talos"` // nil: none is on it
	// Contents names what is on it: partitions, filesystem signatures, raid membership. Empty: blank.
	Contents []string `json:"Contents"`
	// Earlier says that this was read before the last install of the server: see Server.Today.
	Earlier bool `json:"-"`
}

// Partition of a disk.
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
	MountedAt string `json:"MountedAt,omitempty"` // where the rescue system has it, or what stands on it, mounted
	// Loaders are what an EFI system partition has in its directory EFI, as EFI/BOOT; Unreadable: it could not be mounted.
	Loaders    []string `json:"Loaders,omitempty"`
	Unreadable bool     `json:"Unreadable,omitempty"`
	System     *System  `json:"System,omitempty"` // nil: none, or it was not looked for
}

// TypeBIOS is the type of the partition that GRUB has its code in on disks with a GUID partition table.
const TypeBIOS = "21686148-6449-6e6f-744e-656564454649"

// TypeEFI is the type of EFI system partitions.
const TypeEFI = "c12a7328-f81f-11d2-ba4b-00a0c93ec93b"

// EFI says whether firmware looks for boot loaders there.
func (p Partition) EFI() bool { return p.Type == TypeEFI || p.Type == "0xef" }

// talosLabels are the partitions of a Talos that has run. Source: talos pkg/machinery/constants.
var talosLabels = []string{"EFI", "BIOS", "BOOT", "META", "STATE", "EPHEMERAL", "ETCD", "CRI", "KUBELET", "LOG", "IMAGECACHE"}

// OfTalos says whether a partition has a label of those that Talos makes.
func (p Partition) OfTalos() bool { return slices.Contains(talosLabels, p.Label) }

// System is an operating system that was found in a partition.
type System struct {
	Name string `json:"Name"` // Debian GNU/Linux 12 (bookworm)
	// Used is the first sign that somebody has worked with it since its provider's image was put there, or why that
	// cannot be ruled out; "": nobody has.
	Used string `json:"Used,omitempty"`
}

// EarlierTalos is a Talos that was found on a disk.
type EarlierTalos struct {
	Partitions []string `json:"Partitions"`           // labels of its partitions, as EFI, META, STATE, EPHEMERAL
	Encrypted  bool     `json:"Encrypted,omitempty"`  // STATE is; then nothing more is known
	Unreadable bool     `json:"Unreadable,omitempty"` // STATE could not be mounted
	Nameless   bool     `json:"Nameless,omitempty"`   // STATE has a config, in which no cluster was found
	Cluster    string   `json:"Cluster,omitempty"`    // name of its cluster; "" if it never got a config
	ClusterID  string   `json:"ClusterID,omitempty"`  // Talos' own id of the cluster
	Endpoint   string   `json:"Endpoint,omitempty"`
	Hostname   string   `json:"Hostname,omitempty"`
}

// Array is what stands on one or several disks together.
type Array struct {
	Kind    string   `json:"Kind"`    // md, lvm, luks, zfs, btrfs, ceph
	Name    string   `json:"Name"`    // md0, a volume group's or a pool's name
	ID      string   `json:"ID"`      // its UUID
	Level   string   `json:"Level"`   // raid1, …; "" if that means nothing for its kind
	Active  bool     `json:"Active"`  // the rescue system has it running: it holds its disks
	Members []string `json:"Members"` // names of the partitions or disks it stands on, of this boot
	Missing int      `json:"Missing"` // members it has besides, that were not found; 0 if unknown
}

// ID is what a person and an assignment call the disk: its WWID, else its serial number, else "".
func (d Disk) ID() string {
	switch {
	case d.WWID != "":
		return d.WWID
	case d.Serial != "":
		return "serial:" + d.Serial
	}
	return ""
}

// Called says whether id, a WWID or "serial:…", names the disk.
func (d Disk) Called(id string) bool {
	return id != "" && (d.WWID == id || d.Serial != "" && "serial:"+d.Serial == id)
}

// Blank says that nothing is on the disk as far as can be seen. An empty partition table counts as nothing.
func (d Disk) Blank() bool { return len(d.Contents) == 0 }

// holds says whether a device of this boot is the disk or one of its partitions.
func (d Disk) holds(device string) bool {
	return d.Name == device || slices.ContainsFunc(d.Partitions, func(p Partition) bool { return p.Name == device })
}

// ArraysOn lists what stands on a disk.
func (f *Facts) ArraysOn(d Disk) []Array {
	var on []Array
	for _, a := range f.Arrays {
		if slices.ContainsFunc(a.Members, d.holds) {
			on = append(on, a)
		}
	}
	return on
}

// DisksOf lists the disks an array stands on.
func (f *Facts) DisksOf(a Array) []Disk {
	var under []Disk
	for _, d := range f.Disks {
		if slices.ContainsFunc(a.Members, d.holds) {
			under = append(under, d)
		}
	}
	return under
}

// Disk finds a disk by its WWID or "serial:…".
func (f *Facts) Disk(id string) (Disk, bool) {
	for _, d := range f.Disks {
		if d.Called(id) {
			return d, true
		}
	}
	return Disk{}, false
}

// TalosWWID turns what lsblk prints as WWN into what Talos calls the WWID: 0x5002… is naa.5002…, eui.… and
// nvme.… stay. Source: siderolabs/go-blockdevice block/device_linux.go.
func TalosWWID(wwn string) string {
	wwn = strings.TrimSpace(wwn)
	if rest, ok := strings.CutPrefix(wwn, "0x"); ok {
		return "naa." + rest
	}
	return wwn
}

// String says whose Talos it was.
func (t *EarlierTalos) String() string {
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
	case t.Nameless:
		return "Talos with a config that names no cluster"
	}
	return "Talos without a config"
}
