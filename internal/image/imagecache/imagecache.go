// Package imagecache stores disk images on the manager's disk and serves them to servers. Each image is fetched once, however
// many servers request it, and is served while the download is still running. A factory that is down or slow then blocks no
// install.
//
// Run fetches images, not the requests. A download goes to a ".part" file. It resumes after a broken connection or a restart if
// the source confirms that the file is unchanged. The last byte is served only after the size, and the checksum if known, have
// been verified:
//
//	idle -> fetching -> complete   readers follow as soon as the size is known
//	  ^        |          |        evicted when space is needed, least recently used first
//	  +--------+----------+
//
// The cache is not an open proxy: it serves only addresses that it signed, see URL. It rejects an image that does not fit, or
// whose end it cannot detect.
package imagecache

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/diskspace"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Options configure a Cache.
type Options struct {
	Dir      string // created if missing; must contain nothing else
	MaxBytes int64  // limit for all images together
	// Client downloads the images. It should have no timeout, because a download can take long.
	Client *http.Client
	URL    string // our base URL as servers reach it, without a trailing slash
	Key    []byte // signs URLs; the same on all replicas
	Log    *slog.Logger
	// ClientAddr identifies the client of a request, for the per-client connection limit.
	ClientAddr func(*http.Request) string
	// MaxReaders limits concurrent connections. 0 selects the default.
	MaxReaders int
	// MaxAttempts limits consecutive requests that make no progress. 0 selects the default.
	MaxAttempts int
	// IsPermanent reports whether an error of Client must not be retried. It may be nil.
	IsPermanent func(error) bool
	// SizeSetting names the setting behind MaxBytes. BypassHint describes how to work without the cache. Both appear in error hints.
	SizeSetting, BypassHint string
	// KeyByChecksum stores files with the same checksum once, whatever their source.
	KeyByChecksum bool
	// OnFetched, if set, is called for each completed download.
	OnFetched func(source string, bytes int64)
}

// Cache is a directory of downloaded images.
type Cache struct {
	Options
	fetchQueue chan *image // consumed by Run
	timings    timings
	freeSpace  func(dir string) (int64, bool) // free bytes on the disk, if the OS reports them
	limiter    connLimiter

	dirErr error // why Dir is unusable

	mu     sync.Mutex
	images map[string]*image // by key; excludes replaced images
}

// timings holds the timeouts and intervals. Tests shorten them.
type timings struct {
	stallTimeout       time.Duration // longest wait for a byte from the source
	backoff            time.Duration // delay after the first failure; then doubles
	maxAttempts        int           // consecutive attempts without progress
	errorTTL           time.Duration // a failure is returned this long without a retry
	revalidateInterval time.Duration // between checks for a changed source
	revalidateTimeout  time.Duration
	writeTimeout       time.Duration // for each write to a client
	trimInterval       time.Duration // between checks of the free space
	minRetention       time.Duration // after the last use, unless the disk is nearly full
}

// New opens the cache in o.Dir. Nothing is fetched until Run is called. If the directory is unusable, requests for images return
// the error, so the rest of the program still works.
func New(o Options) *Cache {
	if o.ClientAddr == nil {
		o.ClientAddr = func(r *http.Request) string { return r.RemoteAddr }
	}
	o.MaxReaders = cmp.Or(o.MaxReaders, maxReaders)
	o.SizeSetting, o.BypassHint = cmp.Or(o.SizeSetting, "image-cache-size"), cmp.Or(o.BypassHint, "install without --via-manager")
	c := &Cache{
		Options: o, fetchQueue: make(chan *image, 256), images: map[string]*image{}, freeSpace: diskspace.Free, limiter: connLimiter{maxTotal: o.MaxReaders, perClient: map[string]int{}},
		timings: timings{
			stallTimeout: time.Minute, backoff: time.Second, maxAttempts: cmp.Or(o.MaxAttempts, 6), errorTTL: 10 * time.Second,
			revalidateInterval: time.Minute, revalidateTimeout: 10 * time.Second, writeTimeout: 2 * time.Minute, trimInterval: 10 * time.Second, minRetention: time.Hour,
		},
	}
	if err := c.load(); err != nil {
		c.dirErr = fleet.Errorf(fleet.Invalid, "cannot cache images: %w", err).
			WithHint("make %s a directory that the manager can write to, or %s", o.Dir, o.BypassHint)
		c.Log.Warn("the image cache is unavailable", "error", err)
	}
	return c
}

// Run fetches requested images until ctx is done. It also evicts images when disk space runs low.
func (c *Cache) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	ticker := time.NewTicker(c.timings.trimInterval)
	defer ticker.Stop()
	c.trim() // there may be less space than in the last run
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			c.trim()
		case img := <-c.fetchQueue:
			running.Go(func() {
				defer panics.Recover(c.Log, "image cache")
				c.fetch(ctx, img)
			})
		}
	}
}

// Prepare starts fetching an image unless it is cached. It returns once the source has confirmed the image and there is space
// for it. sha256 is the file's checksum in hex, or "" if unknown. An unreachable source is not an error if the image is cached.
func (c *Cache) Prepare(ctx context.Context, source, sha256 string) error {
	img, err := c.acquire(ctx, imageRef{source, sha256}, true)
	if err != nil {
		return err
	}
	defer c.release(img)
	_, err = img.waitForSize(ctx)
	return err
}

// imageRef identifies a requested image.
type imageRef struct {
	source string // URL
	sum    string // SHA-256 of the file, hex; "" if unknown
}

// acquire returns the image and starts fetching it if it is incomplete. The caller must release it. With revalidate, it first
// checks whether the source has changed.
func (c *Cache) acquire(ctx context.Context, ref imageRef, revalidate bool) (*image, error) {
	if c.dirErr != nil {
		return nil, c.dirErr
	}
	img, needsFetch := c.getOrCreate(ref)
	if needsFetch {
		select {
		case c.fetchQueue <- img:
		case <-ctx.Done():
			img.markFailed(context.Cause(ctx))
			c.release(img)
			return nil, context.Cause(ctx)
		}
	}
	if !revalidate || ref.sum != "" || c.isCurrent(ctx, img, ref) {
		return img, nil
	}
	c.release(img)
	c.drop(img)
	return c.acquire(ctx, ref, false)
}

// getOrCreate returns the image, retained for the caller, and whether the caller must queue it for fetching.
func (c *Cache) getOrCreate(ref imageRef) (img *image, needsFetch bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := c.key(ref)
	img = c.images[key]
	if img != nil && img.isDamaged() {
		c.Log.Warn("a cached image is missing or truncated; downloading it again", "image", ref.String(), "file", img.basePath)
		c.removeFiles(img)
		img = nil
	}
	if img == nil {
		img = newImage(c.Dir, key)
		c.images[key] = img
	}
	img.retain(ref, time.Now())
	return img, img.tryStartFetch(c.timings.errorTTL)
}

func (c *Cache) release(img *image) {
	if err := img.release(); err != nil {
		c.Log.Warn("close an image", "error", err)
	}
}

// drop removes an image from the index and from disk. Current readers can finish.
func (c *Cache) drop(img *image) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.images[img.key] == img {
		delete(c.images, img.key)
	}
	c.removeFiles(img)
}

func (c *Cache) removeFiles(img *image) {
	if err := img.removeFiles(); err != nil {
		c.Log.Warn("remove an image", "error", err)
	}
}
