package installer

import (
	"archive/tar"
	"cmp"
	"context"
	"debug/pe"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/siderolabs/talos/pkg/machinery/extensions"
)

// readBack checks the boot file in a new layer on the disk, and returns its size.
func (b *Builder) readBack(ctx context.Context, layer v1.Descriptor, entry int, change *bootChange) (int64, error) {
	if !b.cache.verify(layer) {
		return 0, errors.New("its layer does not match its digest")
	}
	f, err := b.cache.open(layer)
	if err != nil {
		return 0, err
	}
	defer f.Close()

	var h *tar.Header
	files := tar.NewReader(f)
	for range entry + 1 {
		if h, err = files.Next(); err != nil {
			return 0, err
		}
	}
	offset, err := f.Seek(0, io.SeekCurrent) // tar.Reader does not read ahead
	if err != nil {
		return 0, err
	}
	return h.Size, change.check(ctx, io.NewSectionReader(f, offset, h.Size))
}

// check compares a boot file with the old one and with the added files.
func (c *bootChange) check(ctx context.Context, file *io.SectionReader) error {
	initramfs := file
	if c.isUKI {
		var err error
		if initramfs, err = checkUKI(c.old, file); err != nil {
			return err
		}
	}

	if err := checkSame("the old initramfs", whole(c.kept), slice(initramfs, 0, c.kept.Size())); err != nil {
		return err
	}
	archives, err := splitInitramfs(ctx, initramfs)
	if err != nil {
		return err
	}
	last := archives[len(archives)-1]
	if last.start != c.kept.Size() {
		return errors.New("the new archive does not follow the old ones")
	}
	return c.checkArchive(ctx, last)
}

func (c *bootChange) checkArchive(ctx context.Context, a archive) error {
	sums := map[string]checksum{}
	err := a.walk(ctx, func(name string, contents io.Reader) (err error) {
		sums[name], err = checksumOf(contents)
		return err
	})
	if err != nil {
		return err
	}
	if !maps.Equal(sums, c.added) {
		return errors.New("the files in the new archive differ")
	}

	list, err := findList(ctx, []archive{a})
	if err != nil {
		return err
	}
	for _, e := range c.spec.Extensions {
		i := list.indexOf(e.Name)
		if i < 0 || list.layers[i].Image != fileName(e) {
			return fmt.Errorf("%s lacks %s", listName, e.Name)
		}
		list.layers = slices.Delete(list.layers, i, i+1)
	}
	if !slices.EqualFunc(list.layers, c.oldList.layers, func(a, b *extensions.Layer) bool { return *a == *b }) {
		return fmt.Errorf("the official extensions in %s differ", listName)
	}
	return nil
}

// checkUKI checks that only the initramfs has changed, and returns it. It uses debug/pe, which shares no mistakes with our parser.
func checkUKI(oldFile, newFile *io.SectionReader) (initramfs *io.SectionReader, err error) {
	if _, err := parseUKI(newFile); err != nil {
		return nil, err
	}
	old, oldErr := pe.NewFile(oldFile)
	changed, err := pe.NewFile(newFile)
	if err := cmp.Or(oldErr, err); err != nil {
		return nil, err
	}
	if !slices.EqualFunc(changed.Sections, old.Sections, func(a, b *pe.Section) bool { return a.Name == b.Name }) {
		return nil, errors.New("the list of sections has changed")
	}

	for i, s := range changed.Sections {
		if s.Name == initramfsSection {
			initramfs = io.NewSectionReader(s, 0, int64(s.VirtualSize))
		} else if s.Size > 0 {
			if err := checkSame("section "+s.Name, old.Sections[i].Open(), s.Open()); err != nil {
				return nil, err
			}
		}
	}
	if initramfs == nil {
		return nil, fmt.Errorf("no section %s", initramfsSection)
	}
	return initramfs, nil
}

func checkSame(what string, a, b io.Reader) error {
	sumA, errA := checksumOf(a)
	sumB, errB := checksumOf(b)
	if err := cmp.Or(errA, errB); err != nil {
		return err
	}
	if sumA != sumB {
		return fmt.Errorf("%s has changed", what)
	}
	return nil
}
