package extension

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/diskspace"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The limits of an archive. Only manifests and root file systems count for the first two.
const (
	MaxSize        = 1 << 30 // bytes, unpacked
	MaxFiles       = 50_000  // files, folders and links
	MaxArchiveSize = 2 << 30 // bytes, with everything else that the folder holds
)

// maxPathLength is Linux' limit for a path and for the target of a link.
const maxPathLength = 4095

// diskReserve is the free space that an upload leaves for the database.
const diskReserve = 200_000_000

// CheckDiskSpace returns an Unavailable error unless the disk of dir has room for size more bytes of an extension.
func CheckDiskSpace(dir string, size int64) error {
	free, known := diskspace.Free(dir)
	if !known || free-size >= diskReserve {
		return nil
	}
	return fleet.Errorf(fleet.Unavailable, "the manager's disk has %d MB free, but the extension needs %d MB more, and %d MB are reserved for the database",
		free/1e6, (size+1e6-1)/1e6, int64(diskReserve/1e6)).WithHint("free up space in the manager's data directory and try again")
}

// entry is a member of a tar or zip archive.
type entry struct {
	name     string
	mode     fs.FileMode
	link     string // target of a symbolic link
	hardLink string // name of an earlier entry with the same contents
	size     int64
	contents io.Reader
}

// peek returns the first n bytes of the contents, and leaves them unread.
func (e *entry) peek(n int) []byte {
	r := bufio.NewReader(e.contents)
	e.contents = r
	head, _ := r.Peek(n) // a broken archive fails again at the next read
	return head
}

// unpacker writes entries below root. On disk they are private and not executable; their modes stay in memory. Symbolic links
// are created last, so no entry is written through one.
type unpacker struct {
	root       *os.Root
	files      map[string]file // by name below root
	size       int64
	count      int
	guessModes bool // the archive has no permissions
	isImage    bool // the archive holds an OCI image
}

// add unpacks an entry if it can be part of an extension.
func (u *unpacker) add(e entry) error {
	if max(len(e.name), len(e.link), len(e.hardLink)) > maxPathLength {
		return fleet.Errorf(fleet.Invalid, "the name or link target of %.80q exceeds %d bytes", e.name, maxPathLength).WithHint("shorten it")
	}
	e.name, e.link = strings.Clone(e.name), strings.Clone(e.link) // tar's strings keep a header of up to 1 MiB in memory

	name, err := cleanEntryName(e.name)
	if err != nil {
		return err
	}
	u.isImage = u.isImage || name == "oci-layout"
	if !isExtensionFile(name) || isMacOSFile(name, e.mode, e.peek) {
		return nil
	}
	if err := u.makeDir(path.Dir(name)); err != nil {
		return err
	}

	f := file{mode: e.mode, link: e.link, size: e.size}
	if e.mode.IsDir() {
		err = u.makeDir(name)
	} else if err = u.makeRoom(name); err == nil {
		f, err = u.writeEntry(name, e)
	}
	if err != nil {
		return err
	}
	u.files[name] = f
	return nil
}

// cleanEntryName drops a leading / or ./, as tar does.
func cleanEntryName(name string) (string, error) {
	if slices.Contains(strings.Split(name, "/"), "..") {
		return "", fleet.Errorf(fleet.Invalid, "archive entry %q escapes its directory", name).WithHint(packHint)
	}
	return path.Clean(strings.TrimLeft(name, "/")), nil
}

// isExtensionFile reports whether name can be a manifest or part of a root file system, below any top folder.
func isExtensionFile(name string) bool {
	inRoot := false
	for part := range strings.SplitSeq(name, "/") {
		if !inRoot && (part == "__MACOSX" || part == ".git") {
			return false
		}
		inRoot = inRoot || isRootName(part)
	}
	return inRoot || path.Base(name) == ManifestFile
}

func isRootName(name string) bool {
	arch, ok := strings.CutPrefix(name, "rootfs-")
	return name == "rootfs" || ok && slices.Contains(Architectures(), arch)
}

// makeDir creates a folder and its parents. Not every archive lists them.
func (u *unpacker) makeDir(name string) error {
	f, exists := u.files[name]
	if name == "." || f.mode.IsDir() {
		return nil
	}
	if exists {
		return twoKindsError(name)
	}
	if err := u.makeDir(path.Dir(name)); err != nil {
		return err
	}
	if err := u.countEntry(0); err != nil {
		return err
	}
	u.files[name] = file{mode: fs.ModeDir | 0o755}
	return u.root.Mkdir(name, 0o700)
}

// makeRoom removes an earlier entry of the same name, which tar --append leaves in an archive.
func (u *unpacker) makeRoom(name string) error {
	f, exists := u.files[name]
	switch {
	case f.mode.IsDir():
		return twoKindsError(name)
	case exists && f.mode.IsRegular():
		delete(u.files, name)
		return u.root.Remove(name)
	}
	return nil
}

