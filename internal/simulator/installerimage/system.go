package installerimage

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"github.com/siderolabs/talos/pkg/machinery/extensions/services"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// readSystem returns the system that the installer among an image's files writes to a disk. Like the real installer, it accepts
// any initramfs; a broken one shows at boot.
func readSystem(files map[string][]byte, arch string) (s world.ImageSpec, signed bool, err error) {
	version, ok := strings.CutPrefix(string(files[installerFile]), installerMagic)
	if !ok {
		return s, false, errors.New(`exec: "/bin/installer": stat /bin/installer: no such file or directory`)
	}
	assets, err := findBootAssets(files, arch)
	if err != nil {
		return s, false, err
	}
	if !bytes.Equal(assets.kernel, kernelOf(version, arch)) {
		return s, false, fmt.Errorf("the image has no kernel of Talos %s for %s", version, arch)
	}

	s = world.ImageSpec{Version: version, Arch: arch, SealedCmdline: assets.cmdline}
	s.Platform, _ = world.BootInfo{Cmdline: assets.cmdline}.KernelArg(constants.KernelParamPlatform)
	if err := mountExtensions(&s, assets.initramfs); err != nil {
		s.InitError = err.Error()
	}
	return s, assets.signed, nil
}

func findBootAssets(files map[string][]byte, arch string) (bootAssets, error) {
	dir := bootDir(arch)
	for _, name := range []string{"vmlinuz.efi", "vmlinuz.efi.signed"} {
		if uki, ok := files[dir+name]; ok {
			return readUKI(uki, arch)
		}
	}
	initramfs, ok := files[dir+"initramfs.xz"]
	if !ok {
		return bootAssets{}, fmt.Errorf("open /%sinitramfs.xz: no such file or directory", dir)
	}
	return bootAssets{kernel: files[dir+"vmlinuz"], initramfs: initramfs}, nil
}

// mountExtensions adds the extensions that Talos' init finds in an initramfs (talos internal/app/init/main.go).
func mountExtensions(s *world.ImageSpec, initramfs []byte) error {
	files, err := unpackInitramfs(initramfs)
	if err != nil {
		return fmt.Errorf("initramfs unpacking failed: %w", err)
	}
	if files["init"] == nil || files["rootfs.sqsh"] == nil {
		return errors.New("unable to mount root fs")
	}
	var list extensions.Config
	if err := yaml.Unmarshal(files[extensionsFile], &list); err != nil {
		return fmt.Errorf("failed to read extensions config: %w", err)
	}

	for _, layer := range list.Layers {
		if layer == nil {
			return errors.New("failed to read extensions config: empty layer")
		}
		if err := mountLayer(s, *layer, files[cleanName(layer.Image)]); err != nil {
			return fmt.Errorf("failed to mount %s: %w", layer.Image, err)
		}
	}
	return nil
}

func mountLayer(s *world.ImageSpec, layer extensions.Layer, image []byte) error {
	if !bytes.HasPrefix(image, []byte(squashfsMagic)) {
		return errors.New("no such file, or not a squashfs")
	}
	_, notOfficial := strconv.Atoi(strings.TrimSuffix(layer.Image, ".sqsh")) // imager numbers its files
	switch m := layer.Metadata; {
	case notOfficial != nil:
		found, err := readServices(image)
		s.OwnExtensions = append(s.OwnExtensions, world.OwnExtension{Layer: layer, Services: found})
		return err
	case m.Name == constants.ImageFactorySchematicExtensionName:
		s.Schematic = m.Version
	default:
		s.Extensions = append(s.Extensions, "ghcr.io/siderolabs/"+m.Name+":"+m.Version)
	}
	return nil
}

// readServices returns the services in an extension. Like machined, it skips invalid definitions.
func readServices(image []byte) (all []world.ExtensionService, err error) {
	fs := openSquashfs(image)
	dir, ok := fs.lookup(cleanName(constants.ExtensionServiceConfigPath))
	if !ok {
		return nil, fs.err
	}

	entries := fs.readDir(dir)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		var spec services.Spec
		if path.Ext(name) != ".yaml" || yaml.Unmarshal(fs.readFile(entries[name]), &spec) != nil || spec.Validate() != nil {
			continue
		}
		all = append(all, world.ExtensionService{Name: spec.Name, Entrypoint: spec.Container.Entrypoint, Depends: spec.Depends})
	}
	return all, fs.err
}
