package httpd

import (
	"io"
	"net/http"
	"time"
)

// A client has BodyReadTimeout to send a request body, or each bodyChunkSize bytes of a long one.
const (
	BodyReadTimeout = 30 * time.Second
	bodyChunkSize   = 1 << 20
)

// LimitBodyReadTime limits the time for reading request bodies without limiting handlers. huma's own deadline stays on the
// connection after the body is read. When it expires, net/http assumes that the client is gone and cancels a handler that is
// still working, for example waiting for Hetzner.
func LimitBodyReadTime(d time.Duration, next http.Handler) http.Handler {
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

// DiscardFor reads the rest of a refused upload, for about d at most. Closing a connection with unread data resets it, and a client
// that is still sending may then miss the answer.
func DiscardFor(d time.Duration, body io.Reader) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		if _, err := io.CopyN(io.Discard, body, 64<<10); err != nil {
			return
		}
	}
}
