package extension

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/talos-manager/talos-manager/internal/base/redirect"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Write writes an OCI image layout to a directory, or to an archive if the name ends in .tar. It replaces an existing layout and
// refuses to overwrite anything else.
//
// The layout's index lists each architecture's image with its platform, because Talos' imager looks for them there
// (pkg/imager/profile ContainerAsset). It also lists the multi-platform index, named by version, for tools that copy by name.
func (i *Images) Write(dest string) error {
	archive := strings.HasSuffix(dest, ".tar")
	if err := checkReplaceable(dest, archive); err != nil {
		return err
	}
	parent := filepath.Dir(filepath.Clean(dest))
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return err
	}

	temporary, err := os.MkdirTemp(parent, ".layout-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temporary)

	if err := i.writeLayout(temporary); err != nil {
		return fmt.Errorf("write %s: %w", dest, err)
	}
	if archive {
		return tarDirectory(temporary, dest)
	}

	if err := os.Chmod(temporary, 0o755); err != nil {
		return err
	}
	if err := os.RemoveAll(dest); err != nil {
		return err
	}
	return os.Rename(temporary, dest)
}

// checkReplaceable returns an error if the destination exists and is not an image layout.
func checkReplaceable(dest string, archive bool) error {
	info, err := os.Lstat(dest)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case archive && info.Mode().IsRegular() && isLayoutArchive(dest):
		return nil
	case archive || !info.IsDir():
		return fleet.Errorf(fleet.Conflict, "%s is not an image", dest).WithHint("choose another name")
	}
	existing, err := os.ReadDir(dest)
	if err != nil {
		return err
	}
	for _, f := range existing {
		if !isLayoutEntry(f.Name()) {
			return fleet.Errorf(fleet.Conflict, "directory %s contains %s, which is not part of an image", dest, f.Name()).WithHint("choose a new directory, or a name that ends in .tar")
		}
	}
	return nil
}

func isLayoutEntry(name string) bool {
	return slices.Contains([]string{"oci-layout", "index.json", "blobs"}, name)
}

// isLayoutArchive reports whether a file is a tar of an image layout, even a truncated one.
func isLayoutArchive(file string) bool {
	in, err := os.Open(file)
	if err != nil {
		return false
	}
	defer in.Close()
	r := tar.NewReader(in)
	for n := 0; ; n++ {
		h, err := r.Next()
		if err != nil {
			return n > 0
		}
		if first, _, _ := strings.Cut(h.Name, "/"); !isLayoutEntry(first) {
			return false
		}
	}
}

func (i *Images) writeLayout(dir string) error {
	out, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	for _, image := range i.PerArch {
		if err := out.AppendImage(image.image, layout.WithPlatform(*linuxPlatform(image.Architecture))); err != nil {
			return err
		}
	}
	return out.AppendIndex(i.Index, layout.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": i.Version}))
}

// tarDirectory writes a reproducible tar of dir.
func tarDirectory(dir, to string) (err error) {
	out, err := os.OpenFile(to, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()

	w := tar.NewWriter(out)
	err = filepath.WalkDir(dir, func(diskPath string, d fs.DirEntry, err error) error {
		if err != nil || diskPath == dir {
			return err
		}
		rel, err := filepath.Rel(dir, diskPath)
		if err != nil {
			return err
		}
		h := &tar.Header{Typeflag: tar.TypeDir, Name: filepath.ToSlash(rel) + "/", Mode: 0o755, ModTime: time.Unix(0, 0)}
		if d.IsDir() {
			return w.WriteHeader(h)
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		h.Typeflag, h.Name, h.Mode, h.Size = tar.TypeReg, filepath.ToSlash(rel), 0o644, info.Size()
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		in, err := os.Open(diskPath)
		if err != nil {
			return err
		}
		defer in.Close()
		_, err = io.Copy(w, in)
		return err
	})

	return errors.Join(err, w.Close())
}

// PushOptions are the options of Push.
type PushOptions struct {
	PlainHTTP bool // no TLS; tried automatically for localhost and private addresses
	Transport http.RoundTripper
	UserAgent string
}

// Push uploads the images to a registry and returns their reference by digest. The tag defaults to the extension's version.
// Credentials come from Docker's config file and credential helpers.
func (i *Images) Push(ctx context.Context, dest string, o PushOptions) (string, error) {
	ref, err := i.parseReference(dest, o)
	if err != nil {
		return "", err
	}
	if o.Transport == nil {
		o.Transport = remote.DefaultTransport
	}
	err = remote.WriteIndex(ref, i.Index, remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain),
		remote.WithTransport(redirect.Transport{Base: o.Transport}), remote.WithUserAgent(o.UserAgent))
	if err != nil {
		return "", pushError(ref, err)
	}
	digest, err := i.Index.Digest()
	return ref.Context().Digest(digest.String()).String(), err
}

// parseReference parses the destination of a push. It requires a registry, because a user who omits it does not mean Docker Hub.
func (i *Images) parseReference(dest string, o PushOptions) (name.Reference, error) {
	options := []name.Option{name.StrictValidation}
	if o.PlainHTTP {
		options = append(options, name.Insecure)
	}
	const hint = "use a reference like ghcr.io/me/%s:%s"
	if strings.Contains(dest, "@") {
		return nil, fleet.Errorf(fleet.Invalid, "push to %s: cannot push to a digest", dest).WithHint(hint, i.Name, i.Version)
	}
	if !strings.Contains(path.Base(dest), ":") {
		dest += ":" + i.Version
	}
	ref, err := name.ParseReference(dest, options...)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "push to %s: %w", dest, err).WithHint(hint, i.Name, i.Version)
	}
	return ref, nil
}

func pushError(ref name.Reference, err error) error {
	action := "push to " + ref.String()
	kind, hint := fleet.Unavailable, "check that the registry is reachable; without TLS, pass --plain-http"
	if e, ok := errors.AsType[*transport.Error](err); ok {
		switch e.StatusCode {
		case http.StatusUnauthorized, http.StatusForbidden:
			kind, hint = fleet.Forbidden, "log in first: docker login "+ref.Context().RegistryStr()
		case http.StatusNotFound:
			kind, hint = fleet.NotFound, "check the repository name"
		default:
			hint = "try again later"
		}
	}
	return &fleet.Error{Kind: kind, Text: action, Hint: hint, Err: err}
}
