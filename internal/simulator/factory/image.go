package factory

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/imager/imageropts"
	"github.com/siderolabs/talos/pkg/machinery/imager/quirks"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// maxCachedAssets limits the assets in memory; each takes about 3 MB.
const maxCachedAssets = 24

// asset is a downloadable file, built on first request.
type asset struct {
	once sync.Once
	open func() io.ReadSeeker
	etag string
	err  error
}

// ImageSpec returns the spec of a schematic's image. Platform and arch are the two parts of a name such as metal-amd64.
func (f *Factory) ImageSpec(schematicID, version, platform, arch string) (world.ImageSpec, error) {
	s, err := f.findSchematic(schematicID)
	if err != nil {
		return world.ImageSpec{}, err
	}
	if err := checkVersion(version); err != nil {
		return world.ImageSpec{}, err
	}

	if arch != "amd64" && arch != "arm64" {
		return world.ImageSpec{}, httpError{http.StatusBadRequest, fmt.Sprintf("invalid architecture: %q", arch)}
	}
	spec := world.ImageSpec{
		Version: version, Arch: arch, Platform: platform, Schematic: schematicID,
		KernelArgs: s.Customization.ExtraKernelArgs, Meta: map[uint8]string{},
	}
	for _, m := range s.Customization.Meta {
		spec.Meta[m.Key] = m.Value
	}

	if s.Customization.Bootloader != imageropts.BootLoaderKindNone {
		spec.Loader = s.Customization.Bootloader.String()
	}
	if spec.Extensions, err = resolveExtensions(s, version); err != nil {
		return spec, err
	}
	return spec, checkSupported(s, version)
}

// resolveExtensions returns the image references of a schematic's extensions, looked up by name or by alias (internal/profile
// EnhanceFromSchematic).
func resolveExtensions(s Schematic, version string) ([]string, error) {
	offered := Extensions(version)
	var refs []string
	for _, name := range s.Customization.SystemExtensions.OfficialExtensions {
		i := slices.IndexFunc(offered, func(e Extension) bool { return e.Name == name })
		if i < 0 {
			i = slices.IndexFunc(offered, func(e Extension) bool { return e.Name == extensionAlias(name) })
		}
		if i < 0 {
			return nil, httpError{http.StatusBadRequest, fmt.Sprintf("official extension %q is not available for Talos version %s", name, version)}
		}
		refs = append(refs, offered[i].Ref)
	}
	return refs, nil
}

// checkSupported rejects schematic features that the Talos version lacks. It looks up the overlay by name only.
func checkSupported(s Schematic, version string) error {
	features := quirks.New(version)
	switch {
	case s.Customization.EmbeddedMachineConfiguration != "" && !features.SupportsEmbeddedConfig():
		return httpError{http.StatusBadRequest, fmt.Sprintf("embedding configuration is not supported for Talos version %s", version)}
	case s.Overlay.Name == "":
		return nil
	case !features.SupportsOverlay():
		return httpError{http.StatusBadRequest, fmt.Sprintf("overlay is not supported for Talos version %s", version)}
	case !slices.ContainsFunc(Overlays(version), func(o OfficialOverlay) bool { return o.Name == s.Overlay.Name }):
		return httpError{http.StatusBadRequest, fmt.Sprintf("official overlay %q is not available for Talos version %s", s.Overlay.Name, version)}
	}
	return nil
}

