package extension

import (
	"archive/tar"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Images holds an extension's image for each architecture, and their index.
type Images struct {
	Name, Version string
	Index         v1.ImageIndex
	PerArch       []Image
}

// Image is an extension's image for one architecture.
type Image struct {
	Architecture string
	Digest       string
	Size         int64 // compressed size of the layer
	image        v1.Image
}

// Build builds the images of an extension that passed Lint. Without arguments it builds every supported architecture.
//
// Builds are reproducible: files are sorted, owned by root and have no timestamps. Group and other write permissions are
// dropped, because they depend on who checked the files out.
func (e *Extension) Build(architectures ...string) (*Images, error) {
	if len(architectures) == 0 {
		architectures = e.Architectures
	}
	m := e.Manifest.Metadata
	images := &Images{Name: m.Name, Version: m.Version, Index: mutate.IndexMediaType(empty.Index, types.OCIImageIndex)}
	architectures = slices.Compact(slices.Sorted(slices.Values(architectures)))
	for _, arch := range architectures {
		if !slices.Contains(e.Architectures, arch) {
			return nil, fleet.Errorf(fleet.Invalid, "extension %s has no binaries for %s, only for %s", m.Name, arch, strings.Join(e.Architectures, " and ")).
				WithHint("add them to rootfs-%s", arch)
		}
		image, err := e.buildImage(arch)
		if err != nil {
			return nil, fmt.Errorf("build extension %s for %s: %w", m.Name, arch, err)
		}
		images.PerArch = append(images.PerArch, image)
		images.Index = mutate.AppendManifests(images.Index, mutate.IndexAddendum{Add: image.image, Descriptor: v1.Descriptor{Platform: linuxPlatform(arch)}})
	}
	images.Index = mutate.Annotations(images.Index, e.annotations()).(v1.ImageIndex)
	return images, nil
}

func linuxPlatform(arch string) *v1.Platform { return &v1.Platform{OS: "linux", Architecture: arch} }

func (e *Extension) annotations() map[string]string {
	m := e.Manifest.Metadata
	all := map[string]string{
		"org.opencontainers.image.title": m.Name, "org.opencontainers.image.version": m.Version,
		"org.opencontainers.image.authors": m.Author, "org.opencontainers.image.description": strings.TrimSpace(m.Description),
	}
	maps.DeleteFunc(all, func(_, v string) bool { return v == "" })
	return all
}

func (e *Extension) buildImage(arch string) (Image, error) {
	tree := e.filesForArch(arch)
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		r, w := io.Pipe()
		go func() { w.CloseWithError(e.writeLayer(w, tree)) }() // ends when r is read or closed
		return r, nil
	}, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return Image{}, err
	}

	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.ConfigFile(base, &v1.ConfigFile{
		OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Labels: e.annotations()},
		Created: v1.Time{Time: time.Unix(0, 0).UTC()},
	})
	if err != nil {
		return Image{}, err
	}

	if image, err = mutate.Append(image, mutate.Addendum{Layer: layer, History: v1.History{CreatedBy: "talos-manager extension build", Created: v1.Time{Time: time.Unix(0, 0).UTC()}}}); err != nil {
		return Image{}, err
	}
	image = mutate.Annotations(image, e.annotations()).(v1.Image)
	digest, err := image.Digest()
	if err != nil {
		return Image{}, err
	}
	size, err := layer.Size()

	return Image{Architecture: arch, Digest: digest.String(), Size: size, image: image}, err
}

// writeLayer writes the manifest and rootfs as a tar, in the layout that Talos' loader expects.
func (e *Extension) writeLayer(to io.Writer, tree map[string]rootedFile) error {
	w := tar.NewWriter(to)
	if err := e.writeManifest(w); err != nil {
		return err
	}
	for _, filePath := range slices.Sorted(maps.Keys(tree)) {
		if err := e.writeFile(w, "rootfs", tree[filePath]); err != nil {
			return err
		}
	}
	return w.Close()
}

func (e *Extension) writeManifest(w *tar.Writer) error {
	manifest, err := os.ReadFile(filepath.Join(e.dir, ManifestFile))
	if err != nil {
		return err
	}
	if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: ManifestFile, Mode: 0o644, Size: int64(len(manifest)), ModTime: time.Unix(0, 0)}); err != nil {
		return err
	}
	_, err = w.Write(manifest)
	return err
}

// writeFile writes a file below the given folder of the tar.
func (e *Extension) writeFile(w *tar.Writer, folder string, f rootedFile) error {
	h := &tar.Header{Name: strings.TrimSuffix(folder+f.path, "/"), Mode: tarMode(f.mode), ModTime: time.Unix(0, 0)}
	switch {
	case f.mode.IsDir():
		h.Typeflag, h.Name = tar.TypeDir, h.Name+"/"
	case f.link != "":
		h.Typeflag, h.Linkname, h.Mode = tar.TypeSymlink, f.link, 0o777
	default:
		h.Typeflag, h.Size = tar.TypeReg, f.size
	}
	if err := w.WriteHeader(h); err != nil || h.Typeflag != tar.TypeReg {
		return err
	}
	return e.copyContents(w, f)
}

func (e *Extension) copyContents(w io.Writer, f rootedFile) error {
	in, err := os.Open(filepath.Join(e.dir, f.relativePath()))
	if err != nil {
		return err
	}
	defer in.Close()
	n, err := io.Copy(w, in)
	if err == nil && n != f.size {
		err = fmt.Errorf("%s changed while it was read", f.relativePath())
	}
	return err
}

// tarMode returns a file's mode in the image: without write permission for group and others. Sticky directories such as /tmp
// keep those permissions.
func tarMode(m fs.FileMode) int64 {
	bits := int64(m.Perm() &^ 0o022)
	if m.IsDir() && m&fs.ModeSticky != 0 {
		bits = int64(m.Perm()) | 0o1000
	}
	if m&fs.ModeSetuid != 0 {
		bits |= 0o4000
	}
	if m&fs.ModeSetgid != 0 {
		bits |= 0o2000
	}
	return bits
}