func twoKindsError(name string) error {
	return fleet.Errorf(fleet.Invalid, "archive entry %q is both a directory and a file or link", name).WithHint(packHint)
}

func (u *unpacker) countEntry(size int64) error {
	const hint = "nodes keep extensions in memory; run large workloads as pods"
	if u.count++; u.count > MaxFiles {
		return fleet.Errorf(fleet.Invalid, "the extension has more than %d files", MaxFiles).WithHint(hint)
	}
	if size < 0 || size > MaxSize-u.size {
		return fleet.Errorf(fleet.Invalid, "the extension exceeds %d GiB when unpacked", MaxSize>>30).WithHint(hint)
	}
	u.size += size
	return nil
}

// writeEntry writes anything but a folder.
func (u *unpacker) writeEntry(name string, e entry) (file, error) {
	switch {
	case e.hardLink != "":
		return u.writeHardLink(name, e.hardLink)
	case e.mode.Type() == fs.ModeSymlink:
		return file{mode: e.mode, link: e.link}, u.countEntry(0)
	case !e.mode.IsRegular():
		return file{}, fleet.Errorf(fleet.Invalid, "%q is a %s; Talos supports only files, directories and symbolic links", name, describeSpecialFile(e.mode)).WithHint("remove it")
	}

	if err := u.countEntry(e.size); err != nil {
		return file{}, err
	}
	if err := CheckDiskSpace(u.root.Name(), e.size); err != nil {
		return file{}, err
	}
	out, err := u.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return file{}, err
	}
	_, err = io.Copy(out, e.contents)
	if u.guessModes {
		e.mode = guessMode(out)
	}
	return file{mode: e.mode, size: e.size}, errors.Join(err, out.Close())
}

// writeHardLink counts the file once more, because a squashfs of ours stores each name separately.
func (u *unpacker) writeHardLink(name, target string) (file, error) {
	target, err := cleanEntryName(target)
	if err != nil {
		return file{}, err
	}
	f, exists := u.files[target]
	if !exists || f.mode.IsDir() {
		return f, fleet.Errorf(fleet.Invalid, "%q is a hard link to %q, which is not a file of the extension", name, target).
			WithHint("pack only %s and the rootfs directories, or use tar --hard-dereference", ManifestFile)
	}
	if err := u.countEntry(f.size); err != nil || !f.mode.IsRegular() {
		return f, err
	}
	return f, u.root.Link(target, name)
}

// guessMode makes programs and scripts executable.
func guessMode(f io.ReaderAt) fs.FileMode {
	head := make([]byte, 4)
	_, _ = f.ReadAt(head, 0) // a short file is no program
	if bytes.HasPrefix(head, []byte("\x7fELF")) || bytes.HasPrefix(head, []byte("#!")) {
		return 0o755
	}
	return 0o644
}

// finish creates the symbolic links, and returns the extension's folder below root.
func (u *unpacker) finish() (top string, err error) {
	if top, err = u.findTop(); err != nil {
		return "", err
	}
	for name, f := range u.files {
		if f.mode.Type() != fs.ModeSymlink {
			continue
		}
		if strings.EqualFold(name, path.Join(top, ManifestFile)) { // Lint would follow it, on the manager's disk
			return "", fleet.Errorf(fleet.Invalid, "%s is a symbolic link", ManifestFile).WithHint("replace the link with the file")
		}
		if err := u.root.Symlink(f.link, name); err != nil {
			return "", fmt.Errorf("symbolic link %q: %w", name, err)
		}
	}
	return top, nil
}

// findTop returns the uppermost folder that has a root file system, or else the uppermost with a manifest.
func (u *unpacker) findTop() (string, error) {
	for _, matches := range []func(string) bool{isRootName, func(name string) bool { return name == ManifestFile }} {
		byDepth := map[int][]string{}
		for name := range u.files {
			if depth := strings.Count(name, "/"); matches(path.Base(name)) {
				byDepth[depth] = append(byDepth[depth], path.Dir(name))
			}
		}
		if len(byDepth) == 0 {
			continue
		}
		tops := slices.Compact(slices.Sorted(slices.Values(byDepth[slices.Min(slices.Collect(maps.Keys(byDepth)))])))
		if len(tops) > 1 {
			return "", fleet.Errorf(fleet.Invalid, "the archive has several extensions: %s", fleet.JoinTruncated(tops, 3)).WithHint("pack each one separately")
		}
		return tops[0], nil
	}

	if u.isImage {
		return "", fleet.Errorf(fleet.Invalid, "the archive is a built image, not an extension directory").WithHint(packHint)
	}
	return "", fleet.Errorf(fleet.Invalid, "the archive has no %s and no rootfs directory", ManifestFile).WithHint(packHint)
}
