package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"golang.org/x/sys/unix"

	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image/console"
)

// mountExtensions stacks the layers of /extensions.yaml as Talos does (internal/app/init), and reports them and their files.
func (m *machine) mountExtensions() error {
	var list extensions.Config
	if err := list.Read(constants.ExtensionsConfigFile); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("read %s: %w", constants.ExtensionsConfigFile, err)
	}
	if err := loadModules("/filesystems"); err != nil {
		return err
	}

	var dirs []string
	for i, layer := range list.Layers {
		dir := fmt.Sprintf("/layers/%d", i)
		if err := mountSquashfs(layer.Image, dir); err != nil {
			return fmt.Errorf("mount %s: %w", layer.Image, err)
		}
		dirs = append(dirs, dir)
		m.report(console.Event{Name: console.Layer, Text: layer.Image + " " + layer.Metadata.Name + " " + layer.Metadata.Version})
	}

	slices.Reverse(dirs) // the last layer is on top
	if err := mountReadOnly("overlay", constants.NewRoot, "overlay", "lowerdir="+strings.Join(dirs, ":")); err != nil {
		return fmt.Errorf("stack the layers: %w", err)
	}
	files, err := describeTree(constants.NewRoot)
	if err != nil {
		return err
	}
	m.report(console.Event{Name: console.Files, Values: files})
	return nil
}

func mountSquashfs(path, dir string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()

	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return err
	}
	defer control.Close()
	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return fmt.Errorf("find a loop device: %w", err)
	}

	loop, err := os.Open(fmt.Sprintf("/dev/loop%d", number))
	if err != nil {
		return err
	}
	defer loop.Close()
	if err := unix.IoctlSetInt(int(loop.Fd()), unix.LOOP_SET_FD, int(file.Fd())); err != nil {
		return fmt.Errorf("attach %s: %w", loop.Name(), err)
	}
	return mountReadOnly(loop.Name(), dir, "squashfs", "")
}

func mountReadOnly(source, dir, fsType, options string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return unix.Mount(source, dir, fsType, unix.MS_RDONLY, options)
}

// describeTree returns the values of a console.Files event.
func describeTree(root string) (map[string]string, error) {
	files := map[string]string{}
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err == nil {
			files[filepath.Join("/", strings.TrimPrefix(path, root))], err = describeFile(path)
		}
		return err
	})
	return files, err
}

func describeFile(path string) (string, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return "", err
	}
	owner := info.Sys().(*syscall.Stat_t)
	text := fmt.Sprintf("%s %d:%d", info.Mode(), owner.Uid, owner.Gid)

	switch info.Mode().Type() {
	case fs.ModeDir:
		return text, nil
	case fs.ModeSymlink:
		target, err := os.Readlink(path)
		return text + " " + target, err
	default:
		content, err := os.ReadFile(path)
		return fmt.Sprintf("%s %x", text, sha256.Sum256(content)), err
	}
}
