package imagecache

import (
	"context"
	"net/http"
	"time"
)

// isCurrent reports whether the source still has the cached file, unless that was checked recently. An unreachable source or one
// without validators counts as unchanged, so that an outage blocks no install.
func (c *Cache) isCurrent(ctx context.Context, img *image, ref imageRef) bool {
	select {
	case img.revalidateLock <- struct{}{}:
		defer func() { <-img.revalidateLock }()
	case <-ctx.Done():
		return true
	}

	img.mu.Lock()
	cachedMeta, due := img.meta, img.complete && time.Since(img.revalidatedAt) > c.timings.revalidateInterval
	img.mu.Unlock()
	if !due {
		return true
	}

	remoteMeta, err := c.fetchMetadata(ctx, ref)
	if err != nil {
		c.Log.Warn("an image source is unreachable; using the cached copy", "image", ref.String(), "error", err)
	}
	if err == nil && !cachedMeta.matches(remoteMeta) {
		return false
	}

	img.mu.Lock()
	img.revalidatedAt = time.Now()
	img.mu.Unlock()
	return true
}

func (c *Cache) fetchMetadata(ctx context.Context, ref imageRef) (metadata, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timings.revalidateTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, ref.source, nil)
	if err != nil {
		return metadata{}, err
	}
	req.Header.Set("Accept-Encoding", "identity")
	resp, err := c.Client.Do(req)
	if err != nil {
		return metadata{}, unreachableError(ref, err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return metadata{}, statusError(ref, resp)
	}
	return metadata{Size: resp.ContentLength, ETag: resp.Header.Get("ETag"), Modified: resp.Header.Get("Last-Modified")}, nil
}
