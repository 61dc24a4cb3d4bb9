// Package installer adds own extensions to a Talos installer image, without Docker or Talos' imager.
//
// An installer image holds an initramfs: in the UKI vmlinuz.efi since Talos 1.10, and as initramfs.xz before. The initramfs is a row of
// archives, and a file in a later archive replaces an earlier one. A build appends one archive, with a squashfs for each extension
// and a new extensions.yaml:
//
//	resolve the base → download its layers → rewrite the layer with the initramfs → read it back → record the build
//
// A faulty initramfs makes a server reboot without end. So the package refuses signed images and everything that it does not
// understand. It knows nothing about nodes, and does not check whether an extension fits a Talos version.
package installer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// builderVersion is part of the key of a build. Raise it when the same input gives other bytes, as after an update of zstd.
const builderVersion = 1

// Spec describes an image. Operations store it as JSON, so its fields must not be renamed.
type Spec struct {
	Base         string // reference of an installer image or of an index of them, by tag or by digest
	Architecture fleet.Architecture
	Extensions   []fleet.Extension // in any order; they replace the own extensions of the base
	BaseDigest   string            // optional: Image.BaseDigest of an earlier build; it wins over the tag of Base
}

// Options configure a Builder. Dir and OpenExtension are required.
type Options struct {
	Dir      string // of the cache; created by the first build, and used by one Builder only
	MaxBytes int64  // of the cache; 0 means 4 GiB. Images used in the last hour may exceed it

	Transport  http.RoundTripper // to registries; nil means http.DefaultTransport
	FactoryURL string            // if it starts with http://, its host is asked without TLS

	// OpenExtension returns the squashfs of an extension.
	OpenExtension func(ctx context.Context, digest string, arch fleet.Architecture) (io.ReadCloser, error)

	Log *slog.Logger // may be nil
}

// Builder builds images and caches them on disk. It is safe for concurrent use.
type Builder struct {
	options  Options
	cache    *cache
	timeouts timeouts
	building chan struct{} // a lock; one build at a time keeps the check of the free space true
}

// New returns a Builder. Call Run to have unused images deleted.
func New(o Options) *Builder {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.Transport = cmp.Or(o.Transport, http.DefaultTransport)
	return &Builder{options: o, cache: newCache(o.Dir, cmp.Or(o.MaxBytes, 4<<30)), timeouts: defaultTimeouts, building: make(chan struct{}, 1)}
}

// Run deletes unused images every hour, until ctx ends.
func (b *Builder) Run(ctx context.Context) {
	wait.Every(ctx, time.Hour, func() { b.cache.trim(0) })
}

// Build returns the image of a spec, from the cache if possible. The same base and extensions give the same digest. The image stays in
// the cache for at least an hour after its last use.
//
// A tag is looked up on every call without a BaseDigest. If the registry does not answer, the tag keeps its last digest.
//
// The kinds of errors are Refused for a base that cannot be extended, NotFound and Unavailable for its registry, and Exhausted for the
// disk.
func (b *Builder) Build(ctx context.Context, spec Spec) (*Image, error) {
	spec.Extensions = slices.SortedFunc(slices.Values(spec.Extensions), func(a, b fleet.Extension) int { return strings.Compare(a.Name, b.Name) })
	if err := spec.validate(); err != nil {
		return nil, err
	}
	image, err := b.findOrBuild(ctx, spec)
	if err != nil {
		return nil, b.explain(ctx, spec.Base, err)
	}
	return image, nil
}

func (b *Builder) findOrBuild(ctx context.Context, spec Spec) (*Image, error) {
	if spec.BaseDigest != "" {
		if image := b.find(spec, spec.BaseDigest); image != nil {
			return image, nil
		}
	}
	base, err := b.resolve(ctx, spec)
	if err != nil {
		return nil, err
	}
	baseDigest := base.Digest.String()
	if image := b.find(spec, baseDigest); image != nil {
		return image, nil
	}

	select {
	case b.building <- struct{}{}:
		defer func() { <-b.building }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if image := b.find(spec, baseDigest); image != nil {
		return image, nil
	}

	start := time.Now()
	record, err := b.build(ctx, base, spec)
	if err != nil {
		return nil, err
	}
	if err := b.cache.writeRecord(spec.key(baseDigest), record); err != nil {
		return nil, err
	}
	image := newImage(b.cache, record, baseDigest)
	b.cache.trim(0)
	b.options.Log.Info("installer image built", "base", spec.Base, "digest", image.Digest, "bytes", image.Size, "took", time.Since(start))
	return image, nil
}

// find returns nil unless all parts of the image are in the cache.
func (b *Builder) find(spec Spec, baseDigest string) *Image {
	var record buildRecord
	if !b.cache.readRecord(spec.key(baseDigest), &record) {
		return nil
	}
	for _, blob := range record.blobs() {
		if !b.cache.has(blob) {
			return nil
		}
	}
	return newImage(b.cache, record, baseDigest)
}

// validate expects the extensions to be sorted by name.
func (s Spec) validate() error {
	if len(s.Extensions) == 0 {
		return fleet.Errorf(fleet.Invalid, "no extensions to add to %s", s.Base)
	}
	for i, e := range s.Extensions {
		_, _, isID := fleet.ParseExtensionID(e.ID())
		switch {
		case !isID || strings.ContainsAny(e.Name, "/\x00") || len(fileName(e)) > 255:
			return fleet.Errorf(fleet.Invalid, "%q is not a valid extension ID", e.ID())
		case i > 0 && e.Name == s.Extensions[i-1].Name:
			return fleet.Errorf(fleet.Invalid, "extension %s is listed twice", e.Name)
		case e.Sizes[s.Architecture] <= 0:
			return fleet.Errorf(fleet.Refused, "extension %s has no files for architecture %q", e.Name, s.Architecture).
				WithHint("add its binaries for that architecture, and install it again")
		}
	}
	return nil
}

// key names the result of a build in the cache.
func (s Spec) key(baseDigest string) string {
	key := fmt.Sprintf("build %d %s %s", builderVersion, baseDigest, s.Architecture)
	for _, e := range s.Extensions {
		key += " " + e.Name + "@" + e.Digest
	}
	return key
}

// mustMarshal is for values that hold only strings, numbers and parsed JSON.
func mustMarshal(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return data
}