// serveImage handles GET and HEAD for everything under /image.
func (f *Factory) serveImage(w http.ResponseWriter, r *http.Request) error {
	id, path := r.PathValue("schematic"), r.PathValue("path")
	if strings.HasSuffix(path, ".sha256") || strings.HasSuffix(path, ".sha512") {
		return httpError{http.StatusPaymentRequired, "enterprise not enabled: checksum endpoint is not available"}
	}
	if f.takeFault(func(x *Faults) *int { return &x.ImageMissing }) {
		return httpError{http.StatusNotFound, fmt.Sprintf("schematic ID %q not found", id)}
	}

	if f.takeFault(func(x *Faults) *int { return &x.ImageError }) {
		return fmt.Errorf("a fault")
	}
	if _, err := f.findSchematic(id); err != nil {
		return err
	}

	v, err := versionParam(r)
	if err != nil {
		return err
	}
	a, err := f.getAsset(id, v, path)
	if err != nil {
		return err
	}

	if f.opts.Redirect && r.Method != http.MethodHead && strings.HasPrefix(r.URL.Path, "/image/") {
		http.Redirect(w, r, f.opts.URL+"/cdn"+strings.TrimPrefix(r.URL.Path, "/image"), http.StatusFound)
		return nil
	}
	w.Header().Set("Content-Type", contentType(path))
	w.Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="%s"`, path))
	w.Header().Set("ETag", a.etag)

	if r.Method == http.MethodHead {
		http.ServeContent(w, r, "", time.Time{}, a.open())
		return nil
	}
	w, content := f.applyDownloadFaults(w, r, a.open())
	http.ServeContent(w, r, "", time.Time{}, content)
	return nil
}

// getAsset returns a file from the cache, or builds it.
func (f *Factory) getAsset(schematicID, version, path string) (*asset, error) {
	key := schematicID + "/" + version + "/" + path
	f.mu.Lock()
	a := f.assets[key]
	if a == nil {
		for old := range f.assets {
			if len(f.assets) >= maxCachedAssets {
				delete(f.assets, old)
			}
		}
		a = &asset{etag: etagFor(key)}
		f.assets[key] = a
	}
	f.mu.Unlock()
	a.once.Do(func() { a.open, a.err = f.buildAsset(schematicID, version, path) })
	if a.err != nil {
		f.mu.Lock()
		delete(f.assets, key) // the schematic or version may exist later
		f.mu.Unlock()
		return nil, a.err
	}
	return a, nil
}

// etagFor derives an ETag from the key, because the image for a key never changes.
func etagFor(key string) string {
	sum := sha256.Sum256([]byte(key))
	return `"` + hex.EncodeToString(sum[:16]) + `"`
}

// buildAsset builds the file for a path. It accepts the path forms of image-factory's internal/profile.ParseFromPath.
func (f *Factory) buildAsset(schematicID, version, path string) (func() io.ReadSeeker, error) {
	spec := func(platform, arch string) (world.ImageSpec, error) {
		return f.ImageSpec(schematicID, version, platform, arch)
	}
	if arch, ok := strings.CutPrefix(path, "kernel-"); ok {
		s, err := spec("metal", arch)
		return bytesOpener(s.Kernel(), err)
	}

	if name, ok := strings.CutPrefix(path, "cmdline-"); ok {
		platform, arch, err := parsePlatformArch(name)
		if err != nil {
			return nil, err
		}
		s, err := spec(platform, arch)
		if err != nil {
			return nil, err
		}
		return bytesOpener([]byte(s.Cmdline()), nil)
	}

	if name, ok := strings.CutPrefix(path, "initramfs-"); ok && strings.HasSuffix(name, ".xz") {
		s, err := spec("metal", strings.TrimSuffix(name, ".xz"))
		return bytesOpener(s.Initramfs(), err)
	}
	if name, ok := strings.CutSuffix(path, "-uki.efi"); ok {
		platform, arch, err := parsePlatformArch(name)
		if err != nil {
			return nil, err
		}
		s, err := spec(platform, arch)
		if err != nil {
			return nil, err
		}
		return bytesOpener(s.UKI(), nil)
	}

	return f.buildDiskImage(spec, path)
}

func (f *Factory) buildDiskImage(spec func(platform, arch string) (world.ImageSpec, error), path string) (func() io.ReadSeeker, error) {
	name, format, ok := strings.Cut(path, ".raw")
	if !ok || !slices.Contains([]string{"", ".zst", ".xz", ".gz"}, format) {
		return nil, httpError{http.StatusBadRequest, fmt.Sprintf("invalid profile path: %q", path)}
	}
	platform, arch, err := parsePlatformArch(name)
	if err != nil {
		return nil, err
	}
	s, err := spec(platform, arch)
	if err != nil {
		return nil, err
	}
	return diskImages.getOrBuild(fmt.Sprintf("%+v%s", s, format), func() (func() io.ReadSeeker, error) {
		img, err := world.BuildImage(s)
		if err != nil {
			return nil, err
		}
		if format == "" {
			return func() io.ReadSeeker { return img.Reader() }, nil
		}
		return bytesOpener(compressImage(img, format))
	})
}

// diskImages caches recently built images for all factories in the process. A spec always produces the same image.
var diskImages imageCache

type imageCache struct {
	mu     sync.Mutex
	images map[string]func() io.ReadSeeker
}

func (c *imageCache) getOrBuild(key string, build func() (func() io.ReadSeeker, error)) (func() io.ReadSeeker, error) {
	c.mu.Lock()
	open := c.images[key]
	c.mu.Unlock()
	if open != nil {
		return open, nil
	}
	open, err := build()
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.images) >= maxCachedAssets || c.images == nil {
		c.images = map[string]func() io.ReadSeeker{}
	}
	c.images[key] = open
	return open, nil
}

func bytesOpener(b []byte, err error) (func() io.ReadSeeker, error) {
	return func() io.ReadSeeker { return bytes.NewReader(b) }, err
}

func parsePlatformArch(s string) (platform, arch string, err error) {
	if strings.HasSuffix(s, "-secureboot") {
		return "", "", httpError{http.StatusBadRequest, "secure boot is disabled"}
	}
	platform, arch, ok := strings.Cut(s, "-")
	if !ok || platform != "metal" && platform != "hcloud" {
		return "", "", httpError{http.StatusBadRequest, fmt.Sprintf("invalid platform-arch: %q", s)}
	}
	return platform, arch, nil
}

// contentType mirrors image-factory's internal/mime.
func contentType(path string) string {
	switch {
	case strings.HasSuffix(path, ".xz"):
		return "application/x-xz"
	case strings.HasSuffix(path, ".gz"):
		return "application/gzip"
	case strings.HasSuffix(path, ".efi"):
		return "application/efi"
	}
	return "application/octet-stream"
}
