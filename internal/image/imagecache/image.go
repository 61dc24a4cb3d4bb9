package imagecache

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/atomicfile"
)

// image is one cached file.
type image struct {
	key      string // hash of source and checksum
	basePath string // path of its files without the extension

	mu              sync.Mutex
	changed         chan struct{} // closed when a field below changes
	notifyTimer     *time.Timer   // pending close of changed
	ref             imageRef
	meta            metadata
	sizeKnown       bool  // readers may start
	readersAdmitted bool  // readers may have started, so the content must not change
	available       int64 // bytes that readers may read
	complete        bool
	unverified      bool // completed by an earlier run, not yet checked
	fetching        bool // Run is fetching it, or is about to
	err             error
	failedAt        time.Time
	file            *os.File // open while refCount > 0
	refCount        int
	lastUsed        time.Time
	revalidatedAt   time.Time // last check for a changed source
	revalidateLock  chan struct{}
}

// metadata describes a cached file. It is stored next to the file.
type metadata struct {
	LocalETag string `json:"mark"` // identifies this copy to our clients
	Size      int64  `json:"size"` // -1 if the source does not report it
	ETag      string `json:"etag,omitempty"`
	Modified  string `json:"modified,omitempty"` // Last-Modified of the source
	Synced    int64  `json:"synced,omitempty"`   // bytes that survive a power failure
	SHA256    string `json:"sha256,omitempty"`   // of the whole file
}

// matches reports whether m and other may describe the same file. Unknown values match anything.
func (m metadata) matches(other metadata) bool {
	if m.Size >= 0 && other.Size >= 0 && m.Size != other.Size {
		return false
	}
	a, b := m.ifRange(), other.ifRange()
	return a == b || a == "" || b == ""
}

// ifRange returns the validator for an If-Range header, or "" if the source sent none. A weak ETag does not guarantee equal
// bytes (RFC 9110, 13.1.5).
func (m metadata) ifRange() string {
	if m.ETag != "" && !strings.HasPrefix(m.ETag, "W/") {
		return m.ETag
	}
	return m.Modified
}

// newLocalETag returns an ETag for this copy. If the source has a strong ETag, the result is the same on all replicas and across
// restarts. Otherwise it is random.
func (m metadata) newLocalETag(key string) string {
	if m.ETag == "" || strings.HasPrefix(m.ETag, "W/") {
		return strings.ToLower(rand.Text())
	}
	sum := sha256.Sum256([]byte(key + "\n" + m.ETag))
	return hex.EncodeToString(sum[:16])
}

func newImage(dir, key string) *image {
	return &image{
		key: key, basePath: filepath.Join(dir, key+"-"+strings.ToLower(rand.Text()[:8])), changed: make(chan struct{}),
		meta: metadata{Size: -1}, revalidateLock: make(chan struct{}, 1),
	}
}

func (i *image) partialPath() string  { return i.basePath + ".part" }
func (i *image) finalPath() string    { return i.basePath + ".image" }
func (i *image) metadataPath() string { return i.basePath + ".json" }
func (i *image) paths() []string      { return []string{i.partialPath(), i.finalPath(), i.metadataPath()} }

// broadcastLocked wakes all goroutines that wait for a change. i.mu must be held.
func (i *image) broadcastLocked() {
	close(i.changed)
	i.changed = make(chan struct{})
}

// retain protects the image from eviction until release is called.
func (i *image) retain(ref imageRef, now time.Time) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.ref, i.lastUsed = ref, now
	i.refCount++
}

func (i *image) release() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.releaseLocked()
}

func (i *image) releaseLocked() error {
	i.refCount--
	if i.refCount > 0 || i.file == nil {
		return nil
	}
	file := i.file
	i.file = nil
	os.Chtimes(i.metadataPath(), i.lastUsed, i.lastUsed) // keeps the last use across restarts; a replaced image has no such file
	return file.Close()
}

// tryStartFetch reports whether the image needs fetching, and if so marks it as being fetched.
func (i *image) tryStartFetch(errorTTL time.Duration) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.complete || i.fetching || i.err != nil && time.Since(i.failedAt) < errorTTL {
		return false
	}
	i.fetching, i.err = true, nil
	i.refCount++ // held by Run
	return true
}

// markFailed ends the fetch and passes err to waiting readers.
func (i *image) markFailed(err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.fetching, i.sizeKnown, i.err, i.failedAt = false, false, err, time.Now()
	i.broadcastLocked()
	i.releaseLocked()
}

// markComplete makes the last byte available. It drops the fetch's reference under the same lock, so the image can be evicted as
// soon as its readers finish.
func (i *image) markComplete() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.fetching, i.complete, i.sizeKnown = false, true, true
	i.available, i.revalidatedAt = i.meta.Size, time.Now()
	i.broadcastLocked()
	i.releaseLocked()
}

// publishProgress tells readers that n bytes are on disk. It withholds the last byte until the file is verified.
func (i *image) publishProgress(n int64, meta metadata) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.meta = meta
	if meta.Size < 0 {
		return
	}
	known := i.sizeKnown
	i.sizeKnown, i.readersAdmitted, i.available = true, true, max(0, min(n, meta.Size-1))
	switch {
	case !known:
		i.broadcastLocked()
	case i.notifyTimer == nil: // avoid waking every reader for each packet
		i.notifyTimer = time.AfterFunc(notifyDelay, i.broadcast)
	}
}

