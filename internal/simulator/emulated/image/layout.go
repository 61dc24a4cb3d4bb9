package image

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const mib = 1 << 20

// layout holds partition and disk sizes in bytes.
type layout struct {
	efi, bios, boot, meta int64
	disk                  int64
}

// smallLayout returns sizes far below Talos' own. FAT32 needs 33 MiB, and XFS is unusable below 64 MiB.
func smallLayout() layout {
	return layout{efi: 48 * mib, bios: mib, boot: 64 * mib, meta: mib, disk: 120 * mib}
}

func partitionFile(dir, label string) string { return filepath.Join(dir, label+".img") }

// assemble combines the partitions into one disk image and installs GRUB.
func (l layout) assemble(ctx context.Context, dir string, p Parts, meta map[uint8]string, path string) (err error) {
	out, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()

	if err := out.Truncate(l.disk); err != nil {
		return err
	}
	table, err := l.partitionTable()
	if err != nil {
		return err
	}

	if err := table.Write(out, l.disk); err != nil {
		return err
	}
	for _, label := range []string{"EFI", "BOOT"} {
		if err := copySparse(out, table.Find(label).Start, partitionFile(dir, label)); err != nil {
			return err
		}
	}

	if len(meta) > 0 {
		block, err := world.EncodeMeta(meta)
		if err != nil {
			return err
		}
		if _, err := out.WriteAt(block, table.Find("META").Start); err != nil {
			return err
		}
	}

	return installGRUB(ctx, dir, p.GRUB, out, table.Find("BIOS").Start)
}

// partitionTable returns a table with the boot loaders' partitions and META. The first boot creates STATE and EPHEMERAL.
func (l layout) partitionTable() (*world.GPT, error) {
	const legacyBoot = 1 << 2 // attribute "legacy BIOS bootable"
	t := &world.GPT{DiskGUID: guidForLabel("talos-image-disk")}
	for _, p := range []struct {
		label, kind string
		size        int64
		attributes  uint64
	}{
		{"EFI", world.TypeEFI, l.efi, 0},
		{"BIOS", world.TypeBIOS, l.bios, legacyBoot},
		{"BOOT", world.TypeLinux, l.boot, 0},
		{"META", world.TypeLinux, l.meta, 0},
	} {
		part, err := t.Add(l.disk, p.label, p.kind, guidForLabel(p.label), p.size)
		if err != nil {
			return nil, err
		}
		part.Attributes = p.attributes
	}
	return t, nil
}

// guidForLabel derives a GUID from a label, as in Talos' reproducible images.
func guidForLabel(label string) string {
	b := sha256.Sum256([]byte(label))
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}

// copySparse copies the file at path into out at the given offset, skipping blocks of zeroes.
func copySparse(out *os.File, offset int64, path string) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()

	for buf := make([]byte, 64<<10); ; {
		n, err := io.ReadFull(in, buf)
		for _, b := range buf[:n] {
			if b == 0 {
				continue
			}
			if _, err := out.WriteAt(buf[:n], offset); err != nil {
				return err
			}
			break
		}
		offset += int64(n)
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func createSparseFile(path string, size int64) error {
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}
