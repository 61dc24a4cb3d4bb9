package world

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// A volume stands in for a file system. Its first 4 KiB have the magic, label and UUID at their real offsets, so that blkid,
// lsblk and wipefs see XFS, ext4 or FAT. A tar archive of the files follows, and the rest must be zero. A checksum covers the
// content, so a volume that is half written, or written over unwiped data, is corrupt like a real file system.
//
//	   0  superblock of the imitated file system
//	3072  "TMVOLUME", length of the archive (u64), sha256 of superblock and archive
//	4096  archive, then zeroes
const (
	volumeHeaderSize   = 4096
	volumeRecordOffset = 3072
	volumeMagic        = "TMVOLUME"
)

// Errors of ReadVolume and ReadBoot.
var (
	ErrNoVolume = errors.New("no file system")
	ErrCorrupt  = errors.New("structure needs cleaning")
)

// Volume is the content of a partition. Files is keyed by slash-separated path without a leading slash; directories are implicit.
type Volume struct {
	Kind  string // xfs, vfat, ext4
	Label string
	UUID  string
	Files map[string][]byte
}

// encode returns the volume's bytes, without the zeroes that fill the rest of its partition.
func (v *Volume) encode(size int64) ([]byte, error) {
	var b bytes.Buffer
	b.Write(make([]byte, volumeHeaderSize))
	t := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(v.Files)) {
		data := v.Files[name]
		if err := t.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data)), Format: tar.FormatPAX}); err != nil {
			return nil, err
		}
		if _, err := t.Write(data); err != nil {
			return nil, err
		}
	}

	if err := t.Close(); err != nil {
		return nil, err
	}
	out := b.Bytes()
	if int64(len(out)) > size {
		return nil, errors.New("no space left on device")
	}

	v.writeSuperblock(out[:volumeRecordOffset])
	copy(out[volumeRecordOffset:], volumeMagic)
	binary.LittleEndian.PutUint64(out[volumeRecordOffset+8:], uint64(len(out)-volumeHeaderSize))
	sum := volumeChecksum(out[:volumeHeaderSize], out[volumeHeaderSize:])
	copy(out[volumeRecordOffset+16:], sum[:])
	return out, nil
}

// volumeChecksum hashes the header, excluding the checksum field, and the archive.
func volumeChecksum(head, archive []byte) (sum [32]byte) {
	h := sha256.New()
	h.Write(head[:volumeRecordOffset+16])
	h.Write(archive)
	h.Sum(sum[:0])
	return sum
}

// writeSuperblock writes the signatures that blkid looks for.
func (v *Volume) writeSuperblock(b []byte) {
	id := guidBytes(v.UUID)
	switch v.Kind {
	case "xfs":
		copy(b, "XFSB")
		binary.BigEndian.PutUint32(b[4:], 4096)
		copy(b[32:48], id)
		copy(b[108:120], v.Label)
	case "ext4":
		binary.LittleEndian.PutUint16(b[1080:], 0xef53)
		copy(b[1128:1144], id)
		copy(b[1144:1160], v.Label)
	case "vfat":
		copy(b, "\xeb\x58\x90mkfs.fat")
		binary.LittleEndian.PutUint16(b[11:], SectorSize)
		copy(b[67:71], fatSerial(v.UUID))
		copy(b[71:82], fmt.Sprintf("%-11s", v.Label))
		copy(b[82:90], "FAT32   ")
		b[510], b[511] = 0x55, 0xaa
	}
}

// fatSerial returns the FAT volume serial for a UUID in blkid's form (1A2B-3C4D), or for the start of a GUID.
func fatSerial(uuid string) []byte {
	var high, low uint16
	if n, _ := fmt.Sscanf(uuid, "%04X-%04X", &high, &low); n == 2 && len(uuid) == 9 {
		return []byte{byte(low), byte(low >> 8), byte(high), byte(high >> 8)}
	}
	return guidBytes(uuid)[:4]
}

// ReadSignature returns the file system type, label and UUID that blkid would find at off. The kind is "" if none is recognized.
func ReadSignature(r io.ReaderAt, off int64) (kind, label, uuid string) {
	b := make([]byte, volumeHeaderSize)
	if n, _ := r.ReadAt(b, off); n < len(b) {
		return "", "", ""
	}
	text := func(b []byte) string { return strings.TrimRight(string(b), " \x00") }
	switch {
	case string(b[:4]) == "XFSB":
		return "xfs", text(b[108:120]), guidString(b[32:48])
	case string(b[82:90]) == "FAT32   ":
		return "vfat", text(b[71:82]), fmt.Sprintf("%02X%02X-%02X%02X", b[70], b[69], b[68], b[67])
	case binary.LittleEndian.Uint16(b[1080:]) == 0xef53:
		return "ext4", text(b[1144:1160]), guidString(b[1128:1144])
	}
	return "", "", ""
}

// Write formats a range of the disk with the volume, discarding the previous content.
func (v *Volume) Write(d *Disk, off, size int64) error {
	out, err := v.encode(size)
	if err != nil {
		return err
	}
	d.Discard(off, size)
	_, err = d.WriteAt(out, off)
	return err
}

// ReadVolume reads the volume in a range. It returns ErrNoVolume if the range is not formatted, and ErrCorrupt if the volume is damaged.
func ReadVolume(r io.ReaderAt, off, size int64) (*Volume, error) {
	kind, label, uuid := ReadSignature(r, off)
	if kind == "" {
		return nil, ErrNoVolume
	}
	head := make([]byte, volumeHeaderSize)
	if _, err := r.ReadAt(head, off); err != nil && err != io.EOF {
		return nil, err
	}

	length := int64(binary.LittleEndian.Uint64(head[volumeRecordOffset+8:]))
	if string(head[volumeRecordOffset:volumeRecordOffset+8]) != volumeMagic || length < 0 || length > size-volumeHeaderSize {
		return nil, fmt.Errorf("%s %s: %w", kind, label, ErrCorrupt)
	}
	archive := make([]byte, length)
	if _, err := r.ReadAt(archive, off+volumeHeaderSize); err != nil && err != io.EOF {
		return nil, err
	}

	sum := volumeChecksum(head, archive)
	if !bytes.Equal(sum[:], head[volumeRecordOffset+16:volumeRecordOffset+48]) || !isZeroRange(r, off+volumeHeaderSize+length, size-volumeHeaderSize-length) {
		return nil, fmt.Errorf("%s %s: %w", kind, label, ErrCorrupt)
	}
	v := &Volume{Kind: kind, Label: label, UUID: uuid, Files: map[string][]byte{}}
	t := tar.NewReader(bytes.NewReader(archive))
	for {
		h, err := t.Next()
		if err == io.EOF {
			return v, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s %s: %w: %w", kind, label, ErrCorrupt, err)
		}
		content := make([]byte, h.Size)
		if _, err := io.ReadFull(t, content); err != nil {
			return nil, err
		}
		v.Files[h.Name] = content
	}
}

// isZeroRange reports whether a range contains only zeroes. It has a fast path for a Disk.
func isZeroRange(r io.ReaderAt, off, n int64) bool {
	if z, ok := r.(interface{ IsZeroRange(off, n int64) bool }); ok {
		return z.IsZeroRange(off, n)
	}
	buf := make([]byte, chunkSize)
	for n > 0 {
		part := min(n, int64(len(buf)))
		if _, err := r.ReadAt(buf[:part], off); err != nil && err != io.EOF {
			return false
		}
		if !isZero(buf[:part]) {
			return false
		}
		off, n = off+part, n-part
	}
	return true
}
