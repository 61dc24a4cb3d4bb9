// Package installerimage writes and reads tiny Talos installer images with the layout of real ones (talos pkg/imager/out.go).
// Their archives, file systems and PE headers are valid; their programs are lines of text.
//
//	layer 1  bin/installer
//	layer 2  usr/install/ARCH/vmlinuz, initramfs.xz                    up to Talos 1.9
//	         usr/install/ARCH/vmlinuz.efi.signed, systemd-boot.efi     up to Talos 1.9, for Secure Boot
//	         usr/install/ARCH/vmlinuz.efi, systemd-boot.efi            since 1.10
package installerimage

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/blang/semver/v4"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const (
	installerFile  = "bin/installer"
	installerMagic = "Talos installer " // followed by the version
	extensionsFile = "extensions.yaml"
	squashfsMagic  = "hsqs"
)

// Blobs holds manifests, configs and layers by digest.
type Blobs map[v1.Hash][]byte

func (b Blobs) add(mediaType types.MediaType, data []byte) v1.Descriptor {
	d := v1.Descriptor{MediaType: mediaType, Digest: digestOf(data), Size: int64(len(data))}
	b[d.Digest] = data
	return d
}

func (b Blobs) addJSON(mediaType types.MediaType, v any) v1.Descriptor {
	data, _ := json.Marshal(v) // cannot fail for manifests and configs
	return b.add(mediaType, data)
}

// Fetch returns a blob.
func (b Blobs) Fetch(d v1.Descriptor) ([]byte, error) {
	data, ok := b[d.Digest]
	if !ok {
		return nil, fmt.Errorf("content digest %s: not found", d.Digest)
	}
	return data, nil
}

func digestOf(data []byte) v1.Hash {
	h, _, _ := v1.SHA256(bytes.NewReader(data)) // reading memory cannot fail
	return h
}

// Options selects a variant of an installer.
type Options struct {
	SecureBoot bool
	Archive    []byte // appended to the initramfs
}

// Build returns the index of a system's installers for amd64 and arm64. It ignores the architecture of s. Equal arguments give
// equal bytes.
func Build(s world.ImageSpec, o Options) (v1.Descriptor, Blobs, error) {
	blobs := Blobs{}
	index := v1.IndexManifest{SchemaVersion: 2, MediaType: types.OCIImageIndex}
	for _, s.Arch = range []string{"amd64", "arm64"} {
		files, err := bootFiles(s, o)
		if err != nil {
			return v1.Descriptor{}, nil, err
		}
		image, err := blobs.addImage(s, []file{{installerFile, []byte(installerMagic + s.Version)}}, files)
		if err != nil {
			return v1.Descriptor{}, nil, err
		}
		index.Manifests = append(index.Manifests, image)
	}
	return blobs.addJSON(index.MediaType, index), blobs, nil
}

func (b Blobs) addImage(s world.ImageSpec, layers ...[]file) (v1.Descriptor, error) {
	manifest := v1.Manifest{SchemaVersion: 2, MediaType: types.DockerManifestSchema2}
	config := v1.ConfigFile{OS: "linux", Architecture: s.Arch, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{
		Entrypoint: []string{"/" + installerFile}, Env: []string{"VERSION=" + s.Version},
		Labels: map[string]string{"alpha.talos.dev/version": s.Version},
	}}
	for _, files := range layers {
		plain, err := encodeTar(files)
		if err != nil {
			return v1.Descriptor{}, err
		}
		var packed bytes.Buffer
		z, _ := gzip.NewWriterLevel(&packed, gzip.NoCompression) // the level is valid
		if err := writeAndClose(z, plain); err != nil {
			return v1.Descriptor{}, err
		}
		manifest.Layers = append(manifest.Layers, b.add(types.DockerLayer, packed.Bytes()))
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, digestOf(plain))
		config.History = append(config.History, v1.History{CreatedBy: "imager"})
	}

	manifest.Config = b.addJSON(types.DockerConfigJSON, config)
	image := b.addJSON(manifest.MediaType, manifest)
	image.Platform = config.Platform()
	return image, nil
}

// file is a regular file in an archive.
type file struct {
	name string
	data []byte
}

func encodeTar(files []file) ([]byte, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range files {
		if err := w.WriteHeader(&tar.Header{Name: f.name, Mode: 0o755, Size: int64(len(f.data))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return b.Bytes(), err
}

func bootDir(arch string) string { return "usr/install/" + arch + "/" }

func kernelOf(version, arch string) []byte {
	return []byte("Linux of Talos " + version + " for " + arch)
}

func bootFiles(s world.ImageSpec, o Options) ([]file, error) {
	initramfs, err := buildInitramfs(s)
	if err != nil {
		return nil, err
	}
	initramfs = append(initramfs, o.Archive...)

	dir, name := bootDir(s.Arch), "vmlinuz.efi"
	if minorVersion(s.Version) < 10 {
		if !o.SecureBoot {
			return []file{{dir + "vmlinuz", kernelOf(s.Version, s.Arch)}, {dir + "initramfs.xz", initramfs}}, nil
		}
		name += ".signed"
	}
	return []file{{dir + "systemd-boot.efi", []byte("MZ systemd-boot")}, {dir + name, buildUKI(s, initramfs, o.SecureBoot)}}, nil
}

// buildInitramfs returns an archive with Talos, followed by one with the official extensions and the schematic.
func buildInitramfs(s world.ImageSpec) ([]byte, error) {
	var list extensions.Config
	var files []file
	for _, layer := range s.OfficialLayers() {
		list.Layers = append(list.Layers, &layer)
		files = append(files, file{layer.Image, []byte(squashfsMagic + layer.Metadata.Name)})
	}
	text, err := yaml.Marshal(list)
	if err != nil {
		return nil, err
	}

	compress := compressZstd
	if minorVersion(s.Version) < 8 {
		compress = compressXZ
	}
	talos, err := compress(encodeCPIO([]file{{"init", []byte("Talos init")}, {"rootfs.sqsh", []byte(squashfsMagic + s.Version)}}))
	added, addedErr := compress(encodeCPIO(append(files, file{extensionsFile, text})))
	return append(talos, added...), errors.Join(err, addedErr)
}

func minorVersion(version string) uint64 {
	v, _ := semver.ParseTolerant(version)
	return v.Minor
}
