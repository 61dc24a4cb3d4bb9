package extension

import (
	"archive/tar"
	"archive/zip"
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const packHint = "pack the extension's directory: tar czf NAME.tar.gz NAME"

// WriteArchive writes the manifest and the root file systems as a tar.gz for LintArchive.
func (e *Extension) WriteArchive(to io.Writer) error {
	compressed, err := gzip.NewWriterLevel(to, gzip.BestSpeed)
	if err != nil {
		return err
	}
	w := tar.NewWriter(compressed)
	if err := e.writeManifest(w); err != nil {
		return err
	}
	for _, r := range e.roots {
		for _, f := range r.files {
			if err := e.writeFile(w, r.name, rootedFile{f, r.name}); err != nil {
				return err
			}
		}
	}
	return errors.Join(w.Close(), compressed.Close())
}

// LintArchive unpacks a tar, tar.gz or zip of an extension's folder into dir, and is like Lint otherwise. The folder may lie at any
// depth of the archive. The caller removes dir when it is done with the extension.
func LintArchive(archive io.Reader, dir string) (*Extension, Problems, error) {
	unpacked := filepath.Join(dir, "files")
	if err := os.Mkdir(unpacked, 0o700); err != nil {
		return nil, nil, err
	}
	root, err := os.OpenRoot(unpacked)
	if err != nil {
		return nil, nil, err
	}
	defer root.Close()

	u := &unpacker{root: root, files: map[string]file{}}
	if err := u.readArchive(&limitedReader{r: uploadReader{archive}}, dir); err != nil {
		return nil, nil, explainUnpackError(err)
	}
	top, err := u.finish()
	if err != nil {
		return nil, nil, explainUnpackError(err)
	}

	e := &Extension{dir: filepath.Join(unpacked, top), modeOf: func(name string) fs.FileMode { return u.files[path.Join(top, name)].mode }}
	problems, err := e.lint(targetVersions{}, LintOptions{})
	if u.guessModes {
		problems = append(problems, Problem{
			Warning: true, Text: "zip files store no permissions or symbolic links, so binaries and scripts get mode 0755 and other files 0644",
			Hint: "to keep them, pack the directory with tar",
		})
	}
	return e, problems, err
}

// explainUnpackError tells the faults of an archive from those of the manager's disk.
func explainUnpackError(err error) error {
	if known, ok := errors.AsType[*fleet.Error](err); ok {
		return known
	}
	errno, isSystem := errors.AsType[syscall.Errno](err)
	switch {
	case !isSystem:
		return fleet.Errorf(fleet.Invalid, "the archive is damaged or incomplete: %w", err).WithHint(packHint)
	case errno == syscall.EEXIST:
		return fleet.Errorf(fleet.Invalid, "unpack the archive: %w", err).WithHint("the manager's disk is case-insensitive; rename files that differ only in case")
	case errno == syscall.ENAMETOOLONG, errno == syscall.EINVAL, errno == syscall.ENOENT:
		return fleet.Errorf(fleet.Invalid, "unpack the archive: %w", err).WithHint("check the name of that file, or the target of that link")
	}
	return fleet.Errorf(fleet.Unavailable, "unpack the archive: %w", err).WithHint("check the free space and the permissions of the manager's data directory")
}

// readArchive recognizes the format by its first bytes.
func (u *unpacker) readArchive(archive io.Reader, dir string) error {
	const tarMagicAt = 257
	r := bufio.NewReaderSize(archive, 64<<10)
	head, err := r.Peek(512)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}

	switch {
	case len(head) == 0:
		return fleet.Errorf(fleet.Invalid, "the archive is empty").WithHint(packHint)
	case len(head) > tarMagicAt && bytes.HasPrefix(head[tarMagicAt:], []byte("ustar")):
		return u.readTar(r)
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		plain, err := gzip.NewReader(r)
		if err != nil {
			return err
		}
		return u.readTar(plain)
	case bytes.HasPrefix(head, []byte("PK")):
		return u.readZip(r, dir)
	}
	return fleet.Errorf(fleet.Invalid, "the file is not a tar, tar.gz or zip archive").WithHint(packHint)
}

func (u *unpacker) readTar(plain io.Reader) error {
	const endMarkerSize = 1024
	counted := &limitedReader{r: plain}
	r := tar.NewReader(counted)
	for {
		before := counted.n
		h, err := r.Next()
		switch {
		case errors.Is(err, io.EOF) && counted.n-before < endMarkerSize: // cut off between two files
			return io.ErrUnexpectedEOF
		case errors.Is(err, io.EOF):
			_, err = io.Copy(io.Discard, counted) // gzip verifies its checksum at the end
			return err
		case err != nil:
			return err
		}

		e := entry{name: h.Name, mode: h.FileInfo().Mode(), size: h.Size, contents: r}
		if h.Typeflag == tar.TypeLink {
			e.hardLink = h.Linkname
		} else {
			e.link = h.Linkname
		}
		if err := u.add(e); err != nil {
			return err
		}
		if h.Size > MaxArchiveSize {
			return errArchiveTooLarge
		}
		if _, err := io.Copy(io.Discard, r); err != nil {
			return err
		}
	}
}

