package installer

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/klauspost/compress/gzip"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The files in /usr/install/ARCH (pkg/imager/out.go in Talos).
const (
	ukiName       = "vmlinuz.efi"        // since 1.10
	signedUKIName = "vmlinuz.efi.signed" // before 1.10, with secure boot
	kernelName    = "vmlinuz"            // before 1.10
	initramfsName = "initramfs.xz"       // before 1.10; zstd since 1.8, despite the name
)

// maxBootSize exceeds every boot partition of Talos, and keeps all sizes within the 32 bits of PE and cpio.
const maxBootSize = 3 << 30

// layerTypes maps the known types of layers to their names in an OCI image.
var layerTypes = map[types.MediaType]types.MediaType{
	types.DockerLayer: types.OCILayer, types.DockerUncompressedLayer: types.OCIUncompressedLayer,
	types.OCILayer: types.OCILayer, types.OCIUncompressedLayer: types.OCIUncompressedLayer, types.OCILayerZStd: types.OCILayerZStd,
}

// bootFile is the file of an image that holds the initramfs.
type bootFile struct {
	layerEntry
	isUKI      bool
	kernelSize int64 // 0 for a UKI
	layerSize  int64 // an upper bound, unpacked
}

type layerEntry struct {
	layer, index int
	header       *tar.Header
}

// findBootFile reads all layers, because a file in one replaces that in the layers below.
func (c *cache) findBootFile(ctx context.Context, layers []v1.Descriptor, arch fleet.Architecture) (bootFile, error) {
	dir := "/usr/install/" + string(arch) + "/"
	files, sizes := map[string]layerEntry{}, make([]int64, len(layers))
	for i, layer := range layers {
		err := c.walkLayer(ctx, layer, func(index int, h *tar.Header, _ io.Reader) error {
			sizes[i] += h.Size + 4<<10 // with header and padding
			parent, name := path.Split(path.Clean("/" + h.Name))
			switch {
			case parent == dir && (name == ukiName || name == signedUKIName || name == kernelName || name == initramfsName):
				files[name] = layerEntry{i, index, h}
			case i > 0 && isWhiteoutOf(dir, parent, name):
				return fmt.Errorf("it deletes files in %s", dir)
			}
			return nil
		})
		if err != nil {
			return bootFile{}, err
		}
	}

	boot, err := chooseBootFile(dir, files)
	if err != nil {
		return bootFile{}, err
	}
	boot.layerSize = sizes[boot.layer]
	return boot, nil
}

// isWhiteoutOf reports whether a file deletes dir or something in it from the layers below.
func isWhiteoutOf(dir, parent, name string) bool {
	deleted, ok := strings.CutPrefix(name, ".wh.")
	if !ok || !strings.HasPrefix(dir, parent) {
		return false
	}
	return parent == dir || deleted == ".wh..opq" || strings.HasPrefix(dir, parent+deleted+"/")
}

func chooseBootFile(dir string, files map[string]layerEntry) (bootFile, error) {
	uki, kernel, initramfs := files[ukiName], files[kernelName], files[initramfsName]
	var boot bootFile
	switch {
	case files[signedUKIName].header != nil:
		return boot, errSigned
	case uki.header != nil && initramfs.header != nil:
		return boot, fmt.Errorf("%s has both %s and %s", dir, ukiName, initramfsName)
	case uki.header != nil:
		boot = bootFile{layerEntry: uki, isUKI: true}
	case kernel.header != nil && initramfs.header != nil:
		boot = bootFile{layerEntry: initramfs, kernelSize: kernel.header.Size}
	default:
		return boot, fmt.Errorf("%s has neither %s nor %s with %s", dir, ukiName, kernelName, initramfsName)
	}

	if boot.header.Typeflag != tar.TypeReg {
		return boot, fmt.Errorf("%s is not a regular file", boot.header.Name)
	}
	return boot, nil
}

// walkLayer calls visit for each entry of a layer.
func (c *cache) walkLayer(ctx context.Context, layer v1.Descriptor, visit func(index int, h *tar.Header, contents io.Reader) error) error {
	f, err := c.open(layer)
	if err != nil {
		return err
	}
	defer f.Close()
	unpacked, err := unpackLayer(layer.MediaType, bufio.NewReaderSize(f, bufferSize))
	if err != nil {
		return fmt.Errorf("read a layer: %w", err)
	}
	defer unpacked.Close()

	archive := tar.NewReader(withContext(ctx, io.LimitReader(unpacked, maxUnpacked)))
	for index := 0; ; index++ {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read a layer: %w", err)
		}
		if err := visit(index, h, archive); err != nil {
			return err
		}
	}
}

func unpackLayer(mediaType types.MediaType, r io.Reader) (io.ReadCloser, error) {
	switch layerTypes[mediaType] {
	case types.OCILayer:
		return gzip.NewReader(r)
	case types.OCILayerZStd:
		return newZstdReader(r)
	case types.OCIUncompressedLayer:
		return io.NopCloser(r), nil
	}
	return nil, fmt.Errorf("unknown type %q", mediaType)
}

// rewriteLayer stores a copy of a layer with other contents for one entry. The copy is not compressed, because the kernel and the
// initramfs already are.
func (c *cache) rewriteLayer(ctx context.Context, layer v1.Descriptor, entry int, replace func(old io.Reader) (concatenation, error)) (v1.Descriptor, error) {
	rewritten, err := c.add(func(w io.Writer) error {
		archive := tar.NewWriter(w)
		err := c.walkLayer(ctx, layer, func(index int, h *tar.Header, contents io.Reader) error {
			if index == entry {
				replacement, err := replace(contents)
				if err != nil {
					return err
				}
				h.Size, contents = replacement.size(), withContext(ctx, replacement.reader())
			}
			if err := archive.WriteHeader(h); err != nil {
				return err
			}
			_, err := io.Copy(archive, contents)
			return err
		})
		if err != nil {
			return err
		}
		return archive.Close()
	})
	rewritten.MediaType = types.OCIUncompressedLayer
	return rewritten, err
}
