package imagefactory

import (
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
	"golang.org/x/sync/singleflight"
)

const (
	// imageReadTimeout limits the search in an image. A unified kernel image has the version near its start and is the first
	// large file of the first partition. In GRUB-only images the version can come much later.
	imageReadTimeout = 5 * time.Second
	// imageVersionTTL is short because the file at a URL can be replaced.
	imageVersionTTL = time.Minute
	// imageErrorTTL keeps a plan from querying a failing source once per server.
	imageErrorTTL = time.Second
)

var (
	versionInPath = regexp.MustCompile(`\bv1\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?`)
	// versionsInImage match the os-release of a unified kernel image and the default entry of grub.cfg. Source: talos
	// pkg/machinery/constants (OSReleaseTemplate), internal/app/machined/pkg/runtime/v1alpha1/bootloader/grub.
	versionsInImage = []*regexp.Regexp{
		regexp.MustCompile(`ID=talos\nVERSION_ID=(v1\.[\w.+-]{3,64})\n`),
		regexp.MustCompile(`set default="A - Talos (v1\.[\w.+-]{3,64})"`),
	}
)

// imageVersionCache caches the versions read from images, by URL.
type imageVersionCache struct {
	inFlight singleflight.Group
	entries  sync.Map // of imageVersion
}

type imageVersion struct {
	version string
	expires time.Time
}

// ImageVersion returns the Talos version of a raw disk image from any source. It searches the start of the image and falls back
// to a version in the URL's path. It returns "" if it finds neither.
func (c *Client) ImageVersion(ctx context.Context, imageURL string) string {
	u, err := url.Parse(imageURL)
	if err != nil || u.Host == "" {
		return ""
	}
	found, _, _ := c.images.inFlight.Do(imageURL, func() (any, error) {
		if v, ok := c.images.entries.Load(imageURL); ok && time.Now().Before(v.(imageVersion).expires) {
			return v.(imageVersion).version, nil
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), imageReadTimeout) // other callers share the result
		defer cancel()
		version, err := c.readImageVersion(ctx, u)
		ttl := imageVersionTTL
		if err != nil && ctx.Err() == nil {
			ttl = imageErrorTTL
		}
		c.images.entries.Store(imageURL, imageVersion{version, time.Now().Add(ttl)})
		return version, nil
	})
	return cmp.Or(found.(string), versionInPath.FindString(u.Path))
}

func (c *Client) readImageVersion(ctx context.Context, u *url.URL) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Accept-Encoding", "identity")
	resp, err := c.http.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("status %d", resp.StatusCode)
	}

	image, err := decompress(resp.Body, path.Ext(u.Path))
	if err != nil {
		return "", err
	}
	defer image.Close()
	return searchVersion(ctx, image)
}

func decompress(r io.Reader, extension string) (io.ReadCloser, error) {
	switch extension {
	case ".zst":
		z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
		if err != nil {
			return nil, err
		}
		return z.IOReadCloser(), nil
	case ".xz":
		z, err := xz.NewReader(r)
		return io.NopCloser(z), err
	case ".gz":
		return gzip.NewReader(r)
	}
	return io.NopCloser(r), nil
}

// searchVersion reads an image until it finds a version. It returns "" if there is none.
func searchVersion(ctx context.Context, image io.Reader) (string, error) {
	const overlap = 128 // longer than any match
	buf := make([]byte, overlap+64<<10)
	for ctx.Err() == nil {
		n, err := io.ReadFull(image, buf[overlap:])
		for _, pattern := range versionsInImage {
			if match := pattern.FindSubmatch(buf[:overlap+n]); match != nil {
				return string(match[1]), nil
			}
		}
		switch {
		case err == io.EOF || err == io.ErrUnexpectedEOF:
			return "", nil
		case err != nil:
			return "", err
		}
		copy(buf, buf[len(buf)-overlap:])
	}
	return "", ctx.Err()
}
