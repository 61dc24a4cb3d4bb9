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
		content = &corruptingReader{ReadSeeker: content, corruptAt: size / 2}
	}
	if f.takeFault(func(x *Faults) *int { return &x.Truncated }) {
		w = &truncatingWriter{ResponseWriter: w, remaining: size / 2}
	}
	f.mu.Lock()
	speed := f.faults.BytesPerSecond
	f.mu.Unlock()
	if speed > 0 {
		w = &throttledWriter{ResponseWriter: w, ctx: r.Context(), world: f.world, bytesPerSecond: speed}
	}
	return w, content
}

// corruptingReader corrupts the byte at one offset.
type corruptingReader struct {
	io.ReadSeeker
	corruptAt, pos int64
}

func (r *corruptingReader) Seek(offset int64, whence int) (int64, error) {
	n, err := r.ReadSeeker.Seek(offset, whence)
	r.pos = n
	return n, err
}

func (r *corruptingReader) Read(p []byte) (int, error) {
	n, err := r.ReadSeeker.Read(p)
	if i := r.corruptAt - r.pos; i >= 0 && i < int64(n) {
		p[i] ^= 0x55
	}
	r.pos += int64(n)
	return n, err
}

// truncatingWriter aborts the connection before the body reaches its Content-Length.
type truncatingWriter struct {
	http.ResponseWriter
	remaining int64
}

func (w *truncatingWriter) Write(p []byte) (int, error) {
	if int64(len(p)) < w.remaining {
		w.remaining -= int64(len(p))
		return w.ResponseWriter.Write(p)
	}
	_, _ = w.ResponseWriter.Write(p[:w.remaining])
	_ = http.NewResponseController(w.ResponseWriter).Flush()
	panic(http.ErrAbortHandler)
}

func (w *truncatingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// throttledWriter limits the download speed, measured in simulated time.
type throttledWriter struct {
	http.ResponseWriter
	ctx            context.Context
	world          *world.World
	bytesPerSecond int64
}

func (w *throttledWriter) Write(p []byte) (int, error) {
	if !w.world.Sleep(w.ctx, time.Duration(int64(len(p))*int64(time.Second)/w.bytesPerSecond)) {
		return 0, w.ctx.Err()
	}
	return w.ResponseWriter.Write(p)
}

func (w *throttledWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
