package imagecache

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	copyBufferSize = 256 << 10
	syncBytes      = 32 << 20 // or syncInterval, whichever comes first
	syncInterval   = 5 * time.Second
)

// errChanged means that the source replaced the file during the download.
var errChanged = errors.New("the file was replaced during the download")

// download is the state of fetching one image.
type download struct {
	*image
	cache            *Cache
	ref              imageRef
	file             *os.File
	hash             hash.Hash
	offset           int64 // bytes written so far
	meta             metadata
	partialConfirmed bool // the source confirmed the partial file during this download
	contactedSource  bool
	syncedAt         time.Time
}

// fetch downloads an image and marks it complete, or records the error.
func (c *Cache) fetch(ctx context.Context, img *image) {
	begun := time.Now()
	d := &download{image: img, cache: c, hash: sha256.New()}
	img.mu.Lock()
	d.ref, d.meta = img.ref, img.meta
	img.mu.Unlock()
	err := d.run(ctx)
	log := c.Log.With("image", d.ref.String())
	if err == nil {
		log.Log(ctx, c.logLevel(), "image is in the cache", "bytes", d.meta.Size, "sha256", d.meta.SHA256, "took", time.Since(begun).Round(time.Millisecond))
		img.markComplete()
		if c.OnFetched != nil && d.contactedSource {
			c.OnFetched(d.ref.source, d.meta.Size)
		}
		return
	}
	if ctx.Err() == nil {
		log.Warn("image not fetched", "bytes", d.offset, "error", err)
	}
	img.markFailed(err)
	if errors.Is(err, errChanged) || fleet.KindOf(err) == fleet.Refused {
		c.drop(img)
	}
}

