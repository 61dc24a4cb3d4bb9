package api

import (
	"io"
	"net/http"
	"time"
)

// A client has bodyReadTimeout to send a request body, or each bodyChunkSize bytes of a long one.
const (
	bodyReadTimeout = 30 * time.Second
	bodyChunkSize   = 1 << 20
)

// limitBodyReadTime limits the time for reading request bodies without limiting handlers. huma's own deadline stays on the
// connection after the body is read. When it expires, net/http assumes that the client is gone and cancels a handler that is
// still working, for example waiting for Hetzner.
func limitBodyReadTime(d time.Duration, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Body = &deadlineReader{ReadCloser: r.Body, timeout: d, control: http.NewResponseController(w)}
		next.ServeHTTP(w, r)
	})
}

// deadlineReader sets a read deadline for each chunk of a body, and clears it at EOF.
type deadlineReader struct {
	io.ReadCloser
	timeout   time.Duration
	control   *http.ResponseController
	remaining int // bytes until the deadline is renewed
}

func (r *deadlineReader) Read(p []byte) (int, error) {
	if r.remaining <= 0 {
		r.remaining = bodyChunkSize
		_ = r.control.SetReadDeadline(time.Now().Add(r.timeout)) // not every ResponseWriter supports deadlines; those of net/http do
	}
	n, err := r.ReadCloser.Read(p)
	r.remaining -= n
	if err == io.EOF {
		_ = r.control.SetReadDeadline(time.Time{})
	}
	return n, err
}
