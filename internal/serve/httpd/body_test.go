package httpd

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestAHandlerMayTakeLongerThanItsBody(t *testing.T) {
	const limit = 50 * time.Millisecond
	answers := make(chan error, 2)
	s := httptest.NewServer(LimitBodyReadTime(limit, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			answers <- err
			return
		}
		select {
		case <-r.Context().Done():
			answers <- r.Context().Err()
		case <-time.After(4 * limit):
			answers <- nil
		}
	})))
	defer s.Close()
	resp, err := http.Post(s.URL, "application/json", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if err := <-answers; err != nil {
		t.Errorf("a handler that takes its time: %v", err)
	}

	c, err := net.Dial("tcp", s.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := io.WriteString(c, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n{"); err != nil {
		t.Fatal(err)
	}
	if err := <-answers; err == nil {
		t.Error("a body that does not come is waited for")
	}
}