// logLevel returns the level for messages about single images.
func (c *Cache) logLevel() slog.Level {
	if c.KeyByChecksum { // such a cache has thousands of files
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

func (d *download) run(ctx context.Context) (err error) {
	if d.unverified {
		if d.verifyExisting() == nil {
			return nil
		}
		if err := d.reset(); err != nil {
			return err
		}
	}

	if err := os.MkdirAll(d.cache.Dir, 0o700); err != nil { // it may have been deleted
		return d.diskError(err)
	}
	if d.file, err = d.open(); err != nil {
		return d.diskError(err)
	}
	if err := d.resumePartial(); err != nil {
		return d.diskError(err)
	}

	for failed := 0; ; failed++ {
		before := d.offset
		err := d.attempt(ctx)
		if err == nil || !d.cache.isRetryable(err) || ctx.Err() != nil {
			return err
		}
		if d.offset > before {
			failed = 0
		}
		if failed+1 >= d.cache.timings.maxAttempts {
			return err
		}
		d.cache.Log.Info("resuming the download of an image", "image", d.ref.String(), "bytes", d.offset, "error", err)
		if !wait.Sleep(ctx, d.cache.timings.backoff<<min(failed, 4)) {
			return context.Cause(ctx)
		}
	}
}

func (c *Cache) isRetryable(err error) bool {
	return !errors.Is(err, errChanged) && fleet.KindOf(err) == fleet.Unavailable && (c.IsPermanent == nil || !c.IsPermanent(err))
}

// verifyExisting checks the checksum of a file from an earlier run. A power failure or a user may have truncated it.
func (d *download) verifyExisting() error {
	file, err := d.open()
	if err != nil {
		return err
	}
	if _, err := io.Copy(d.hash, file); err != nil {
		return err
	}
	if got := hex.EncodeToString(d.hash.Sum(nil)); got != d.meta.SHA256 {
		d.cache.Log.Warn("a cached image is corrupt", "image", d.ref.String(), "sha256", got)
		return errChanged
	}
	return nil
}

// reset discards what was downloaded. No reader may have started yet.
func (d *download) reset() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.image.file != nil && d.unverified {
		d.image.file.Close()
		d.image.file = nil
	}
	d.unverified = false
	d.hash.Reset()
	d.offset, d.meta, d.image.meta = 0, metadata{Size: -1}, metadata{Size: -1}
	if err := d.removeFiles(); err != nil {
		return err
	}
	if d.file == nil {
		return nil
	}
	file, err := os.OpenFile(d.partialPath(), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	d.file.Close()
	d.file, d.image.file = file, file
	return nil
}

// resumePartial truncates the partial file to the bytes that are safely on disk, and hashes them.
func (d *download) resumePartial() error {
	info, err := d.file.Stat()
	if err != nil {
		return err
	}
	d.offset = min(info.Size(), d.meta.Synced)
	if d.readersAdmitted { // written by this process, so no power failure since
		d.offset = info.Size()
	}
	d.hash.Reset()
	if err := d.file.Truncate(d.offset); err != nil {
		return err
	}
	_, err = io.Copy(d.hash, io.NewSectionReader(d.file, 0, d.offset))
	return err
}

// attempt makes one request to the source and stores the response.
func (d *download) attempt(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(d.cache.timings.stallTimeout, func() {
		cancel(fleet.Errorf(fleet.Unavailable, "no data received for %s", d.cache.timings.stallTimeout))
	})
	defer stall.Stop()
	resp, err := d.sendRequest(ctx)
	if err != nil {
		return d.sourceError(ctx, err)
	}
	defer resp.Body.Close()
	body := &progressReader{resp.Body, func() { stall.Reset(d.cache.timings.stallTimeout) }}
	if err := d.reconcileResponse(resp, body); err != nil {
		return d.sourceError(ctx, err)
	}
	if err := d.copyBody(body); err != nil {
		return d.sourceError(ctx, err)
	}
	if d.meta.Size >= 0 && d.offset < d.meta.Size {
		return d.sourceError(ctx, io.ErrUnexpectedEOF)
	}
	return d.commit()
}

// progressReader calls onProgress whenever it reads some bytes.
type progressReader struct {
	body       io.Reader
	onProgress func()
}

// Read implements io.Reader.
func (r *progressReader) Read(p []byte) (int, error) {
	n, err := r.body.Read(p)
	if n > 0 {
		r.onProgress()
	}
	return n, err
}

func (d *download) sendRequest(ctx context.Context) (*http.Response, error) {
	d.contactedSource = true
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, d.ref.source, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept-Encoding", "identity") // otherwise lengths and ranges refer to compressed data
	if validator := d.meta.ifRange(); d.offset > 0 && (validator != "" || d.ref.sum != "") {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
		if validator != "" {
			req.Header.Set("If-Range", validator)
		}
	}
	return d.cache.Client.Do(req)
}

// reconcileResponse compares the response with the partial file, and then admits readers or discards the file. On success, the
// rest of the body belongs at d.offset.
func (d *download) reconcileResponse(resp *http.Response, body io.Reader) error {
	remoteMeta := metadata{Size: resp.ContentLength, ETag: resp.Header.Get("ETag"), Modified: resp.Header.Get("Last-Modified")}
	from, size, ok := parseContentRange(resp.Header.Get("Content-Range"))
	switch resp.StatusCode {
	case http.StatusPartialContent:
		remoteMeta.Size = size
		if ok && from == d.offset && size >= 0 && d.meta.matches(remoteMeta) {
			return d.admitReaders()
		}
		return d.restartOnMismatch()
	case http.StatusRequestedRangeNotSatisfiable:
		if size == d.offset && size == d.meta.Size {
			return d.admitReaders() // nothing is missing, so the error page is never read
		}
		return d.restartOnMismatch()
	case http.StatusOK:
		return d.reconcileFullResponse(resp, body, remoteMeta)
	}
	return statusError(d.ref, resp)
}

// reconcileFullResponse handles a response with the whole file. The source may not support ranges, or may have sent no validator for If-Range.
func (d *download) reconcileFullResponse(resp *http.Response, body io.Reader, remoteMeta metadata) error {
	if (d.offset > 0 || d.readersAdmitted) && d.meta.matches(remoteMeta) {
		if same, err := d.consumeAndComparePrefix(body); same || err != nil {
			return err
		}
		return d.restartOnMismatch()
	}
	if d.offset > 0 || d.readersAdmitted {
		if err := d.resetIfUnread(); err != nil {
			return err
		}
	}
	if remoteMeta.Size < 0 && d.ref.sum == "" && resp.ProtoMajor == 1 && len(resp.TransferEncoding) == 0 {
		return fleet.Errorf(fleet.Invalid, "image %s: the server does not report its size", d.ref).
			WithHint("pass its checksum (--image-sha256), or host it on another server")
	}
	return d.startFromBeginning(remoteMeta)
}

// consumeAndComparePrefix consumes the first d.offset bytes of body and reports whether they equal the partial file.
func (d *download) consumeAndComparePrefix(body io.Reader) (bool, error) {
	sum := sha256.New()
	if _, err := io.CopyN(sum, body, d.offset); err != nil {
		return false, err
	}
	if !bytes.Equal(sum.Sum(nil), d.hash.Sum(nil)) {
		return false, nil
	}
	return true, d.admitReaders()
}

// restartOnMismatch handles a response that does not continue the partial file: the file changed, or the source mishandles
// ranges. It always returns an error, which is retryable if no reader has started.
func (d *download) restartOnMismatch() error {
	if err := d.resetIfUnread(); err != nil {
		return err
	}
	return fleet.Errorf(fleet.Unavailable, "image %s: restarting the download", d.ref)
}

// resetIfUnread discards the partial file. It returns errChanged if readers have already started.
func (d *download) resetIfUnread() error {
	if d.readersAdmitted {
		return fmt.Errorf("image %s: %w", d.ref, errChanged)
	}
	return d.diskError(d.reset())
}

// startFromBeginning adopts the source's metadata for a download from byte 0.
func (d *download) startFromBeginning(remoteMeta metadata) error {
	if remoteMeta.Size == 0 {
		return fleet.Errorf(fleet.Refused, "image %s is empty", d.ref)
	}
	d.offset = 0
	d.hash.Reset()
	remoteMeta.LocalETag = remoteMeta.newLocalETag(d.key)
	d.meta = remoteMeta
	return d.admitReaders()
}

// admitReaders makes room for the image and lets readers start.
func (d *download) admitReaders() error {
	if err := d.ensureSpace(); err != nil {
		return err
	}
	if _, err := d.file.Seek(d.offset, io.SeekStart); err != nil {
		return d.diskError(err)
	}
	if !d.partialConfirmed {
		d.partialConfirmed = true
		if err := d.sync(); err != nil {
			return d.diskError(err)
		}
	}
	d.publishProgress(d.offset, d.meta)
	return nil
}

func (d *download) copyBody(body io.Reader) error {
	buf := make([]byte, copyBufferSize)
	if d.meta.Size >= 0 {
		body = io.LimitReader(body, d.meta.Size-d.offset)
	}
	for {
		n, err := body.Read(buf)
		if n > 0 {
			if err := d.write(buf[:n]); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (d *download) write(p []byte) error {
	for done := 0; done < len(p); {
		n, err := d.file.Write(p[done:])
		done += n
		if err == nil {
			continue
		}
		if !errors.Is(err, syscall.ENOSPC) || !d.cache.tryEvictOne() {
			return d.diskError(err)
		}
	}
	d.hash.Write(p)
	d.offset += int64(len(p))
	if d.offset-d.meta.Synced >= syncBytes || time.Since(d.syncedAt) > syncInterval {
		if err := d.sync(); err != nil {
			return d.diskError(err)
		}
		if d.meta.Size < 0 { // the final size is unknown
			if err := d.ensureSpace(); err != nil {
				return err
			}
		}
	}
	d.publishProgress(d.offset, d.meta)
	return nil
}

// sync flushes the file and records how many bytes are safely on disk.
func (d *download) sync() error {
	d.syncedAt = time.Now()
	if err := d.file.Sync(); err != nil {
		return err
	}
	d.meta.Synced = d.offset
	return d.saveMetadata(d.meta)
}

// commit verifies the checksum and renames the file to its final name.
func (d *download) commit() error {
	d.meta.SHA256, d.meta.Size = hex.EncodeToString(d.hash.Sum(nil)), d.offset
	if d.ref.sum != "" && !strings.EqualFold(d.ref.sum, d.meta.SHA256) {
		return fleet.Errorf(fleet.Refused, "image %s has checksum %s, expected %s", d.ref, d.meta.SHA256, d.ref.sum).
			WithHint("check the specified checksum, and whether the file was replaced")
	}
	if err := d.ensureSpace(); err != nil { // the size may have been unknown until now
		return err
	}
	if err := d.sync(); err != nil {
		return d.diskError(err)
	}
	d.publishProgress(d.offset, d.meta)
	return d.diskError(os.Rename(d.partialPath(), d.finalPath()))
}

// parseContentRange parses "bytes 5-9/10" and "bytes */10". size is -1 if the header has none.
func parseContentRange(text string) (from, size int64, ok bool) {
	text, ok = strings.CutPrefix(text, "bytes ")
	span, total, slash := strings.Cut(text, "/")
	size, err := strconv.ParseInt(total, 10, 64)
	if err != nil {
		size = -1
	}
	first, _, _ := strings.Cut(span, "-")
	from, err = strconv.ParseInt(first, 10, 64)
	return from, size, ok && slash && err == nil
}
