package installer

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/cavaliergopher/cpio"
	"github.com/klauspost/compress/zstd"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const squashfsMagic = "hsqs"

// bootChange adds extensions to a boot file. It keeps what is needed to check the result.
type bootChange struct {
	spec          Spec
	isUKI         bool
	openExtension func(ctx context.Context, digest string, arch fleet.Architecture) (io.ReadCloser, error)

	old     *io.SectionReader   // the boot file of the base
	kept    *io.SectionReader   // the archives of its initramfs
	oldList extensionList       // the list in those archives
	added   map[string]checksum // the files in the new archive
}

// apply returns the new boot file. It is valid while old and archiveFile are open.
func (c *bootChange) apply(ctx context.Context, old *io.SectionReader, archiveFile temporaryFile) (concatenation, error) {
	c.old = old
	if !c.isUKI {
		return c.extendInitramfs(ctx, old, archiveFile)
	}

	uki, err := parseUKI(old)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ukiName, err)
	}
	initramfs, err := c.extendInitramfs(ctx, uki.initramfs(), archiveFile)
	if err != nil {
		return nil, err
	}
	return uki.withInitramfs(initramfs)
}

func (c *bootChange) extendInitramfs(ctx context.Context, initramfs *io.SectionReader, archiveFile temporaryFile) (concatenation, error) {
	var err error
	if c.kept, c.oldList, err = readInitramfs(ctx, initramfs); err != nil {
		return nil, fmt.Errorf("initramfs: %w", err)
	}
	for _, e := range c.spec.Extensions {
		if c.oldList.indexOf(e.Name) >= 0 {
			return nil, fleet.Errorf(fleet.Refused, "%s already has an extension named %s", c.spec.Base, e.Name).
				WithHint("rename yours in manifest.yaml, or remove the official one from the schematic")
		}
	}
	list, err := c.oldList.marshalWith(c.spec.Extensions)
	if err != nil {
		return nil, err
	}

	archive, err := archiveFile.fill(func(w io.Writer) error { return c.writeArchive(ctx, w, list) })
	return concatenation{c.kept, archive}, err
}

// writeArchive compresses only to give the kernel a checksum and a frame that needs no alignment. Every Talos kernel reads zstd.
func (c *bootChange) writeArchive(ctx context.Context, w io.Writer, list []byte) error {
	frame, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(1<<20), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	archive := cpio.NewWriter(frame)
	c.added = map[string]checksum{}

	if err := c.writeFile(archive, listName, int64(len(list)), fromBytes(list)); err != nil {
		return err
	}
	for _, e := range c.spec.Extensions {
		if err := c.writeExtension(ctx, archive, e); isDiskError(err) {
			return err
		} else if err != nil {
			return fleet.Errorf(fleet.KindOf(err), "read extension %s: %w", e.ID(), err)
		}
	}
	return errors.Join(archive.Close(), frame.Close())
}

func (c *bootChange) writeExtension(ctx context.Context, archive *cpio.Writer, e fleet.Extension) error {
	r, err := c.openExtension(ctx, e.Digest, c.spec.Architecture)
	if err != nil {
		return err
	}
	defer r.Close()

	contents := bufio.NewReaderSize(withContext(ctx, r), bufferSize)
	if magic, err := contents.Peek(len(squashfsMagic)); string(magic) != squashfsMagic {
		return cmp.Or(err, errors.New("it is not a squashfs"))
	}
	return c.writeFile(archive, fileName(e), e.Sizes[c.spec.Architecture], contents)
}

func (c *bootChange) writeFile(archive *cpio.Writer, name string, size int64, contents io.Reader) error {
	if err := archive.WriteHeader(&cpio.Header{Name: name, Mode: cpio.TypeReg | 0o644, Links: 1, Size: size}); err != nil {
		return err
	}
	hash := sha256.New()
	n, err := io.Copy(io.MultiWriter(archive, hash), contents)
	if errors.Is(err, cpio.ErrWriteTooLong) || err == nil && n != size {
		return fmt.Errorf("it does not have the expected %d bytes", size)
	}
	c.added[name] = checksum(hash.Sum(nil))
	return err
}
