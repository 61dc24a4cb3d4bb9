package world

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"unicode/utf16"
)

// SectorSize is the logical sector size of every simulated disk.
const SectorSize = 512

// Partition type GUIDs that Talos uses (siderolabs/talos, pkg/machinery/imager and internal/pkg/partition).
const (
	TypeEFI   = "c12a7328-f81f-11d2-ba4b-00a0c93ec93b"
	TypeBIOS  = "21686148-6449-6e6f-744e-656564454649"
	TypeLinux = "0fc63daf-8483-4772-8e79-3d69d8477de4"
)

// ErrNoGPT means that a disk has no valid GUID partition table.
var ErrNoGPT = errors.New("no valid GUID partition table")

const (
	gptEntries     = 128
	gptEntrySize   = 128
	gptArraySize   = gptEntries * gptEntrySize
	gptFirstUsable = 2*SectorSize + gptArraySize // first byte partitions may use
	gptBackupSize  = gptArraySize + SectorSize   // at the end of the disk
	partAlign      = int64(1 << 20)              // alignment of partition starts
	gptSignature   = "EFI PART\x00\x00\x01\x00"  // revision 1.0
)

// Partition is a GPT entry. Start and Size are in bytes.
type Partition struct {
	Index      int // starts at 1
	Type, GUID string
	Label      string
	Start      int64
	Size       int64
	Attributes uint64
}

// GPT is a GUID partition table.
type GPT struct {
	DiskGUID   string
	Partitions []Partition
	// FromBackup is set if the primary table was unusable. BackupAtEnd is set if an intact backup is at the very end of the
	// disk; it is false after an image was written to a larger disk.
	FromBackup, BackupAtEnd bool
}

// Find returns the partition with the given label, or nil.
func (g *GPT) Find(label string) *Partition {
	i := slices.IndexFunc(g.Partitions, func(p Partition) bool { return p.Label == label })
	if i < 0 {
		return nil
	}
	return &g.Partitions[i]
}

// ReadGPT reads the partition table of a device of size bytes. It returns ErrNoGPT if neither copy is valid.
func ReadGPT(r io.ReaderAt, size int64) (*GPT, error) {
	primary, err := readGPTCopy(r, SectorSize)
	backup, backupErr := readGPTCopy(r, size-SectorSize)
	switch {
	case err == nil:
		primary.BackupAtEnd = backupErr == nil
		return primary, nil
	case backupErr == nil:
		backup.FromBackup, backup.BackupAtEnd = true, true
		return backup, nil
	}
	return nil, err
}

func readGPTCopy(r io.ReaderAt, headerOffset int64) (*GPT, error) {
	head := make([]byte, SectorSize)
	if headerOffset < SectorSize {
		return nil, ErrNoGPT
	}
	if _, err := r.ReadAt(head, headerOffset); err != nil && err != io.EOF {
		return nil, err
	}

	if string(head[:len(gptSignature)]) != gptSignature {
		return nil, ErrNoGPT
	}
	le := binary.LittleEndian
	length, sum := le.Uint32(head[12:]), le.Uint32(head[16:])
	if length < 92 || length > SectorSize {
		return nil, ErrNoGPT
	}

	clear(head[16:20])
	if crc32.ChecksumIEEE(head[:length]) != sum || le.Uint64(head[24:]) != uint64(headerOffset/SectorSize) {
		return nil, fmt.Errorf("%w: header checksum", ErrNoGPT)
	}
	count, entrySize := le.Uint32(head[80:]), le.Uint32(head[84:])
	if count > 1024 || entrySize < gptEntrySize || entrySize > 4096 {
		return nil, ErrNoGPT
	}

	array := make([]byte, count*entrySize)
	if _, err := r.ReadAt(array, int64(le.Uint64(head[72:]))*SectorSize); err != nil && err != io.EOF {
		return nil, err
	}
	if crc32.ChecksumIEEE(array) != le.Uint32(head[88:]) {
		return nil, fmt.Errorf("%w: entries checksum", ErrNoGPT)
	}

	g := &GPT{DiskGUID: guidString(head[56:72])}
	for i := range int(count) {
		e := array[i*int(entrySize):][:gptEntrySize]
		if !isZero(e[:16]) {
			g.Partitions = append(g.Partitions, decodeGPTEntry(i+1, e))
		}
	}
	return g, nil
}

func decodeGPTEntry(index int, e []byte) Partition {
	le := binary.LittleEndian
	first, last := int64(le.Uint64(e[32:])), int64(le.Uint64(e[40:]))
	name := make([]uint16, 36)
	for i := range name {
		name[i] = le.Uint16(e[56+2*i:])
	}
	label := strings.TrimRight(string(utf16.Decode(name)), "\x00")
	return Partition{
		Index: index, Type: guidString(e[:16]), GUID: guidString(e[16:32]), Label: label,
		Start: first * SectorSize, Size: (last - first + 1) * SectorSize, Attributes: le.Uint64(e[48:]),
	}
}

// Write writes the protective MBR, the table and its backup to a device of size bytes.
func (g *GPT) Write(w io.WriterAt, size int64) error {
	head, tail, err := g.encode(size)
	if err != nil {
		return err
	}
	if _, err := w.WriteAt(head, 0); err != nil {
		return err
	}
	_, err = w.WriteAt(tail, size-int64(len(tail)))
	return err
}

