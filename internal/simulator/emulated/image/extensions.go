package image

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"go.yaml.in/yaml/v4"
)

// Extension is an official system extension.
type Extension struct {
	Name, Version string
	Root          string // the directory with its files; they become readable by all, whatever the umask
}

// AppendExtensions appends an archive with extensions and their list to an initramfs, as Talos' imager does (pkg/imager/extensions).
// The init needs at least two: the factory always adds the empty extension "schematic". The archive also has the kernel modules
// for mounting them, which are built into Talos' kernel.
func AppendExtensions(ctx context.Context, initramfs, modulesDir string, all ...Extension) error {
	var a cpioArchive
	if err := a.addModules(ctx, "filesystems", modulesDir, []string{"loop", "squashfs", "overlay"}); err != nil {
		return err
	}

	var list extensions.Config
	for i, e := range all {
		squashfs, err := makeSquashfs(ctx, e.Root)
		if err != nil {
			return fmt.Errorf("pack %s: %w", e.Name, err)
		}
		layer := &extensions.Layer{Image: fmt.Sprintf("%d.sqsh", i), Metadata: extensions.Metadata{Name: e.Name, Version: e.Version}}
		list.Layers = append(list.Layers, layer)
		a.add(layer.Image, 0o100644, squashfs)
	}
	text, err := yaml.Marshal(list)
	if err != nil {
		return err
	}
	a.add("extensions.yaml", 0o100644, text)

	out, err := os.OpenFile(initramfs, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	return errors.Join(a.writeZstd(out), out.Close())
}

func makeSquashfs(ctx context.Context, root string) ([]byte, error) {
	dir, err := os.MkdirTemp("", "talos-manager-image-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "layer.sqsh")
	if err := runCommand(ctx, "mksquashfs", root, path, "-all-root", "-action", "chmod(u=rwX,go=rX)@true", "-root-mode", "755", "-comp", "zstd", "-no-xattrs"); err != nil {
		return nil, err
	}
	return os.ReadFile(path)
}
