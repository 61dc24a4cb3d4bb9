package installer

import (
	"context"
	"io"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// build stores the blobs of a new image. Nothing refers to them until the caller stores the record.
func (b *Builder) build(ctx context.Context, base baseImage, spec Spec) (buildRecord, error) {
	defer b.cache.pin(manifestBlobs(&base.Manifest)...)()
	config, err := b.readConfig(ctx, base, spec.Architecture)
	if err != nil {
		return buildRecord{}, err
	}
	if err := b.download(ctx, base.ref, base.Manifest.Layers...); err != nil {
		return buildRecord{}, err
	}
	boot, err := b.cache.findBootFile(ctx, base.Manifest.Layers, spec.Architecture)
	if err != nil {
		return buildRecord{}, err
	}
	if err := b.checkSpace(boot, spec); err != nil {
		return buildRecord{}, err
	}

	extended, bootFileSize, err := b.extendLayer(ctx, base.Manifest.Layers[boot.layer], boot, spec)
	if err != nil {
		return buildRecord{}, err
	}

	manifest := v1.Manifest{SchemaVersion: 2, MediaType: types.OCIManifestSchema1}
	for _, layer := range base.Manifest.Layers {
		manifest.Layers = append(manifest.Layers, v1.Descriptor{MediaType: layerTypes[layer.MediaType], Digest: layer.Digest, Size: layer.Size})
	}
	manifest.Layers[boot.layer], config.RootFS.DiffIDs[boot.layer] = extended, extended.Digest
	config.OS, config.Architecture = "linux", string(spec.Architecture)
	return b.storeManifest(manifest, config, bootFileSize+boot.kernelSize)
}

func (b *Builder) checkSpace(boot bootFile, spec Spec) error {
	var extensions int64
	for _, e := range spec.Extensions {
		extensions += e.Sizes[spec.Architecture]
	}
	if size := boot.header.Size + extensions; size > maxBootSize {
		return fleet.Errorf(fleet.Refused, "%s would be %d MB with its extensions, too large for the boot partition", boot.header.Name, size/1e6).
			WithHint("make the extensions smaller")
	}
	// The old boot file and the new archive are temporary files beside the new layer.
	return b.cache.makeRoom(boot.header.Size + extensions + boot.layerSize + extensions)
}

// extendLayer stores a copy of the layer whose boot file has the extensions, and reads it back. It also returns the size of that file.
func (b *Builder) extendLayer(ctx context.Context, layer v1.Descriptor, boot bootFile, spec Spec) (v1.Descriptor, int64, error) {
	oldFile, err := b.cache.createTemporary()
	if err != nil {
		return v1.Descriptor{}, 0, err
	}
	defer oldFile.remove()
	archiveFile, err := b.cache.createTemporary()
	if err != nil {
		return v1.Descriptor{}, 0, err
	}
	defer archiveFile.remove()

	change := &bootChange{spec: spec, isUKI: boot.isUKI, openExtension: b.options.OpenExtension}
	extended, err := b.cache.rewriteLayer(ctx, layer, boot.index, func(r io.Reader) (concatenation, error) {
		old, err := oldFile.fill(func(w io.Writer) error {
			_, err := io.Copy(w, r)
			return err
		})
		if err != nil {
			return nil, err
		}
		return change.apply(ctx, old, archiveFile)
	})
	if err != nil {
		return v1.Descriptor{}, 0, err
	}

	size, err := b.readBack(ctx, extended, boot.index, change)
	if err != nil {
		return v1.Descriptor{}, 0, fleet.Errorf(fleet.Internal, "the installer image built from %s is invalid and is not used: %w", spec.Base, err)
	}
	return extended, size, nil
}

func (b *Builder) storeManifest(manifest v1.Manifest, config *v1.ConfigFile, bootSize int64) (buildRecord, error) {
	var err error
	if manifest.Config, err = b.cache.addJSON(config); err != nil {
		return buildRecord{}, err
	}
	manifest.Config.MediaType = types.OCIConfigJSON

	stored, err := b.cache.addJSON(manifest)
	if err != nil {
		return buildRecord{}, err
	}
	stored.MediaType, stored.Platform = manifest.MediaType, config.Platform()
	return buildRecord{Manifest: stored, Contents: manifestBlobs(&manifest), BootSize: bootSize}, nil
}