// encode returns the first 34 and the last 33 sectors of the disk.
func (g *GPT) encode(size int64) (head, tail []byte, err error) {
	array := make([]byte, gptArraySize)
	for _, p := range g.Partitions {
		if p.Index < 1 || p.Index > gptEntries {
			return nil, nil, fmt.Errorf("partition number %d is out of range", p.Index)
		}
		if p.Start < gptFirstUsable || p.Start+p.Size > size-gptBackupSize {
			return nil, nil, fmt.Errorf("partition %s does not fit", p.Label)
		}
		putGPTEntry(array[(p.Index-1)*gptEntrySize:], p)
	}
	last := size/SectorSize - 1
	head = make([]byte, gptFirstUsable)
	writeProtectiveMBR(head, size/SectorSize)
	g.writeHeader(head[SectorSize:2*SectorSize], array, 1, last, 2, last)
	copy(head[2*SectorSize:], array)
	tail = make([]byte, gptBackupSize)
	copy(tail, array)
	g.writeHeader(tail[gptArraySize:], array, last, 1, last-gptArraySize/SectorSize, last)
	return head, tail, nil
}

func (g *GPT) writeHeader(h, array []byte, selfLBA, alternateLBA, entriesLBA, lastLBA int64) {
	le := binary.LittleEndian
	copy(h, gptSignature)
	le.PutUint32(h[12:], 92)
	le.PutUint64(h[24:], uint64(selfLBA))
	le.PutUint64(h[32:], uint64(alternateLBA))
	le.PutUint64(h[40:], gptFirstUsable/SectorSize)
	le.PutUint64(h[48:], uint64(lastLBA-gptBackupSize/SectorSize))
	copy(h[56:], guidBytes(g.DiskGUID))
	le.PutUint64(h[72:], uint64(entriesLBA))
	le.PutUint32(h[80:], gptEntries)
	le.PutUint32(h[84:], gptEntrySize)
	le.PutUint32(h[88:], crc32.ChecksumIEEE(array))
	le.PutUint32(h[16:], crc32.ChecksumIEEE(h[:92]))
}

func putGPTEntry(e []byte, p Partition) {
	le := binary.LittleEndian
	copy(e, guidBytes(p.Type))
	copy(e[16:], guidBytes(p.GUID))
	le.PutUint64(e[32:], uint64(p.Start/SectorSize))
	le.PutUint64(e[40:], uint64((p.Start+p.Size)/SectorSize-1))
	le.PutUint64(e[48:], p.Attributes)
	for i, c := range utf16.Encode([]rune(p.Label)) {
		if i < 36 {
			le.PutUint16(e[56+2*i:], c)
		}
	}
}

func writeProtectiveMBR(b []byte, sectors int64) {
	e := b[446:462]
	e[2], e[4] = 2, 0xee
	copy(e[5:], []byte{0xff, 0xff, 0xff})
	binary.LittleEndian.PutUint32(e[8:], 1)
	binary.LittleEndian.PutUint32(e[12:], uint32(min(sectors-1, 0xffffffff)))
	b[510], b[511] = 0x55, 0xaa
}

// Add creates a MiB-aligned partition in the largest free range. Size 0 takes the whole range.
func (g *GPT) Add(diskSize int64, label, typeGUID, guid string, size int64) (*Partition, error) {
	index := 1
	for slices.ContainsFunc(g.Partitions, func(p Partition) bool { return p.Index == index }) {
		index++
	}
	start, free := g.largestFreeRange(diskSize)
	if size == 0 {
		size = free
	}
	if size <= 0 || size > free {
		return nil, fmt.Errorf("partition %s: no space left on the disk", label)
	}
	g.Partitions = append(g.Partitions, Partition{Index: index, Type: typeGUID, GUID: guid, Label: label, Start: start, Size: size})
	return &g.Partitions[len(g.Partitions)-1], nil
}

// SortedPartitions returns the partitions ordered by their start.
func (g *GPT) SortedPartitions() []Partition {
	return slices.SortedFunc(slices.Values(g.Partitions), func(a, b Partition) int { return cmp.Compare(a.Start, b.Start) })
}

// ZapGPT wipes both copies of the table and the protective MBR, as sgdisk --zap-all does.
func ZapGPT(w io.WriterAt, size int64) error {
	if _, err := w.WriteAt(make([]byte, gptFirstUsable), 0); err != nil {
		return err
	}
	_, err := w.WriteAt(make([]byte, gptBackupSize), size-gptBackupSize)
	return err
}

// guidBytes encodes a GUID in its mixed-endian form. A malformed GUID encodes as all zeroes.
func guidBytes(s string) []byte {
	b := make([]byte, 16)
	var a uint32
	var c, d, e uint16
	var f uint64
	if _, err := fmt.Sscanf(s, "%08x-%04x-%04x-%04x-%012x", &a, &c, &d, &e, &f); err != nil {
		return b
	}
	binary.LittleEndian.PutUint32(b, a)
	binary.LittleEndian.PutUint16(b[4:], c)
	binary.LittleEndian.PutUint16(b[6:], d)
	binary.BigEndian.PutUint64(b[8:], uint64(e)<<48|f)
	return b
}

func guidString(b []byte) string {
	le := binary.LittleEndian
	return fmt.Sprintf("%08x-%04x-%04x-%x-%x", le.Uint32(b), le.Uint16(b[4:]), le.Uint16(b[6:]), b[8:10], b[10:16])
}

func guidFromHash(sum []byte) string {
	b := bytes.Clone(sum[:16])
	b[7], b[8] = b[7]&0x0f|0x40, b[8]&0x3f|0x80
	return guidString(b)
}
