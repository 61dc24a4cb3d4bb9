package realkube

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
)

// The headers in which the API server's front proxy names the client.
const (
	userHeader  = "X-Remote-User"
	groupHeader = "X-Remote-Group"
)

// Transport sends requests to the API server as a user, whatever host their URLs have. Without a user, only a request's
// own bearer token can authenticate it.
func (c *ControlPlane) Transport(user string, groups ...string) http.RoundTripper {
	return frontProxy{c, user, groups}
}

type frontProxy struct {
	controlPlane *ControlPlane
	user         string
	groups       []string
}

func (p frontProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host = "https", p.controlPlane.api
	r.Header.Set(userHeader, p.user)
	r.Header[groupHeader] = p.groups
	return p.controlPlane.transport.RoundTrip(r)
}

// serveEgress is the proxy of config/egress.yaml. It dials nothing: every tunnel ends at Options.Workloads.
func (c *ControlPlane) serveEgress(credentials *tls.Config) error {
	l, err := net.Listen("unix", c.path("egress.sock"))
	if err != nil {
		return err
	}
	// A client that verifies our certificate reports the failed handshake itself.
	server := &http.Server{Handler: c.options.Workloads, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)}
	if server.Handler == nil {
		server.Handler = http.NotFoundHandler()
	}
	c.closers = append(c.closers, server)
	go server.Serve(tls.NewListener(tunnelListener{l}, credentials)) //nolint:errcheck // ends with Close
	return nil
}

// tunnelListener grants each connection's CONNECT request.
type tunnelListener struct{ net.Listener }

func (l tunnelListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		// The client waits for the response, so the buffer takes nothing from the tunnel.
		_, readErr := http.ReadRequest(bufio.NewReader(conn))
		_, writeErr := io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		if errors.Join(readErr, writeErr) == nil {
			return conn, nil
		}
		conn.Close() //nolint:errcheck // the client is gone
	}
}
