package factory

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func (f *Factory) applyDownloadFaults(w http.ResponseWriter, r *http.Request, content io.ReadSeeker) (http.ResponseWriter, io.ReadSeeker) {
	size, err := content.Seek(0, io.SeekEnd)
	if err != nil {
		return w, content
	}
	_, _ = content.Seek(0, io.SeekStart)
	if f.takeFault(func(x *Faults) *int { return &x.Corrupt }) {
		content = &corruptingReader{ReadSeeker: content, at: size / 2}
	}
	if f.takeFault(func(x *Faults) *int { return &x.Truncated }) {
		w = &truncatingWriter{ResponseWriter: w, left: size / 2}
	}
	f.mu.Lock()
	speed := f.faults.BytesPerSecond
	f.mu.Unlock()
	if speed > 0 {
		w = &throttledWriter{ResponseWriter: w, ctx: r.Context(), world: f.world, speed: speed}
	}
	return w, content
}

// corruptingReader corrupts the byte at one offset.
type corruptingReader struct {
	io.ReadSeeker
	at, off int64
}

func (r *corruptingReader) Seek(offset int64, whence int) (int64, error) {
	n, err := r.ReadSeeker.Seek(offset, whence)
	r.off = n
	return n, err
}

func (r *corruptingReader) Read(p []byte) (int, error) {
	n, err := r.ReadSeeker.Read(p)
	if i := r.at - r.off; i >= 0 && i < int64(n) {
		p[i] ^= 0x55
	}
	r.off += int64(n)
	return n, err
}

// truncatingWriter aborts the connection before the body reaches its Content-Length.
type truncatingWriter struct {
	http.ResponseWriter
	left int64
}

func (w *truncatingWriter) Write(p []byte) (int, error) {
	if int64(len(p)) < w.left {
		w.left -= int64(len(p))
		return w.ResponseWriter.Write(p)
	}
	_, _ = w.ResponseWriter.Write(p[:w.left])
	_ = http.NewResponseController(w.ResponseWriter).Flush()
	panic(http.ErrAbortHandler)
}

func (w *truncatingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// throttledWriter limits output to speed bytes per simulated second.
type throttledWriter struct {
	http.ResponseWriter
	ctx   context.Context
	world *world.World
	speed int64
}

func (w *throttledWriter) Write(p []byte) (int, error) {
	if !w.world.Sleep(w.ctx, time.Duration(int64(len(p))*int64(time.Second)/w.speed)) {
		return 0, w.ctx.Err()
	}
	return w.ResponseWriter.Write(p)
}

func (w *throttledWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
