package imagecache

import (
	"context"
	"io"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// FileSize returns the size of a file and starts fetching it if necessary. If the source does not report the size, FileSize
// waits for the download to finish.
func (c *Cache) FileSize(ctx context.Context, source, sha256 string) (int64, error) {
	img, err := c.acquire(ctx, imageRef{source, sha256}, false)
	if err != nil {
		return 0, err
	}
	defer c.release(img)
	return img.waitForSize(ctx)
}

// ReadFile returns the contents of a file, fetching it if necessary. It fails if the file is larger than maxBytes.
func (c *Cache) ReadFile(ctx context.Context, source, sha256 string, maxBytes int64) ([]byte, error) {
	ref := imageRef{source, sha256}
	img, err := c.acquire(ctx, ref, false)
	if err != nil {
		return nil, err
	}
	defer c.release(img)
	size, err := img.waitForSize(ctx)
	if err != nil {
		return nil, err
	}
	if size > maxBytes {
		return nil, fleet.Errorf(fleet.Refused, "%s is %s, over the limit of %s", ref, formatBytes(size), formatBytes(maxBytes))
	}
	file, err := img.open()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(&tailReader{ctx: ctx, img: img, file: file, size: size, setDeadline: func(bool) {}})
}

// ServeFile serves a file like ServeHTTP, but checks no signature. The caller must authorize the request.
func (c *Cache) ServeFile(w http.ResponseWriter, r *http.Request, source, sha256 string) {
	c.serve(w, r, imageRef{source, sha256})
}

// DiskUsage returns the total size of all files in bytes.
func (c *Cache) DiskUsage() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sizeExcept(nil)
}