// readZip copies the archive into dir first, because its list of files is at the end.
func (u *unpacker) readZip(archive io.Reader, dir string) error {
	f, err := os.CreateTemp(dir, "zip")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	size, err := copyWhileRoom(f, archive)
	if err != nil {
		return err
	}

	r, err := openZip(f, size)
	if err != nil {
		return err
	}
	// git archive writes modes only for programs and links. Other files are plain then, and nothing needs a guess.
	u.guessModes = !slices.ContainsFunc(r.File, hasUnixMode)
	for _, member := range r.File {
		if err := u.addZipMember(member); err != nil {
			return err
		}
	}
	return nil
}

// maxZipDirectory limits a zip's list of files, which archive/zip loads whole. It has room for MaxFiles long names.
const maxZipDirectory = 16 << 20

func openZip(f io.ReaderAt, size int64) (*zip.Reader, error) {
	limited := &directoryReader{f, maxZipDirectory}
	r, err := zip.NewReader(limited, size)
	limited.remaining = math.MaxInt64 // the contents have their own limits
	return r, err
}

// directoryReader fails after a number of bytes.
type directoryReader struct {
	r         io.ReaderAt
	remaining int64
}

func (d *directoryReader) ReadAt(p []byte, offset int64) (int, error) {
	if d.remaining -= int64(len(p)); d.remaining < 0 {
		return 0, fleet.Errorf(fleet.Invalid, "the zip file's index exceeds %d MiB", maxZipDirectory>>20).
			WithHint("pack only %s and the rootfs directories", ManifestFile)
	}
	return d.r.ReadAt(p, offset)
}

func copyWhileRoom(to *os.File, from io.Reader) (size int64, err error) {
	const step = 8 << 20
	for {
		if err := CheckDiskSpace(to.Name(), step); err != nil {
			return size, err
		}
		n, err := io.CopyN(to, from, step)
		if size += n; errors.Is(err, io.EOF) {
			return size, nil
		} else if err != nil {
			return size, err
		}
	}
}

// hasUnixMode is false for members that were packed on Windows, or by a library.
func hasUnixMode(f *zip.File) bool {
	const typeBits = 0o170000
	return f.ExternalAttrs>>16&typeBits != 0
}

func (u *unpacker) addZipMember(f *zip.File) error {
	const encryptedFlag = 1
	if f.Flags&encryptedFlag != 0 {
		return fleet.Errorf(fleet.Invalid, "the zip file is password-protected").WithHint(packHint)
	}
	e := entry{name: f.Name, mode: f.Mode(), size: int64(f.UncompressedSize64)}
	if !hasUnixMode(f) {
		e.name, e.mode = strings.ReplaceAll(f.Name, `\`, "/"), 0o644
		if f.Mode().IsDir() || strings.HasSuffix(e.name, "/") {
			e.mode = fs.ModeDir | 0o755
		}
	}

	contents, err := f.Open()
	if err != nil {
		return err
	}
	defer contents.Close()
	e.contents = contents
	if e.mode.Type() == fs.ModeSymlink {
		link, err := io.ReadAll(io.LimitReader(contents, maxPathLength+1))
		if err != nil {
			return err
		}
		e.link = string(link)
	}
	return u.add(e)
}

var errArchiveTooLarge = fleet.Errorf(fleet.Invalid, "the archive exceeds %d GiB", MaxArchiveSize>>30).
	WithHint("pack only %s and the rootfs directories", ManifestFile)

// limitedReader counts bytes, and fails beyond MaxArchiveSize.
type limitedReader struct {
	r io.Reader
	n int64
}

func (l *limitedReader) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	if l.n += int64(n); l.n > MaxArchiveSize {
		return 0, errArchiveTooLarge
	}
	return n, err
}

// uploadReader marks the errors of a connection, which say nothing about the archive.
type uploadReader struct{ r io.Reader }

func (u uploadReader) Read(p []byte) (int, error) {
	n, err := u.r.Read(p)
	if err != nil && err != io.EOF {
		err = fleet.Errorf(fleet.Invalid, "the upload was interrupted: %v", err).WithHint("nothing was saved; try again")
	}
	return n, err
}
