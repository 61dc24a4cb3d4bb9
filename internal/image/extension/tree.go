package extension

import (
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// readRoot reads the files of one root file system and reports the files that no Talos version accepts.
func (e *Extension) readRoot(arch string, o LintOptions) (Problems, error) {
	name := "rootfs"
	if arch != "" {
		name += "-" + arch
	}
	dir := filepath.Join(e.dir, name)
	info, err := os.Lstat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case !info.IsDir():
		return Problems{{File: name, Text: "not a directory"}}, nil
	}

	r, problems := rootFS{arch: arch, name: name}, Problems(nil)
	err = filepath.WalkDir(dir, func(diskPath string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, diskPath)
		if err != nil {
			return err
		}
		f := file{path: path.Join("/", filepath.ToSlash(rel)), mode: info.Mode(), size: info.Size()}
		if !o.ForImager && isMacOSFile(f.path, f.mode, func(n int) []byte { return readHead(diskPath, n) }) {
			r.hasSkipped = true
			return nil
		}
		if e.modeOf != nil {
			f.mode = f.mode.Type() | e.modeOf(name+f.path)&^fs.ModeType
		}
		if p := f.inspect(diskPath); p != nil {
			p.File = name + strings.TrimSuffix(f.path, "/")
			problems = append(problems, *p)
		}
		r.files = append(r.files, f)
		return nil
	})
	e.roots = append(e.roots, r)

	return problems, err
}

// isMacOSFile reports whether macOS added a file to a folder or an archive. Uploads leave such files out. A name that begins with
// "._" counts only with the magic number of AppleDouble (RFC 1740).
func isMacOSFile(name string, mode fs.FileMode, head func(n int) []byte) bool {
	const magic = "\x00\x05\x16\x07"
	base := path.Base(name)
	return mode.IsRegular() && (base == ".DS_Store" || strings.HasPrefix(base, "._") && string(head(len(magic))) == magic)
}

// readHead returns up to n bytes from the start of a file. inspect reports files that cannot be read.
func readHead(name string, n int) []byte {
	f, err := os.Open(name)
	if err != nil {
		return nil
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, int64(n)))
	return head
}

// inspect fills in the link target and ELF information, and checks the file's name, type and mode.
func (f *file) inspect(diskPath string) *Problem {
	switch {
	case strings.HasPrefix(path.Base(f.path), ".wh."):
		return &Problem{Text: "in an image, this name is a whiteout that deletes files in lower layers", Hint: "rename it"}
	case f.mode.Type() == fs.ModeSymlink:
		link, err := os.Readlink(diskPath)
		if err != nil {
			return &Problem{Text: err.Error()}
		}
		f.link, f.size = link, 0
		return f.checkLinkEscape()
	case f.mode.IsDir():
		f.size = 0
	case !f.mode.IsRegular():
		return &Problem{Text: "it is a " + describeSpecialFile(f.mode) + "; Talos supports only files, directories and symbolic links", Hint: "remove it"}
	}

	if f.mode.IsRegular() {
		if f.mode.Perm()&0o002 != 0 {
			return &Problem{Text: fmt.Sprintf("world-writable (mode %04o)", f.mode.Perm()), Hint: "chmod o-w"}
		}
		info, err := readELF(diskPath)
		if err != nil {
			return &Problem{Text: err.Error(), Hint: "make it readable"}
		}
		f.elf = info
	}

	return nil
}

// checkLinkEscape reports a symbolic link that leads out of the extension. During unpacking, such a link would point into the
// system that unpacks the image.
func (f *file) checkLinkEscape() *Problem {
	if path.IsAbs(f.link) {
		return nil // resolved from Talos' own root
	}
	depth := strings.Count(strings.Trim(path.Dir(f.path), "/"), "/") + 1
	if path.Dir(f.path) == "/" {
		depth = 0
	}
	for part := range strings.SplitSeq(f.link, "/") {
		switch part {
		case "..":
			depth--
		case "", ".":
		default:
			depth++
		}
		if depth < 0 {
			return &Problem{Text: fmt.Sprintf("the symbolic link to %s points outside the extension", f.link), Hint: "use an absolute target"}
		}
	}
	return nil
}

func describeSpecialFile(mode fs.FileMode) string {
	switch {
	case mode&fs.ModeNamedPipe != 0:
		return "named pipe"
	case mode&fs.ModeSocket != 0:
		return "socket"
	case mode&fs.ModeDevice != 0:
		return "device"
	}
	return "special file"
}

// elfInfo describes what an ELF binary needs to run.
type elfInfo struct {
	arch   string // amd64, arm64, or another ELF machine name
	loader string // dynamic loader; "" if statically linked
}

// readELF inspects a program or library. It returns nil for any other file.
func readELF(name string) (*elfInfo, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	parsed, err := elf.NewFile(f)
	if err != nil {
		return nil, nil // not an ELF file
	}
	info := &elfInfo{arch: strings.ToLower(strings.TrimPrefix(parsed.Machine.String(), "EM_"))}
	switch parsed.Machine {
	case elf.EM_X86_64:
		info.arch = "amd64"
	case elf.EM_AARCH64:
		info.arch = "arm64"
	}

	for _, p := range parsed.Progs {
		if p.Type != elf.PT_INTERP {
			continue
		}
		loader, err := io.ReadAll(io.LimitReader(p.Open(), 4096))
		if err != nil {
			return nil, err
		}
		info.loader = strings.TrimRight(string(loader), "\x00")
	}

	return info, nil
}

// readShebang returns the interpreter in a script's #! line, or "" if the file is not a script.
func readShebang(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, 256))
	if err != nil || !strings.HasPrefix(string(head), "#!") {
		return "", err
	}
	line, _, _ := strings.Cut(string(head[2:]), "\n")
	program, _, _ := strings.Cut(strings.TrimSpace(line), " ")
	return program, nil
}
