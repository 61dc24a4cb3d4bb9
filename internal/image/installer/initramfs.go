package installer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/cavaliergopher/cpio"
	"github.com/ulikunitz/xz"
)

const (
	maxArchives   = 64
	cpioAlignment = 4

	cpioMagic = "0707"
	zstdMagic = "\x28\xb5\x2f\xfd"
	xzMagic   = "\xfd7zX"
)

// archive is a part of an initramfs: cpio, either plain or in one zstd frame or xz stream.
type archive struct {
	magic string
	start int64
	data  *io.SectionReader
}

// readInitramfs returns the part of an initramfs to keep, and its list of extensions. That is all of it, unless it comes from an earlier
// build: then the appended archive is left out.
func readInitramfs(ctx context.Context, initramfs *io.SectionReader) (*io.SectionReader, extensionList, error) {
	archives, err := splitInitramfs(ctx, initramfs)
	if err != nil {
		return nil, extensionList{}, err
	}
	list, err := findList(ctx, archives)
	if err != nil {
		return nil, extensionList{}, err
	}

	end := initramfs.Size()
	if list.hasOwnExtensions() {
		last := archives[len(archives)-1]
		archives, end = archives[:len(archives)-1], last.start
		if list, err = findList(ctx, archives); err != nil {
			return nil, extensionList{}, err
		}
		if err := last.walk(ctx, checkOwnFile); err != nil {
			return nil, extensionList{}, err
		}
		if len(archives) == 0 || list.hasOwnExtensions() {
			return nil, extensionList{}, errors.New("its custom extensions are not in a separate archive at the end")
		}
	}

	if archives[len(archives)-1].magic == cpioMagic {
		end -= end % cpioAlignment // the kernel rejects other amounts of zeroes between plain cpio and the next archive
	}
	return slice(initramfs, 0, end), list, nil
}

func checkOwnFile(name string, _ io.Reader) error {
	if name != listName && !isOwnFile(name) {
		return fmt.Errorf("it has custom extensions, and its last archive also has %q", name)
	}
	return nil
}

// findList returns the list that the kernel unpacks last, or an empty list.
func findList(ctx context.Context, archives []archive) (list extensionList, err error) {
	for _, a := range slices.Backward(archives) {
		found := false
		err := a.walk(ctx, func(name string, contents io.Reader) (err error) {
			if name == listName {
				found = true
				list, err = readList(contents)
			}
			return err
		})
		if err != nil || found {
			return list, err
		}
	}
	return list, nil
}

// splitInitramfs finds the archives as the kernel does (init/initramfs.c), without decompressing them. It returns at least one.
func splitInitramfs(ctx context.Context, initramfs *io.SectionReader) ([]archive, error) {
	var archives []archive
	for s := newScanner(ctx, initramfs); s.skipZeroes(); {
		a := archive{magic: string(s.peek(len(cpioMagic))), start: s.offset}
		switch {
		case len(archives) == maxArchives:
			return nil, fmt.Errorf("more than %d archives", maxArchives)
		case a.magic == cpioMagic && a.start%cpioAlignment == 0:
			s.fail(walkCPIO(s, func(string, io.Reader) error { return nil }))
			s.skipPadding(0, cpioAlignment)
		case a.magic == zstdMagic:
			s.skipZstdFrame()
		case a.magic == xzMagic:
			s.skipXZStream()
		default:
			s.fail(errors.New("neither cpio, zstd nor xz"))
		}
		if s.err != nil {
			return nil, fmt.Errorf("archive at byte %d: %w", a.start, s.err)
		}
		a.data = slice(initramfs, a.start, s.offset)
		archives = append(archives, a)
	}
	if len(archives) == 0 {
		return nil, errors.New("no archives")
	}
	return archives, nil
}

// walk calls visit for each file. It reads to the end, where the checksum of the compression is.
func (a archive) walk(ctx context.Context, visit func(name string, contents io.Reader) error) error {
	r, err := a.open()
	if err != nil {
		return fmt.Errorf("archive at byte %d: %w", a.start, err)
	}
	defer r.Close()

	s := newScanner(ctx, io.LimitReader(r, maxUnpacked))
	for s.err == nil && s.skipZeroes() { // one frame may hold several cpio archives
		s.fail(walkCPIO(s, visit))
	}
	if s.err != nil {
		return fmt.Errorf("archive at byte %d: %w", a.start, s.err)
	}
	return nil
}

func (a archive) open() (io.ReadCloser, error) {
	r := bufio.NewReaderSize(whole(a.data), bufferSize)
	switch a.magic {
	case zstdMagic:
		return newZstdReader(r)
	case xzMagic:
		// Each block allocates the larger of this dictionary and its own.
		unpacked, err := xz.ReaderConfig{DictCap: 4 << 10, SingleStream: true}.NewReader(r)
		return io.NopCloser(unpacked), err
	}
	return io.NopCloser(r), nil
}

// walkCPIO reads up to the trailer. It takes a scanner because cpio.Reader would mistake io.EOF for the trailer.
func walkCPIO(s *scanner, visit func(name string, contents io.Reader) error) error {
	for files := cpio.NewReader(s); ; {
		h, err := files.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}

		name := path.Clean("/" + h.Name)[1:]
		if h.Size < 0 || name == listName && (!h.Mode.IsRegular() || h.Links > 1) {
			return fmt.Errorf("%q is not a regular file", h.Name)
		}
		if err := visit(name, files); err != nil {
			return err
		}
	}
}
