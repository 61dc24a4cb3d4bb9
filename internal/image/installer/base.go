package installer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/talos-manager/talos-manager/internal/base/redirect"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	maxConfigSize = 4 << 20
	maxLayers     = 128
	maxUnpacked   = 8 << 30 // of a layer or an archive; ends a decompression bomb
)

type timeouts struct {
	resolve time.Duration // the factory may build the image first
	refresh time.Duration // of a tag with a known digest
	stall   time.Duration // of a download that receives nothing
}

var defaultTimeouts = timeouts{resolve: 10 * time.Minute, refresh: 15 * time.Second, stall: 2 * time.Minute}

// baseImage is the image that a build starts from, for one architecture.
type baseImage struct {
	Digest   v1.Hash
	Manifest v1.Manifest

	ref name.Reference
}

// resolve finds the manifest of the base, and records it for times when the registry is down.
func (b *Builder) resolve(ctx context.Context, spec Spec) (baseImage, error) {
	ref, err := b.parseReference(spec.Base)
	if err != nil {
		return baseImage{}, fleet.Errorf(fleet.Invalid, "%q is not a valid installer image reference", spec.Base).WithHint("use REGISTRY/NAME:TAG")
	}
	if spec.BaseDigest != "" {
		ref = ref.Context().Digest(spec.BaseDigest)
	}
	key, last := fmt.Sprintf("base %s %s", ref.Name(), spec.Architecture), baseImage{ref: ref}
	known := b.cache.readRecord(key, &last)
	if _, byDigest := ref.(name.Digest); byDigest && known {
		return last, nil
	}

	timeout := b.timeouts.resolve
	if known {
		timeout = b.timeouts.refresh
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	base, err := b.fetchManifest(limited, ref, spec.Architecture)
	switch {
	case known && ctx.Err() == nil && fleet.KindOf(err) == fleet.Unavailable:
		b.options.Log.Warn("using the last digest of an installer image", "base", spec.Base, "digest", last.Digest, "error", err)
		return last, nil
	case err != nil, base.Digest == last.Digest:
		return base, err
	}
	return base, b.cache.writeRecord(key, base)
}

func (b *Builder) parseReference(image string) (name.Reference, error) {
	ref, err := name.ParseReference(image)
	if err != nil {
		return nil, err
	}
	if u, err := url.Parse(b.options.FactoryURL); err == nil && u.Scheme == "http" && u.Host == ref.Context().RegistryStr() {
		return name.ParseReference(image, name.Insecure)
	}
	return ref, nil
}

func (b *Builder) remoteOptions(ctx context.Context) []remote.Option {
	return []remote.Option{
		remote.WithContext(ctx), remote.WithTransport(redirect.Transport{Base: b.options.Transport}), remote.WithAuthFromKeychain(authn.DefaultKeychain),
	}
}

func (b *Builder) fetchManifest(ctx context.Context, ref name.Reference, arch fleet.Architecture) (baseImage, error) {
	found, err := remote.Get(ref, b.remoteOptions(ctx)...)
	if err != nil {
		return baseImage{}, registryError(ref.String(), err)
	}
	if found.MediaType.IsIndex() {
		digest, err := chooseImage(ref, found.Manifest, arch)
		if err != nil {
			return baseImage{}, err
		}
		if found, err = remote.Get(ref.Context().Digest(digest.String()), b.remoteOptions(ctx)...); err != nil {
			return baseImage{}, registryError(ref.String(), err)
		}
	}

	if !found.MediaType.IsImage() {
		return baseImage{}, fmt.Errorf("its manifest has the unknown type %q", found.MediaType)
	}
	manifest, err := v1.ParseManifest(bytes.NewReader(found.Manifest))
	if err != nil {
		return baseImage{}, fmt.Errorf("read its manifest: %w", err)
	}
	return baseImage{Digest: found.Digest, Manifest: *manifest, ref: ref}, validateManifest(manifest)
}

func chooseImage(ref name.Reference, rawIndex []byte, arch fleet.Architecture) (v1.Hash, error) {
	index, err := v1.ParseIndexManifest(bytes.NewReader(rawIndex))
	if err != nil {
		return v1.Hash{}, fmt.Errorf("read its index: %w", err)
	}
	for _, m := range index.Manifests {
		if m.Platform != nil && m.Platform.OS == "linux" && m.Platform.Architecture == string(arch) {
			return m.Digest, nil
		}
	}
	return v1.Hash{}, missingArchitectureError(ref, arch)
}

func missingArchitectureError(ref name.Reference, arch fleet.Architecture) error {
	return fleet.Errorf(fleet.NotFound, "installer image %s is not available for %s", ref, arch).WithHint("use an image that was built for the server's architecture")
}

func validateManifest(m *v1.Manifest) error {
	if m.Config.Size > maxConfigSize || len(m.Layers) > maxLayers {
		return fmt.Errorf("it has %d layers and a config of %d bytes", len(m.Layers), m.Config.Size)
	}
	for _, blob := range manifestBlobs(m) {
		if blob.Digest.Algorithm != "sha256" || blob.Size <= 0 || blob.Size > maxUnpacked {
			return fmt.Errorf("its manifest lists a blob of %d bytes with the digest %q", blob.Size, blob.Digest)
		}
	}
	return nil
}

func manifestBlobs(m *v1.Manifest) []v1.Descriptor {
	return append([]v1.Descriptor{m.Config}, m.Layers...)
}

// readConfig downloads the config of the base if necessary.
func (b *Builder) readConfig(ctx context.Context, base baseImage, arch fleet.Architecture) (*v1.ConfigFile, error) {
	if err := b.download(ctx, base.ref, base.Manifest.Config); err != nil {
		return nil, err
	}
	f, err := b.cache.open(base.Manifest.Config)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	config, err := v1.ParseConfigFile(f)
	switch {
	case err != nil:
		return nil, fmt.Errorf("read its config: %w", err)
	case config.Architecture != "" && config.Architecture != string(arch):
		return nil, missingArchitectureError(base.ref, arch)
	case len(config.RootFS.DiffIDs) != len(base.Manifest.Layers):
		return nil, fmt.Errorf("its config lists %d layers, and its manifest %d", len(config.RootFS.DiffIDs), len(base.Manifest.Layers))
	}
	return config, nil
}

// download fetches the blobs that the cache lacks.
func (b *Builder) download(ctx context.Context, ref name.Reference, blobs ...v1.Descriptor) error {
	var missing []v1.Descriptor
	for _, blob := range blobs {
		if !b.cache.has(blob) {
			missing = append(missing, blob)
		}
	}
	if err := b.cache.makeRoom(totalSize(missing)); err != nil {
		return err
	}

	for _, blob := range missing {
		if err := b.downloadBlob(ctx, ref, blob); isDiskError(err) {
			return err
		} else if err != nil {
			return registryError(ref.String(), err)
		}
	}
	return nil
}

var errStalled = errors.New("the download stalled")

func (b *Builder) downloadBlob(ctx context.Context, ref name.Reference, blob v1.Descriptor) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(b.timeouts.stall, func() { cancel(errStalled) })
	defer stall.Stop()

	stored, err := b.cache.add(func(w io.Writer) error {
		layer, err := remote.Layer(ref.Context().Digest(blob.Digest.String()), b.remoteOptions(ctx)...)
		if err != nil {
			return err
		}
		body, err := layer.Compressed()
		if err != nil {
			return err
		}
		defer body.Close()
		_, err = io.Copy(w, io.LimitReader(readerFunc(func(p []byte) (int, error) {
			stall.Reset(b.timeouts.stall)
			return body.Read(p)
		}), blob.Size+1))
		return err
	})
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case err == nil && (stored.Digest != blob.Digest || stored.Size != blob.Size):
		return fmt.Errorf("blob %s does not match the digest and size in the manifest", blob.Digest)
	}
	return err
}

func totalSize(blobs []v1.Descriptor) (size int64) {
	for _, blob := range blobs {
		size += blob.Size
	}
	return size
}