const notifyDelay = 20 * time.Millisecond

func (i *image) broadcast() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.notifyTimer = nil
	i.broadcastLocked()
}

// open returns the image's file. All holders share one descriptor.
func (i *image) open() (*os.File, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.file != nil {
		return i.file, nil
	}
	name, flags := i.partialPath(), os.O_RDWR|os.O_CREATE
	if i.complete || i.unverified {
		name, flags = i.finalPath(), os.O_RDONLY
	}
	file, err := os.OpenFile(name, flags, 0o600)
	i.file = file
	return file, err
}

// isDamaged reports whether the file of a complete image was deleted or truncated. A deleted file that is still open remains
// readable and does not count.
func (i *image) isDamaged() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.complete {
		return false
	}
	stat := func() (os.FileInfo, error) { return os.Stat(i.finalPath()) }
	if i.file != nil {
		stat = i.file.Stat
	}
	info, err := stat()
	return err != nil || info.Size() != i.meta.Size
}

func (i *image) waitForSize(ctx context.Context) (int64, error) {
	return i.waitFor(ctx, func() (int64, bool) { return i.meta.Size, i.sizeKnown })
}

// waitForMoreThan waits until more than n bytes are available and returns their number.
func (i *image) waitForMoreThan(ctx context.Context, n int64) (int64, error) {
	return i.waitFor(ctx, func() (int64, bool) { return i.available, i.available > n })
}

func (i *image) waitFor(ctx context.Context, check func() (int64, bool)) (int64, error) {
	for {
		i.mu.Lock()
		n, ok := check()
		err, changed := i.err, i.changed
		i.mu.Unlock()
		switch {
		case ok:
			return n, nil
		case err != nil:
			return 0, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}

func (i *image) etag() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return `"` + i.meta.LocalETag + `"`
}

// usage returns the image's size on disk, or its expected size during a fetch. idle reports whether it may be evicted.
func (i *image) usage() (bytes int64, idle bool, lastUsed time.Time) {
	i.mu.Lock()
	defer i.mu.Unlock()
	bytes = i.bytesOnDisk()
	if i.fetching {
		bytes = max(bytes, i.meta.Size)
	}
	return bytes, i.refCount == 0, i.lastUsed
}

// bytesOnDisk returns the bytes that are stored so far. i.mu must be held.
func (i *image) bytesOnDisk() int64 {
	if i.complete || i.unverified {
		return i.meta.Size
	}
	return max(i.available, i.meta.Synced)
}

// pendingBytes returns how many bytes a running fetch has yet to write.
func (i *image) pendingBytes() int64 {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.fetching {
		return 0
	}
	return max(i.meta.Size-i.bytesOnDisk(), 0)
}

// reserve counts the image with its full size from now on.
func (i *image) reserve(size int64) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.meta.Size = size
}

func (i *image) removeFiles() error {
	var errs []error
	for _, name := range i.paths() {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (i *image) saveMetadata(meta metadata) error {
	text, err := json.Marshal(meta)
	if err != nil {
		return err
	}
	return atomicfile.WriteUnsynced(i.metadataPath(), text)
}

// load indexes the files that earlier runs left in the directory.
func (c *Cache) load() error {
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return err
	}
	names, err := os.ReadDir(c.Dir)
	if err != nil {
		return err
	}

	known := map[string]bool{}
	for _, n := range names {
		base, ok := strings.CutSuffix(n.Name(), ".json")
		if !ok {
			continue
		}
		if img := c.loadImage(base); img != nil {
			for _, f := range img.paths() {
				known[filepath.Base(f)] = true
			}
		}
	}

	for _, n := range names { // remove the leftovers of a crash
		if isCacheFile(n.Name()) && !known[n.Name()] {
			if err := os.Remove(filepath.Join(c.Dir, n.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// isCacheFile reports whether the cache could have created a file of this name. This protects other files if Dir is misconfigured.
func isCacheFile(name string) bool {
	base, _, _ := strings.Cut(name, ".")
	key, _, ok := strings.Cut(base, "-")
	_, err := hex.DecodeString(key)
	return ok && err == nil && len(key) == keyDigits
}

func (c *Cache) loadImage(base string) *image {
	key, _, ok := strings.Cut(base, "-")
	if !ok || c.images[key] != nil {
		return nil
	}
	img := newImage(c.Dir, key)
	img.basePath = filepath.Join(c.Dir, base)
	text, err := os.ReadFile(img.metadataPath())
	if err != nil || json.Unmarshal(text, &img.meta) != nil {
		return nil
	}
	if info, err := os.Stat(img.metadataPath()); err == nil {
		img.lastUsed = info.ModTime()
	}
	if info, err := os.Stat(img.finalPath()); err == nil && img.meta.SHA256 != "" && info.Size() == img.meta.Size {
		img.unverified = true
	} else if _, err := os.Stat(img.partialPath()); err != nil {
		return nil
	}
	c.images[key] = img
	return img
}
