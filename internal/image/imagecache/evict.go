package imagecache

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The database, backups and node logs are probably on the same disk. Images can be fetched again, so they are removed first.
const (
	targetFreeBytes = 1 << 30   // unused images are evicted to keep this free
	minFreeBytes    = 320 << 20 // downloads fail below this; node logs leave more, so that one image fits
)

// ensureSpace makes room for the image by evicting the least recently used ones.
func (d *download) ensureSpace() error {
	c, size := d.cache, max(d.meta.Size, d.offset) // the size may be unknown
	if size > c.MaxBytes {
		return c.tooLargeError(d.ref, size)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.evictToFit(d, size); err != nil {
		return err
	}
	if free, known := c.projectedFreeBytes(d.image); known && d.offset != d.meta.Size {
		free -= size - d.offset
		if free+c.evictableBytes() < minFreeBytes {
			return c.reservedSpaceError(d.ref, size)
		}
		c.evictForDiskSpace(free)
	}
	d.reserve(d.meta.Size)
	return nil
}

// evictToFit evicts images until a download of the given size fits within MaxBytes. c.mu must be held.
func (c *Cache) evictToFit(d *download, size int64) error {
	excess := c.sizeExcept(d.image) + size - c.MaxBytes
	if excess > c.evictableBytes() {
		return fleet.Errorf(fleet.Exhausted, "image %s does not fit: all cached images are in use", d.ref).
			WithHint("increase the %s setting, or wait until they are released", c.SizeSetting)
	}
	c.evictBytes(excess, time.Now())
	return nil
}

// trim evicts images while the cache exceeds MaxBytes or the disk is low on space.
func (c *Cache) trim() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evictBytes(c.sizeExcept(nil)-c.MaxBytes, time.Now())
	if free, known := c.projectedFreeBytes(nil); known {
		c.evictForDiskSpace(free)
	}
}

// evictForDiskSpace evicts images to leave space for other data. Recently used images go only if the disk is nearly full,
// because an install reads its image some time after preparing it. c.mu must be held.
func (c *Cache) evictForDiskSpace(free int64) {
	freed := c.evictBytes(targetFreeBytes-free, time.Now().Add(-c.timings.minRetention))
	c.evictBytes(minFreeBytes-free-freed, time.Now())
}

// sizeExcept returns the total size of all images but img. c.mu must be held.
func (c *Cache) sizeExcept(img *image) (sum int64) {
	for _, other := range c.images {
		if other != img {
			n, _, _ := other.usage()
			sum += n
		}
	}
	return sum
}

// evictableBytes returns the total size of idle images. Callers use it to evict nothing for an image that would not fit anyway.
// c.mu must be held.
func (c *Cache) evictableBytes() (sum int64) {
	for _, img := range c.images {
		if n, idle, _ := img.usage(); idle {
			sum += n
		}
	}
	return sum
}

// projectedFreeBytes returns the free disk space after all running downloads except img have finished. c.mu must be held.
func (c *Cache) projectedFreeBytes(img *image) (free int64, known bool) {
	free, known = c.freeSpace(c.Dir)
	for _, other := range c.images {
		if other != img {
			free -= other.pendingBytes()
		}
	}
	return free, known
}

// tryEvictOne evicts one image from a full disk and reports whether there was one.
func (c *Cache) tryEvictOne() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.evictBytes(1, time.Now()) > 0
}

// evictBytes evicts images last used before the given time until it has freed enough, and returns the amount. It counts file
// sizes, because some file systems release space late. c.mu must be held.
func (c *Cache) evictBytes(bytes int64, before time.Time) (freed int64) {
	for freed < bytes {
		n := c.evictOldest(before)
		if n == 0 {
			break
		}
		freed += n
	}
	return freed
}

// evictOldest evicts the least recently used idle image and returns its size. It returns 0 if no idle image was last used before
// the given time. c.mu must be held.
func (c *Cache) evictOldest(before time.Time) int64 {
	var oldest *image
	var bytes int64
	var lastUsed time.Time
	for _, img := range c.images {
		if n, idle, used := img.usage(); idle && n > 0 && (oldest == nil || used.Before(lastUsed)) {
			oldest, bytes, lastUsed = img, n, used
		}
	}
	if oldest == nil || lastUsed.After(before) {
		return 0
	}
	c.Log.Log(context.Background(), c.logLevel(), "image leaves the cache", "file", oldest.basePath, "used", lastUsed)
	delete(c.images, oldest.key)
	c.removeFiles(oldest)
	return bytes
}

// Clear removes the cache files from a directory that no Cache is using, and returns their total size. It also removes the
// directory if that leaves it empty.
func Clear(dir string) (bytes int64, err error) {
	names, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	for _, n := range names {
		if !isCacheFile(n.Name()) {
			continue
		}
		if info, err := n.Info(); err == nil {
			bytes += info.Size()
		}
		err = errors.Join(err, os.Remove(filepath.Join(dir, n.Name())))
	}
	_ = os.Remove(dir) // fails if other files remain
	return bytes, err
}

func formatBytes(n int64) string {
	if n < 0 {
		return "an unknown amount"
	}
	return fleet.FormatBytes(n)
}
