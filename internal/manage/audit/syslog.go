package audit

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strings"

	"github.com/talos-manager/talos-manager/client"
)

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

type syslog struct {
	address  string
	tls      *tls.Config // nil for plain TCP
	dial     DialFunc
	hostname string
}

// NewSyslog returns a receiver for syslog+tls://HOST:PORT or syslog+tcp://HOST:PORT. Messages follow RFC 5424, and are framed
// by octet counting (RFC 5425, RFC 6587). dial and config may be nil.
func NewSyslog(address string, dial DialFunc, config *tls.Config) (Receiver, error) {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || u.Port() == "" || u.Scheme != "syslog+tls" && u.Scheme != "syslog+tcp" {
		return Receiver{}, errors.New("expected syslog+tls://HOST:PORT or syslog+tcp://HOST:PORT")
	}
	s := &syslog{address: u.Host, dial: dial, hostname: "-"}
	if dial == nil {
		s.dial = (&net.Dialer{}).DialContext
	}
	if u.Scheme == "syslog+tls" {
		if s.tls = config.Clone(); s.tls == nil {
			s.tls = &tls.Config{}
		}
		s.tls.ServerName = u.Hostname()
	}
	if name, err := os.Hostname(); err == nil && name != "" && !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' }) {
		s.hostname = name
	}
	return Receiver{Name: "syslog", Send: s.send}, nil
}

// send uses one connection for each batch. Syslog acknowledges nothing, and a write succeeds also if the receiver has just
// died. So the batch counts only when the receiver has read to its end and closed the connection in turn.
func (s *syslog) send(ctx context.Context, entries []client.AuditEntry) (int, error) {
	tcp, err := s.dial(ctx, "tcp", s.address)
	if err != nil {
		return 0, err
	}
	defer tcp.Close()
	defer context.AfterFunc(ctx, func() { tcp.Close() })()
	conn := tcp
	if s.tls != nil {
		conn = tls.Client(tcp, s.tls)
	}

	var frames []byte
	for _, e := range entries {
		message := s.format(e)
		frames = fmt.Appendf(frames, "%d %s", len(message), message)
	}
	if _, err = conn.Write(frames); err == nil {
		err = closeAndWait(conn)
	}
	switch {
	case err == nil:
		return len(entries), nil
	case ctx.Err() != nil:
		return 0, fmt.Errorf("%s did not accept the entries in time", s.address)
	}
	return 0, err
}

func closeAndWait(conn net.Conn) error {
	half, ok := conn.(interface{ CloseWrite() error })
	if !ok {
		return conn.Close()
	}
	if err := half.CloseWrite(); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, conn)
	return err
}

const (
	facilityAudit   = 13
	severityWarning = 4
	severityNotice  = 5

	// maxSyslogJSON leaves room for the header in the 8 KiB that receivers should take (RFC 5425, section 4.3.1).
	maxSyslogJSON = 7600
)

func (s *syslog) format(e client.AuditEntry) string {
	severity := severityNotice
	if e.Result != "done" {
		severity = severityWarning
	}
	text := marshal(e)
	if len(text) > maxSyslogJSON { // the receiver would cut the JSON
		e.Changes = []client.AuditChange{{Field: "too long for syslog"}}
		text = marshal(e)
	}
	return fmt.Sprintf("<%d>1 %s %s talos-manager - audit - %s", facilityAudit*8+severity, e.At.UTC().Format("2006-01-02T15:04:05.000000Z"), s.hostname, text)
}
