package installerimage

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Image is an image that a node has unpacked.
type Image struct {
	Digest string // of its index, or of its manifest if it has no index
	System world.ImageSpec
	Signed bool  // it boots with Secure Boot
	Err    error // why its installer cannot run
}

// FetchFunc returns the content that a descriptor names.
type FetchFunc func(v1.Descriptor) ([]byte, error)

// verified checks the size and digest of the content.
func (fetch FetchFunc) verified(d v1.Descriptor) ([]byte, error) {
	data, err := fetch(d)
	if err == nil && (int64(len(data)) != d.Size || digestOf(data) != d.Digest) {
		err = fmt.Errorf("unexpected commit digest %s, expected %s: failed precondition", digestOf(data), d.Digest)
	}
	return data, err
}

func (fetch FetchFunc) decode(d v1.Descriptor, into any) error {
	data, err := fetch.verified(d)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

var errNoPlatform = errors.New("no match for platform in manifest: not found")

// Unpack reads an index or a manifest for one architecture, with containerd's checks.
func Unpack(root v1.Descriptor, fetch FetchFunc, arch string) (*Image, error) {
	manifest, err := findManifest(root, fetch, arch)
	if err != nil {
		return nil, err
	}
	var config v1.ConfigFile
	if err := fetch.decode(manifest.Config, &config); err != nil {
		return nil, err
	}
	if config.OS != "linux" || config.Architecture != arch {
		return nil, errNoPlatform
	}
	if len(config.RootFS.DiffIDs) != len(manifest.Layers) {
		return nil, errors.New("mismatched image rootfs and manifest layers")
	}

	files := map[string][]byte{}
	for i, layer := range manifest.Layers {
		if err := applyLayer(layer, config.RootFS.DiffIDs[i], fetch, files); err != nil {
			return nil, fmt.Errorf("failed to extract layer %s: %w", layer.Digest, err)
		}
	}
	image := &Image{Digest: root.Digest.String()}
	image.System, image.Signed, image.Err = readSystem(files, arch)
	return image, nil
}

func findManifest(d v1.Descriptor, fetch FetchFunc, arch string) (manifest v1.Manifest, err error) {
	if d.MediaType.IsImage() {
		err = fetch.decode(d, &manifest)
		return manifest, err
	}
	if !d.MediaType.IsIndex() {
		return manifest, fmt.Errorf("unexpected media type %s for %s: not found", d.MediaType, d.Digest)
	}

	var index v1.IndexManifest
	if err := fetch.decode(d, &index); err != nil {
		return manifest, err
	}
	i := slices.IndexFunc(index.Manifests, func(m v1.Descriptor) bool { return m.Platform == nil || m.Platform.Architecture == arch })
	if i < 0 {
		return manifest, errNoPlatform
	}
	return findManifest(index.Manifests[i], fetch, arch)
}

func applyLayer(layer v1.Descriptor, diffID v1.Hash, fetch FetchFunc, files map[string][]byte) error {
	data, err := fetch.verified(layer)
	if err != nil {
		return err
	}
	if data, err = decompressLayer(data); err != nil {
		return err
	}
	if digestOf(data) != diffID {
		return fmt.Errorf("wrong diff id calculated on extraction %q", digestOf(data))
	}
	return readTar(bytes.NewReader(data), files)
}

func decompressLayer(data []byte) ([]byte, error) {
	if bytes.HasPrefix(data, []byte(zstdMagic)) {
		return decompressZstd(data)
	}
	if !bytes.HasPrefix(data, []byte("\x1f\x8b")) {
		return data, nil
	}
	z, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(z)
}

func readTar(r io.Reader, files map[string][]byte) error {
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil && h.Typeflag == tar.TypeReg {
			files[cleanName(h.Name)], err = io.ReadAll(archive)
		}
		if err != nil {
			return err
		}
	}
}

// ReadArchive reads a tar of an OCI image layout. It returns the entries of index.json that have a name.
func ReadArchive(r io.Reader) (named []v1.Descriptor, blobs Blobs, err error) {
	files := map[string][]byte{}
	if err := readTar(r, files); err != nil {
		return nil, nil, err
	}
	var layout struct {
		Version string `json:"imageLayoutVersion"`
	}
	if json.Unmarshal(files["oci-layout"], &layout) != nil || layout.Version != "1.0.0" {
		return nil, nil, errors.New("unrecognized image format")
	}
	var index v1.IndexManifest
	if err := json.Unmarshal(files["index.json"], &index); err != nil {
		return nil, nil, fmt.Errorf("missing index.json in OCI layout: %w", err)
	}

	blobs = Blobs{}
	for _, data := range files {
		blobs[digestOf(data)] = data
	}
	return slices.DeleteFunc(index.Manifests, func(d v1.Descriptor) bool { return NameOf(d) == "" }), blobs, nil
}

// NameOf returns the name under which containerd imports an entry of index.json (containerd client/import.go).
func NameOf(d v1.Descriptor) string {
	return cmp.Or(d.Annotations["io.containerd.image.name"], d.Annotations["org.opencontainers.image.ref.name"])
}
