package imagecache

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	maxReaders          = 512 // default limit; each holds a connection and 32 kB
	maxReadersPerClient = 128 // a whole rack may share one address
)

// ServeHTTP serves an image, or a range of it, at a signed URL. An image that is still being fetched is streamed as it arrives.
// If the download fails, the connection is aborted, so that the client cannot mistake a part for the whole.
func (c *Cache) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ref, ok := c.decodeSignedPath(r.PathValue("signature"), r.PathValue("source"))
	if !ok {
		http.Error(w, "no such image: image URLs are issued by an install", http.StatusNotFound)
		return
	}
	c.serve(w, r, ref)
}

func (c *Cache) serve(w http.ResponseWriter, r *http.Request, ref imageRef) {
	clientAddr := c.ClientAddr(r)
	if !c.limiter.tryAcquire(clientAddr) {
		w.Header().Set("Retry-After", "5")
		http.Error(w, "too many concurrent image downloads", http.StatusServiceUnavailable)
		return
	}
	defer c.limiter.release(clientAddr)

	// A range request continues an earlier download, so skip revalidation. If-Range detects a changed file.
	img, err := c.acquire(r.Context(), ref, r.Header.Get("Range") == "")
	if err != nil {
		c.writeError(w, r, ref, err)
		return
	}
	defer c.release(img)

	size, err := img.waitForSize(r.Context())
	if err != nil {
		c.writeError(w, r, ref, err)
		return
	}

	file, err := img.open()
	if err != nil {
		c.writeError(w, r, ref, err)
		return
	}

	reader := &tailReader{ctx: r.Context(), img: img, file: file, size: size, setDeadline: c.writeDeadlineSetter(w)}
	if w.Header().Get("ETag") == "" {
		w.Header().Set("ETag", img.etag())
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, reader)
	if reader.err != nil {
		c.Log.Warn("an image download was interrupted", "image", ref.String(), "to", clientAddr, "at", reader.offset, "error", reader.err)
		panic(http.ErrAbortHandler)
	}
}

// writeDeadlineSetter returns a function that renews the write deadline for each chunk, so that a stalled client cannot hold a
// connection. Not all connections support deadlines.
func (c *Cache) writeDeadlineSetter(w http.ResponseWriter) func(waiting bool) {
	control := http.NewResponseController(w)
	return func(waiting bool) {
		if waiting { // for the source: HTTP/2 ends a stream at its deadline even with nothing to write
			control.SetWriteDeadline(time.Time{})
			return
		}
		control.SetWriteDeadline(time.Now().Add(c.timings.writeTimeout))
	}
}

// writeError responds with the reason why the image is unavailable. The install's log gets the message from the manager, not
// from this response.
func (c *Cache) writeError(w http.ResponseWriter, r *http.Request, ref imageRef, err error) {
	if r.Context().Err() != nil {
		return // the client is gone
	}
	c.Log.Warn("image not served", "image", ref.String(), "error", err)
	status := http.StatusBadGateway
	switch fleet.KindOf(err) {
	case fleet.NotFound:
		status = http.StatusNotFound
	case fleet.Unavailable:
		status = http.StatusServiceUnavailable
		w.Header().Set("Retry-After", "10")
	case fleet.Exhausted:
		status = http.StatusInsufficientStorage
	case fleet.Internal:
		status = http.StatusInternalServerError
	}
	http.Error(w, err.Error(), status)
}

// tailReader reads an image that may still be growing.
type tailReader struct {
	ctx         context.Context // the reader lives for one request only
	img         *image
	file        *os.File
	size        int64
	offset      int64
	setDeadline func(waiting bool)
	err         error
}

// Read blocks until bytes are available.
func (r *tailReader) Read(p []byte) (int, error) {
	if r.offset >= r.size {
		return 0, io.EOF
	}
	r.setDeadline(true)
	available, err := r.img.waitForMoreThan(r.ctx, r.offset)
	if err != nil {
		r.err = err
		return 0, err
	}
	n, err := r.file.ReadAt(p[:min(int64(len(p)), available-r.offset)], r.offset)
	r.offset += int64(n)
	r.setDeadline(false)
	if n > 0 {
		return n, nil
	}
	if errors.Is(err, io.EOF) { // the file was truncated
		err = io.ErrUnexpectedEOF
	}
	r.err = err
	return 0, err
}

// Seek implements io.Seeker.
func (r *tailReader) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += r.offset
	case io.SeekEnd:
		offset += r.size
	}
	if offset < 0 {
		return 0, fmt.Errorf("seek to %d", offset)
	}
	r.offset = offset
	return offset, nil
}

// connLimiter limits connections in total and per client.
type connLimiter struct {
	maxTotal  int
	mu        sync.Mutex
	total     int
	perClient map[string]int
}

func (l *connLimiter) tryAcquire(clientAddr string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total >= l.maxTotal || l.perClient[clientAddr] >= maxReadersPerClient {
		return false
	}
	l.total++
	l.perClient[clientAddr]++
	return true
}

func (l *connLimiter) release(clientAddr string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	if l.perClient[clientAddr]--; l.perClient[clientAddr] == 0 {
		delete(l.perClient, clientAddr)
	}
}
