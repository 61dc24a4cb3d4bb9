package drill

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/talos-manager/talos-manager/internal/base/redirect"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// pullTimeout limits the download of one image. The largest is about 40 MB.
const pullTimeout = 20 * time.Minute

// binaries is a folder of programs extracted from an image.
type binaries struct {
	Image string            `json:"image"`
	Sums  map[string]string `json:"sums"` // SHA-256 by name

	dir string
}

func (b binaries) path(name string) string { return filepath.Join(b.dir, name) }

// ensureBinaries returns the named programs of an image for this architecture. It uses the cache if it is intact, and pulls the
// image otherwise.
func (w *Workspace) ensureBinaries(ctx context.Context, imageRef string, names ...string) (binaries, error) {
	id := sha256.Sum256([]byte(imageRef + " " + runtime.GOARCH))
	cached := binaries{dir: filepath.Join(w.dir, "images", hex.EncodeToString(id[:16]))}
	if cached.verifyCache(names) {
		return cached, nil
	}
	if err := os.RemoveAll(cached.dir); err != nil {
		return cached, wrapDiskError(w.dir, err)
	}

	w.Logf("pulling %s", imageRef)
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	img, err := pullImage(ctx, imageRef)
	if err != nil {
		return cached, err
	}
	extracted := binaries{Image: imageRef, Sums: map[string]string{}, dir: w.path("image")}
	defer os.RemoveAll(extracted.dir)
	if err := extracted.extract(img, names); err != nil {
		return cached, err
	}
	if err := os.MkdirAll(filepath.Dir(cached.dir), 0o700); err != nil {
		return cached, wrapDiskError(w.dir, err)
	}
	return cached, wrapDiskError(w.dir, os.Rename(extracted.dir, cached.dir))
}

// verifyCache loads the stored checksums and reports whether all named programs match them.
func (b *binaries) verifyCache(names []string) bool {
	text, err := os.ReadFile(b.path("image.json"))
	if err != nil || json.Unmarshal(text, b) != nil {
		return false
	}
	for _, name := range names {
		file, err := os.Open(b.path(name))
		if err != nil {
			return false
		}
		sum := sha256.New()
		_, err = io.Copy(sum, file)
		file.Close()
		if err != nil || hex.EncodeToString(sum.Sum(nil)) != b.Sums[name] {
			return false
		}
	}
	return true
}

// pullImage fetches an image's manifest. Layers are downloaded and checked against their digests when they are read.
func pullImage(ctx context.Context, imageRef string) (v1.Image, error) {
	ref, err := name.ParseReference(imageRef)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "the machine config in the backup has no valid image: %w", err).WithHint("correct it with a patch, and take another backup")
	}
	base := remote.DefaultTransport.(*http.Transport).Clone()
	base.ResponseHeaderTimeout = time.Minute
	img, err := remote.Image(ref, remote.WithContext(ctx), remote.WithTransport(redirect.Transport{Base: base}), remote.WithAuthFromKeychain(authn.DefaultKeychain),
		remote.WithPlatform(v1.Platform{OS: "linux", Architecture: runtime.GOARCH}))
	if err != nil {
		return nil, pullError(imageRef, err)
	}
	configFile, err := img.ConfigFile()
	if err != nil {
		return nil, pullError(imageRef, err)
	}
	if configFile.Architecture != "" && configFile.Architecture != runtime.GOARCH {
		return nil, fleet.Errorf(fleet.Unavailable, "%s is for %s, but this machine is %s", imageRef, configFile.Architecture, runtime.GOARCH).WithHint("run it on that architecture")
	}
	return img, nil
}

// pullError explains why an image could not be fetched.
func pullError(imageRef string, err error) error {
	hint := "check that this machine can reach the registry"
	registryErr, ok := errors.AsType[*transport.Error](err)
	switch text := err.Error(); {
	case errors.Is(err, context.Canceled):
		return err
	case strings.Contains(text, "does not match requested digest"), strings.Contains(text, "error verifying"):
		return fleet.Errorf(fleet.Unavailable, "image %s does not match its digest, and was not run: %w", imageRef, err).
			WithHint("try again. If it happens again, images are being altered in transit or in the registry")
	case strings.Contains(text, "no child with platform"):
		return fleet.Errorf(fleet.Unavailable, "there is no %s for linux/%s", imageRef, runtime.GOARCH).WithHint("run it on another architecture")
	case ok && (registryErr.StatusCode == http.StatusUnauthorized || registryErr.StatusCode == http.StatusForbidden):
		hint = "log in to the registry first: docker login"
	case ok && registryErr.StatusCode == http.StatusNotFound:
		hint = "the registry does not have it: check the images in the machine config"
	}
	return fleet.Errorf(fleet.Unavailable, "cannot pull %s: %w", imageRef, err).WithHint("%s", hint)
}

// extract writes the named programs of an image to the folder. Later layers win, so it reads them in reverse.
func (b *binaries) extract(img v1.Image, names []string) error {
	if err := os.Mkdir(b.dir, 0o700); err != nil {
		return wrapDiskError(b.dir, err)
	}
	layers, err := img.Layers()
	if err != nil {
		return pullError(b.Image, err)
	}
	for _, l := range slices.Backward(layers) {
		if len(b.Sums) == len(names) {
			break
		}
		if err := b.extractFromLayer(l, names); err != nil {
			return err
		}
	}
	for _, name := range names {
		if b.Sums[name] == "" {
			return fleet.Errorf(fleet.Unavailable, "%s has no binary %s", b.Image, name).WithHint("a restore test only works with the default Talos images")
		}
	}
	text, err := json.Marshal(b)
	if err != nil {
		return err
	}
	return wrapDiskError(b.dir, os.WriteFile(b.path("image.json"), text, 0o600))
}

func (b *binaries) extractFromLayer(l v1.Layer, names []string) error {
	data, err := l.Uncompressed()
	if err != nil {
		return pullError(b.Image, err)
	}
	defer data.Close()
	found := map[string]string{}
	for files := tar.NewReader(data); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return pullError(b.Image, err)
		}
		name := path.Base(h.Name)
		if h.Typeflag != tar.TypeReg || !slices.Contains(names, name) || b.Sums[name] != "" {
			continue
		}
		if found[name], err = b.writeBinary(name, files); err != nil {
			return err
		}
	}
	if _, err := io.Copy(io.Discard, data); err != nil { // the digest is verified only at the end
		return pullError(b.Image, err)
	}
	maps.Copy(b.Sums, found)
	return nil
}

func (b *binaries) writeBinary(name string, data io.Reader) (sum string, err error) {
	file, err := os.OpenFile(b.path(name), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o700)
	if err != nil {
		return "", wrapDiskError(b.dir, err)
	}
	hash, src := sha256.New(), &errorTrackingReader{Reader: data}
	_, err = io.Copy(io.MultiWriter(file, hash), src)
	if src.err != nil {
		file.Close()
		return "", pullError(b.Image, fmt.Errorf("%s: %w", name, src.err))
	}
	return hex.EncodeToString(hash.Sum(nil)), wrapDiskError(b.dir, errors.Join(err, file.Close()))
}

// errorTrackingReader records a read error, to distinguish it from a write error.
type errorTrackingReader struct {
	io.Reader
	err error
}

func (r *errorTrackingReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}
