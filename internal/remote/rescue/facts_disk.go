package rescue

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// blockDevice is an entry of lsblk -J -b. Older versions write numbers and booleans as strings.
type blockDevice struct {
	Name      string        `json:"name"`
	Type      string        `json:"type"`
	Size      json.Number   `json:"size"`
	Model     string        `json:"model"`
	Serial    string        `json:"serial"`
	WWN       string        `json:"wwn"`
	RO        any           `json:"ro"`
	Rota      any           `json:"rota"`
	Tran      string        `json:"tran"`
	Sector    json.Number   `json:"log-sec"`
	FSType    string        `json:"fstype"`
	Label     string        `json:"label"`
	UUID      string        `json:"uuid"`
	PTType    string        `json:"pttype"`
	PartType  string        `json:"parttype"`
	PartUUID  string        `json:"partuuid"`
	PartLabel string        `json:"partlabel"`
	Mounted   string        `json:"mountpoint"`
	Children  []blockDevice `json:"children"`
}

// storageInfo holds the sections of facts.sh about block devices, keyed by device name.
type storageInfo struct {
	tree   []blockDevice
	blkid  map[string]map[string]string   // tags
	wipefs map[string][]string            // signature types
	sysfs  map[string]map[string]string   // of disks
	talos  map[string]map[string]string   // of STATE partitions
	system map[string]map[string]string   // of partitions with an operating system
	esp    map[string]map[string][]string // of EFI system partitions
	pvs    map[string][]string            // LVM physical volumes: group name, group UUID, missing members
	mdadm  map[string]map[string]string   // arrays by UUID
}

func parseStorage(f *fleet.Facts, sections map[string]string) error {
	var list struct {
		Blockdevices []blockDevice `json:"blockdevices"`
	}
	if err := json.Unmarshal([]byte(sections["lsblk"]), &list); err != nil {
		return fmt.Errorf("lsblk: %w", err)
	}

	st := &storageInfo{
		tree: list.Blockdevices, blkid: parseBlkid(sections["blkid"]), wipefs: parseWipefs(sections["wipefs"]), sysfs: firstValues(parseDeviceBlocks(sections["sysfs"], "disk")),
		talos: firstValues(parseDeviceBlocks(sections["talos"], "device")), system: firstValues(parseDeviceBlocks(sections["systems"], "device")), esp: parseDeviceBlocks(sections["esp"], "device"), pvs: parsePVs(sections["pvs"]), mdadm: parseMdadm(sections["mdadm"]),
	}
	unresponsive := strings.Fields(sections["silent"])
	for _, b := range st.tree {
		size, err := cmp.Or(b.Size, "0").Int64()
		if err != nil {
			return fmt.Errorf("lsblk: size of %s: %w", b.Name, err)
		}
		if b.Type != "disk" || isTrue(b.RO) || size == 0 || strings.HasPrefix(b.Name, "zram") {
			continue // loop0 holds the rescue system; partitions are listed under their disk
		}
		d := st.buildDisk(b, size)
		if d.Unresponsive = slices.Contains(unresponsive, b.Name); d.Unresponsive {
			d.Contents = append(d.Contents, "it does not answer")
		}
		f.Disks = append(f.Disks, d)
	}

	slices.SortFunc(f.Disks, func(a, b fleet.Disk) int { return strings.Compare(a.Name, b.Name) })
	f.Arrays = st.arrays()
	return nil
}

// isTrue interprets a boolean from any version of lsblk.
func isTrue(v any) bool { return v == true || v == "1" }

func (st *storageInfo) buildDisk(b blockDevice, size int64) fleet.Disk {
	attrs := st.sysfs[b.Name]
	d := fleet.Disk{
		Name: b.Name, Model: strings.TrimSpace(b.Model), SizeBytes: size, Rotational: isTrue(b.Rota), Transport: cmp.Or(b.Tran, guessTransport(b.Name)),
		// Prefer the source that Talos reads (siderolabs/go-blockdevice block/device_linux.go) to lsblk's value from udev.
		WWID:   cmp.Or(attrs["wwid"], attrs["device/wwid"], fleet.TalosWWID(b.WWN)),
		Serial: cmp.Or(strings.TrimSpace(b.Serial), attrs["serial"], attrs["device/serial"], attrs["vpd80"]),
	}
	var links []string
	for link := range strings.FieldsSeq(attrs["links"]) {
		links = append(links, "/dev/"+link)
	}
	d.Link = fleet.SerialLink(links)

	code, marked := strings.CutSuffix(attrs["boot"], "55aa") // a BIOS boots only a sector with this signature
	d.BootCode = marked && strings.Trim(code, "0") != ""
	sector, _ := cmp.Or(b.Sector, "0").Int64() // for display only
	d.SectorBytes = int(sector)
	for _, c := range b.Children {
		if c.Type == "part" {
			d.Partitions = append(d.Partitions, st.buildPartition(c))
		}
	}
	d.Signatures = st.signatures(b)
	d.Talos = st.findExistingTalos(d)
	d.Contents = st.describeContents(b)
	return d
}

