package image

import (
	"bytes"
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// programsImportPath is the import path prefix of the init and maintenance programs.
const programsImportPath = "github.com/talos-manager/talos-manager/internal/simulator/emulated/image/"

// driverModules returns the kernel modules for the disks and NICs of emulated machines.
func driverModules() []string {
	return []string{"virtio_pci", "virtio_blk", "virtio_scsi", "virtio_net", "ahci", "sd_mod", "nvme", "e1000", "e1000e"}
}

// WriteInitramfs writes an archive of our programs and the modules they need. It uses zstd, whatever the file name suggests.
// Maintenance mode makes it four times as large, and a machine that fetches its config does not need it.
func WriteInitramfs(ctx context.Context, path, modulesDir string, withMaintenance bool) error {
	var a cpioArchive
	for _, name := range []string{"dev", "proc", "sys"} {
		a.add(name, 0o040755, nil)
	}
	programs := []string{"init"}
	if withMaintenance {
		programs = append(programs, "maintenance")
	}
	for _, name := range programs {
		code, err := compile(ctx, name)
		if err != nil {
			return err
		}
		a.add(name, 0o100755, code)
	}

	if err := a.addModules(ctx, "modules", modulesDir, driverModules()); err != nil {
		return err
	}

	out, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(a.writeZstd(out), out.Close())
}

// compile builds one of the programs for linux/amd64 and returns the binary.
func compile(ctx context.Context, name string) ([]byte, error) {
	dir, err := os.MkdirTemp("", "talos-manager-image-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, name)
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", path, programsImportPath+name)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH=amd64")
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("go build: %w: %s", err, out)
	}
	return os.ReadFile(path)
}

// cpioArchive is a cpio archive in the "newc" format.
type cpioArchive struct {
	buf       bytes.Buffer
	lastInode int
}

func (a *cpioArchive) add(name string, mode int, data []byte) {
	a.lastInode++
	fmt.Fprintf(&a.buf, "070701%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%s\x00", a.lastInode, mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(name)+1, 0, name)
	a.pad()
	a.buf.Write(data)
	a.pad()
}

func (a *cpioArchive) pad() { a.buf.Write(make([]byte, -a.buf.Len()&3)) }

// addModules adds a directory with the named kernel modules and their dependencies, numbered in load order.
func (a *cpioArchive) addModules(ctx context.Context, dir, modulesDir string, names []string) error {
	list, err := resolveModules(ctx, modulesDir, names)
	if err != nil {
		return err
	}
	a.add(dir, 0o040755, nil)
	for i, m := range list {
		a.add(fmt.Sprintf("%s/%02d-%s.ko", dir, i, m.name), 0o100644, m.code)
	}
	return nil
}

// writeZstd finishes the archive and writes it as one zstd frame.
func (a *cpioArchive) writeZstd(w io.Writer) error {
	a.add("TRAILER!!!", 0, nil)
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedDefault))
	if err != nil {
		return err
	}
	_, err = w.Write(z.EncodeAll(a.buf.Bytes(), nil))
	return err
}

// module is an uncompressed kernel module.
type module struct {
	name string
	code []byte
}

// resolveModules returns the named modules and their dependencies in load order, omitting built-in modules.
func resolveModules(ctx context.Context, dir string, names []string) ([]module, error) {
	files, err := moduleFiles(dir)
	if err != nil {
		return nil, err
	}
	builtin, err := os.ReadFile(filepath.Join(dir, "modules.builtin"))
	if err != nil {
		return nil, err
	}

	var list []module
	var visit func(name string) error
	visit = func(name string) error {
		if slices.ContainsFunc(list, func(m module) bool { return m.name == name }) {
			return nil
		}
		path, ok := files[name]
		if !ok {
			if strings.Contains(strings.ReplaceAll(string(builtin), "-", "_"), "/"+name+".ko\n") {
				return nil
			}
			return fmt.Errorf("%s has no module %s", dir, name)
		}
		code, err := readModule(ctx, path)
		if err != nil {
			return err
		}
		needed, err := moduleDependencies(code)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		for _, other := range needed {
			if err := visit(other); err != nil {
				return err
			}
		}
		list = append(list, module{name, code})
		return nil
	}
	for _, name := range names {
		if err := visit(name); err != nil {
			return nil, err
		}
	}

	return list, nil
}

// moduleFiles maps module names, with "-" replaced by "_", to their paths.
func moduleFiles(dir string) (map[string]string, error) {
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if name, _, ok := strings.Cut(filepath.Base(path), ".ko"); ok {
			files[strings.ReplaceAll(name, "-", "_")] = path
		}
		return err
	})
	if err == nil && len(files) == 0 {
		err = errors.New("there are no kernel modules in " + dir)
	}
	return files, err
}

func readModule(ctx context.Context, path string) ([]byte, error) {
	if strings.HasSuffix(path, ".xz") {
		return exec.CommandContext(ctx, "xz", "-dc", path).Output()
	}
	return os.ReadFile(path)
}

// moduleDependencies parses a module's "depends=a,b" field.
func moduleDependencies(code []byte) ([]string, error) {
	f, err := elf.NewFile(bytes.NewReader(code))
	if err != nil {
		return nil, err
	}
	s := f.Section(".modinfo")
	if s == nil {
		return nil, errors.New("it is no kernel module")
	}
	info, err := s.Data()
	if err != nil {
		return nil, err
	}
	for field := range strings.SplitSeq(string(info), "\x00") {
		if list, ok := strings.CutPrefix(field, "depends="); ok && list != "" {
			return strings.Split(strings.ReplaceAll(list, "-", "_"), ","), nil
		}
	}
	return nil, nil
}
