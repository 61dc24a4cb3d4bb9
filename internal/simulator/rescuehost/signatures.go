package rescuehost

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Kinds of signatures for WriteSignature, as libblkid names them.
const (
	LUKS  = "crypto_LUKS"
	LVM   = "LVM2_member" // the name is the volume group's
	ZFS   = "zfs_member"  // the name is the pool's
	Btrfs = "btrfs"       // the name is the label
	Ceph  = "ceph_bluestore"
)

const (
	headerSize = 8192 // the part of a device that is probed

	luksMagic      = "LUKS\xba\xbe"
	cephMagic      = "bluestore block device\n"
	gptMagic       = "EFI PART"
	lvmMagic       = "LVM2 001"
	lvmMagicOffset = 0x218
	lvmNameOffset  = 5120
	poolOffset     = 7168 // of our marks for ZFS and Btrfs; the real ones lie further into the device
)

// WriteSignature writes a signature of the kind at an offset of a disk. Members with the same name belong together.
func WriteSignature(d *world.Disk, off int64, kind, name string) error {
	b, uuid := make([]byte, headerSize), memberUUID(kind, name)
	switch kind {
	case LUKS:
		copy(b, luksMagic+"\x00\x01")
		copy(b[168:208], uuid)
	case LVM:
		copy(b[0x200:], "LABELONE")
		copy(b[lvmMagicOffset:], lvmMagic+strings.ReplaceAll(uuid, "-", ""))
		copy(b[lvmNameOffset:], name+" {\n")
	case Ceph:
		copy(b, cephMagic+uuid+"\n")
	case ZFS, Btrfs:
		copy(b[poolOffset:], kind+"\n"+name+"\n")
	default:
		return fmt.Errorf("unknown kind of signature %q", kind)
	}
	_, err := d.WriteAt(b, off)
	return err
}

// memberUUID derives the UUID of a volume group, pool or volume from its name.
func memberUUID(kind, name string) string {
	hash := fnv.New64a()
	hash.Write([]byte(kind + name))
	sum := hash.Sum64()
	return fmt.Sprintf("%08x-%04x-4000-8000-%012x", uint32(sum), uint16(sum>>32), sum>>16&0xffffffffffff)
}

// signature is a file system, a member of something, or a partition table that libblkid recognizes.
type signature struct {
	kind        string // xfs, gpt, linux_raid_member, …
	label, uuid string
	offset      int64 // of the magic bytes, which wipefs erases
	length      int
}

func (s signature) isPartitionTable() bool { return s.kind == "gpt" || s.kind == "PMBR" }

func readHeader(b blockDevice) []byte {
	header := make([]byte, headerSize)
	_, _ = b.ReadAt(header, 0) // an unreadable device has no signature
	return header
}

func trimPadding(b []byte) string { return strings.TrimRight(string(b), "\x00 ") }

func isLVMMember(header []byte) bool {
	return bytes.HasPrefix(header[lvmMagicOffset:], []byte(lvmMagic))
}

// probeSignatures returns all signatures on a device.
func probeSignatures(b blockDevice) []signature {
	header := readHeader(b)
	var all []signature
	switch kind, label, uuid := world.ReadSignature(b, 0); kind {
	case "xfs":
		all = append(all, signature{kind, label, uuid, 0, 4})
	case "ext4":
		all = append(all, signature{kind, label, uuid, 0x438, 2})
	case "vfat":
		all = append(all, signature{kind, label, uuid, 0x52, 8})
	}
	all = append(all, memberSignatures(header)...)
	return append(all, gptSignatures(b, header)...)
}

func memberSignatures(header []byte) []signature {
	var all []signature
	if bytes.HasPrefix(header, []byte(luksMagic)) {
		all = append(all, signature{LUKS, "", trimPadding(header[168:208]), 0, len(luksMagic)})
	}
	if isLVMMember(header) {
		all = append(all, signature{LVM, "", trimPadding(header[0x220:0x240]), lvmMagicOffset, len(lvmMagic)})
	}
	if uuid, ok := lineAfter(header, cephMagic); ok {
		all = append(all, signature{Ceph, "", uuid, 0, len(cephMagic)})
	}
	for _, kind := range []string{ZFS, Btrfs} {
		if name, ok := lineAfter(header[poolOffset:], kind+"\n"); ok {
			all = append(all, signature{kind, name, memberUUID(kind, name), poolOffset, len(kind)})
		}
	}
	if super, ok := parseRAIDSuperblock(header); ok {
		all = append(all, signature{"linux_raid_member", super.label, super.uuid, raidOffset, 4})
	}
	return all
}

// lineAfter returns the line that follows prefix, and reports whether b begins with prefix.
func lineAfter(b []byte, prefix string) (string, bool) {
	rest, ok := bytes.CutPrefix(b, []byte(prefix))
	if !ok {
		return "", false
	}
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	return string(line), true
}

// gptSignatures returns the primary header, the backup header and the protective MBR, as far as they exist.
func gptSignatures(b blockDevice, header []byte) []signature {
	var all []signature
	for _, offset := range []int64{world.SectorSize, b.Size() - world.SectorSize} {
		magic := make([]byte, len(gptMagic))
		if _, _ = b.ReadAt(magic, offset); string(magic) == gptMagic {
			all = append(all, signature{kind: "gpt", offset: offset, length: len(gptMagic)})
		}
	}
	if len(all) > 0 && header[510] == 0x55 && header[511] == 0xaa {
		all = append(all, signature{kind: "PMBR", offset: 510, length: 2})
	}
	return all
}

// probeContents returns the signature that lsblk and blkid show as a device's type, and the type of its partition table.
func probeContents(b blockDevice) (contents signature, tableType string) {
	for _, s := range probeSignatures(b) {
		if s.isPartitionTable() {
			tableType = "gpt"
		} else if contents.kind == "" {
			contents = s
		}
	}
	return contents, tableType
}
