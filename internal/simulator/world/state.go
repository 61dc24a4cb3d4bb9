package world

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
)

// EnsurePartition creates a partition with the given label unless it exists, and reports whether it created it. Size 0 takes the
// largest free range. A disk without a partition table gets one.
func EnsurePartition(d *Disk, label string, size int64) (bool, error) {
	sum := sha256.Sum256([]byte(d.Serial + d.WWN + d.Name + label))
	g, err := ReadGPT(d, d.SizeBytes)
	if errors.Is(err, ErrNoGPT) {
		g, err = &GPT{DiskGUID: guidFromHash(sum[16:])}, nil
	}
	if err != nil {
		return false, err
	}
	if g.Find(label) != nil {
		return false, nil
	}
	_, _ = rand.Read(sum[:]) // a recreated partition gets a new GUID
	p, err := g.Add(d.SizeBytes, label, TypeLinux, guidFromHash(sum[:]), size)
	if err != nil {
		return false, fmt.Errorf("%s: %w", d.Name, err)
	}
	d.Discard(p.Start, p.Size)
	return true, g.Write(d, d.SizeBytes)
}

// EnsureStatePartitions creates STATE on the system disk, as the first boot does, and EPHEMERAL if withEphemeral is set. A
// VolumeConfig can put EPHEMERAL on another disk; use EnsurePartition for that.
func EnsureStatePartitions(d *Disk, withEphemeral bool) error {
	if _, err := EnsurePartition(d, "STATE", sizeState); err != nil {
		return err
	}
	if !withEphemeral {
		return nil
	}
	_, err := EnsurePartition(d, "EPHEMERAL", 0)
	return err
}

// WipePartition discards a partition's content; the next boot formats it. The GUID changes, because Talos recreates the
// partition since 1.12.
func WipePartition(d *Disk, label string) error {
	g, err := ReadGPT(d, d.SizeBytes)
	if err != nil {
		return err
	}
	p := g.Find(label)
	if p == nil {
		_, err := findPartition(d, label)
		return err
	}
	d.Discard(p.Start, p.Size)
	sum := sha256.Sum256([]byte(p.GUID))
	p.GUID = guidFromHash(sum[:])
	return g.Write(d, d.SizeBytes)
}

func HasPartition(d *Disk, label string) bool {
	_, err := findPartition(d, label)
	return err == nil
}

// WriteFile writes a file to the partition with the given label, such as config.yaml on STATE. It formats an unformatted
// partition as xfs. Nil data removes the file.
func WriteFile(d *Disk, label, name string, data []byte) error {
	p, err := findPartition(d, label)
	if err != nil {
		return err
	}
	v, err := ReadVolume(d, p.Start, p.Size)
	if errors.Is(err, ErrNoVolume) {
		v, err = &Volume{Kind: "xfs", Label: label, UUID: p.GUID, Files: map[string][]byte{}}, nil
	}
	if err != nil {
		return err
	}
	v.Files[name] = data
	if data == nil {
		delete(v.Files, name)
	}
	return v.Write(d, p.Start, p.Size)
}

// ReadFile reads a file from a partition. It returns nil if the file does not exist or the partition is not formatted.
func ReadFile(d *Disk, label, name string) ([]byte, error) {
	p, err := findPartition(d, label)
	if err != nil {
		return nil, err
	}
	v, err := ReadVolume(d, p.Start, p.Size)
	if errors.Is(err, ErrNoVolume) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return v.Files[name], nil
}
