package installer

import (
	"archive/tar"
	"bytes"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Image is a built installer image for one architecture. It refers to files in the Builder's cache, and needs no closing.
type Image struct {
	Digest     string // of its manifest: sha256:…
	Size       int64  // bytes of its manifest, config and layers
	BootSize   int64  // bytes that it takes on the EFI or BOOT partition
	BaseDigest string // of the manifest of its base

	cache  *cache
	record buildRecord
}

// buildRecord is the result of a build, as the cache stores it.
type buildRecord struct {
	Manifest v1.Descriptor
	Contents []v1.Descriptor // config and layers
	BootSize int64
}

// blobs returns each blob of the image once.
func (r buildRecord) blobs() []v1.Descriptor {
	blobs := []v1.Descriptor{r.Manifest}
	for _, blob := range r.Contents {
		if !slices.ContainsFunc(blobs, func(b v1.Descriptor) bool { return b.Digest == blob.Digest }) {
			blobs = append(blobs, blob)
		}
	}
	return blobs
}

func newImage(c *cache, r buildRecord, baseDigest string) *Image {
	return &Image{Digest: r.Manifest.Digest.String(), Size: totalSize(r.blobs()), BootSize: r.BootSize, BaseDigest: baseDigest, cache: c, record: r}
}

// WriteArchive writes the image as an OCI layout in a tar file. containerd imports it under exactly the given name. Talos looks
// images up by their full name, so give a registry and a tag or digest.
func (i *Image) WriteArchive(w io.Writer, name string) error {
	blobs := i.record.blobs()
	defer i.cache.pin(blobs...)()

	manifest := i.record.Manifest
	manifest.Annotations = map[string]string{"io.containerd.image.name": name}
	index := mustMarshal(v1.IndexManifest{SchemaVersion: 2, MediaType: types.OCIImageIndex, Manifests: []v1.Descriptor{manifest}})
	layout := []byte(`{"imageLayoutVersion":"1.0.0"}`)

	archive := tar.NewWriter(w)
	if err := writeEntry(archive, "oci-layout", int64(len(layout)), bytes.NewReader(layout)); err != nil {
		return err
	}
	for _, blob := range blobs {
		if err := i.writeBlob(archive, blob); err != nil {
			return err
		}
	}
	// The index comes last, so that containerd rejects an archive that was cut between two blobs.
	if err := writeEntry(archive, "index.json", int64(len(index)), bytes.NewReader(index)); err != nil {
		return err
	}
	return archive.Close()
}

func (i *Image) writeBlob(archive *tar.Writer, blob v1.Descriptor) error {
	f, err := i.cache.open(blob)
	if err != nil {
		return fleet.Errorf(fleet.Unavailable, "read installer image %s: %w", i.Digest, err).WithHint("try again to rebuild it")
	}
	defer f.Close()
	return writeEntry(archive, "blobs/sha256/"+blob.Digest.Hex, blob.Size, f)
}

func writeEntry(archive *tar.Writer, name string, size int64, contents io.Reader) error {
	if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o444, Size: size}); err != nil {
		return err
	}
	_, err := io.Copy(archive, contents)
	return err
}

// ServeHTTP answers GET and HEAD for paths that end in /manifests/REF or /blobs/DIGEST, as a registry does. REF is any tag, or the
// image's digest. The caller checks the rest of the path, and answers /v2/.
func (i *Image) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		writeRegistryError(w, http.StatusMethodNotAllowed, "UNSUPPORTED", "this registry is read-only")
		return
	}
	kind, ref := path.Base(path.Dir(r.URL.Path)), path.Base(r.URL.Path)
	code := "BLOB_UNKNOWN"
	if kind == "manifests" {
		code = "MANIFEST_UNKNOWN"
	}
	blob, ok := i.findBlob(kind, ref)
	if !ok {
		writeRegistryError(w, http.StatusNotFound, code, "not part of this image")
		return
	}

	defer i.cache.pin(i.record.blobs()...)()
	f, err := i.cache.open(blob)
	if err != nil {
		writeRegistryError(w, http.StatusNotFound, code, "the image is no longer in the cache")
		return
	}
	defer f.Close()
	w.Header().Set("Content-Type", string(blob.MediaType))
	w.Header().Set("Docker-Content-Digest", blob.Digest.String())
	w.Header().Set("ETag", `"`+blob.Digest.String()+`"`)
	http.ServeContent(w, r, "", time.Time{}, f)
}

func (i *Image) findBlob(kind, ref string) (v1.Descriptor, bool) {
	if kind == "manifests" {
		return i.record.Manifest, ref == i.Digest || !strings.Contains(ref, ":")
	}
	for _, blob := range i.record.Contents {
		if kind == "blobs" && ref == blob.Digest.String() {
			return blob, true
		}
	}
	return v1.Descriptor{}, false
}

func writeRegistryError(w http.ResponseWriter, status int, code, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(mustMarshal(map[string]any{"errors": []map[string]string{{"code": code, "message": message}}}))
}