// guessTransport infers a disk's transport from its name, for when lsblk does not report it.
func guessTransport(name string) string {
	switch {
	case strings.HasPrefix(name, "nvme"):
		return "nvme"
	case strings.HasPrefix(name, "vd"):
		return "virtio"
	}
	return ""
}

var partitionNumberPattern = regexp.MustCompile(`[0-9]+$`)

func (st *storageInfo) buildPartition(b blockDevice) fleet.Partition {
	tags := st.blkid[b.Name]
	p := fleet.Partition{
		Name: b.Name, Label: cmp.Or(b.PartLabel, tags["PART_ENTRY_NAME"]), Type: strings.ToLower(cmp.Or(b.PartType, tags["PART_ENTRY_TYPE"])),
		UUID: strings.ToLower(cmp.Or(b.PartUUID, tags["PART_ENTRY_UUID"])), FSLabel: cmp.Or(b.Label, tags["LABEL"]), FSUUID: cmp.Or(b.UUID, tags["UUID"]),
		FSType: st.fsType(b), MountedAt: b.mountedAt(),
	}
	p.Number, _ = strconv.Atoi(partitionNumberPattern.FindString(b.Name))
	p.SizeBytes, _ = cmp.Or(b.Size, "0").Int64()
	if esp, ok := st.esp[b.Name]; ok {
		p.Loaders, p.Unreadable = esp["loader"], len(esp["unreadable"]) > 0
	}
	if found := st.system[b.Name]; found["system"] != "" {
		p.System = &fleet.InstalledOS{Name: unquoteYAML(found["system"]), SignOfUse: found["used"]}
		if found["untouched"] != "yes" {
			p.System.SignOfUse = cmp.Or(p.System.SignOfUse, "it could not be fully inspected")
		}
	}
	return p
}

// mountedAt returns where the rescue system has mounted the device, or a device built on it.
func (b blockDevice) mountedAt() string {
	mountPoint := b.Mounted
	for _, c := range b.Children {
		mountPoint = cmp.Or(mountPoint, c.mountedAt())
	}
	return mountPoint
}

// fsType returns what a device holds, according to lsblk, blkid or wipefs. udev and blkid report nothing for a device with
// several signatures.
func (st *storageInfo) fsType(b blockDevice) string {
	kind := cmp.Or(b.FSType, st.blkid[b.Name]["TYPE"])
	if kind == "" {
		kind = strings.Join(slices.DeleteFunc(slices.Clone(st.wipefs[b.Name]), isPartitionTable), "+")
	}
	return kind
}

func isPartitionTable(kind string) bool {
	return slices.Contains([]string{"gpt", "PMBR", "dos", "atari", "mac", "sun", "bsd"}, kind)
}

// signatures returns the signatures on the disk itself, outside of partitions.
func (st *storageInfo) signatures(b blockDevice) []string {
	all := slices.Clone(st.wipefs[b.Name])
	for _, kind := range []string{b.PTType, st.blkid[b.Name]["PTTYPE"], b.FSType, st.blkid[b.Name]["TYPE"]} {
		if kind != "" {
			all = append(all, kind)
		}
	}
	all = slices.DeleteFunc(all, func(kind string) bool { return kind == "PMBR" })
	slices.Sort(all)
	return slices.Compact(all)
}

// describeContents lists everything on a device and its children, for display.
func (st *storageInfo) describeContents(b blockDevice) []string {
	var out []string
	if kind := st.fsType(b); kind != "" {
		out = append(out, strings.Join(strings.Fields(b.Name+" "+kind+" "+cmp.Or(b.Label, st.blkid[b.Name]["LABEL"])), " "))
	}
	for _, c := range b.Children {
		inner := st.describeContents(c)
		if len(inner) == 0 {
			inner = []string{strings.TrimSpace(c.Name + " " + c.Type + " " + cmp.Or(c.PartLabel, st.blkid[c.Name]["PART_ENTRY_NAME"]))}
		}
		out = append(out, inner...)
	}
	return out
}

// findExistingTalos looks for the partitions that only Talos creates: META, STATE and EPHEMERAL. It returns nil if there are none.
func (st *storageInfo) findExistingTalos(d fleet.Disk) *fleet.ExistingTalos {
	var t fleet.ExistingTalos
	isTalos := false
	for _, p := range d.Partitions {
		if !p.HasTalosLabel() {
			continue
		}
		t.Partitions = append(t.Partitions, p.Label)
		isTalos = isTalos || p.Label == "META" || p.Label == "STATE" || p.Label == "EPHEMERAL"
		if found := st.talos[p.Name]; found != nil && p.Label == "STATE" {
			t.Encrypted, t.Unreadable = found["encrypted"] == "yes", found["unreadable"] == "yes"
			t.Cluster, t.ClusterID, t.Endpoint, t.Hostname = unquoteYAML(found["cluster"]), unquoteYAML(found["id"]), unquoteYAML(found["endpoint"]), unquoteYAML(found["hostname"])
			t.NoClusterName = found["config"] == "yes" && t.Cluster == "" && t.ClusterID == ""
		}
	}
	if !isTalos {
		return nil
	}
	return &t
}

// unquoteYAML strips the quotes and a trailing comment from a YAML scalar.
func unquoteYAML(text string) string {
	text, _, _ = strings.Cut(text, " #")
	return strings.Trim(strings.TrimSpace(text), `"'`)
}

// parseDeviceBlocks groups lines of NAME=VALUE by device. A line whose name is headerKey starts a new device.
func parseDeviceBlocks(text, headerKey string) map[string]map[string][]string {
	all := map[string]map[string][]string{}
	var current map[string][]string
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimRight(line, "\r\n"), "=")
		value = strings.TrimSpace(value)
		switch {
		case name == headerKey:
			current = map[string][]string{}
			all[value] = current
		case current != nil && value != "":
			current[name] = append(current[name], value)
		}
	}
	return all
}

// firstValues keeps only the first value of each name.
func firstValues(all map[string]map[string][]string) map[string]map[string]string {
	out := map[string]map[string]string{}
	for device, named := range all {
		out[device] = map[string]string{}
		for name, list := range named {
			out[device][name] = list[0]
		}
	}
	return out
}

var hexEscape = regexp.MustCompile(`\\x[0-9a-f]{2}`)

// parseBlkid parses blkid -o export, which escapes the characters that are special to a shell.
func parseBlkid(text string) map[string]map[string]string {
	all := firstValues(parseDeviceBlocks(text, "DEVNAME"))
	out := map[string]map[string]string{}
	for device, tags := range all {
		for name, value := range tags {
			value = hexEscape.ReplaceAllStringFunc(value, func(x string) string {
				n, _ := strconv.ParseUint(x[2:], 16, 8) // the pattern guarantees two hex digits
				return string(rune(n))
			})
			tags[name] = strings.TrimSpace(strings.ReplaceAll(value, `\`, ""))
		}
		tags["PART_ENTRY_NAME"] = cmp.Or(tags["PART_ENTRY_NAME"], tags["PARTLABEL"])
		tags["PART_ENTRY_UUID"] = cmp.Or(tags["PART_ENTRY_UUID"], tags["PARTUUID"])
		out[strings.TrimPrefix(device, "/dev/")] = tags
	}
	return out
}

// parseWipefs parses wipefs -n -J into signature types by device. wipefs prints nothing if there are none.
func parseWipefs(text string) map[string][]string {
	var list struct {
		Signatures []struct {
			Device string `json:"Device"`
			Type   string `json:"Type"`
		} `json:"signatures"`
	}
	all := map[string][]string{}
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		return all
	}
	for _, s := range list.Signatures {
		if !slices.Contains(all[s.Device], s.Type) {
			all[s.Device] = append(all[s.Device], s.Type)
		}
	}
	return all
}
