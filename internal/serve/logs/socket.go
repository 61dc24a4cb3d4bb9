package logs

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"strings"
	"time"
)

// socketTarget forwards lines over TCP, or one per packet over UDP.
type socketTarget struct {
	network, addr string
	dial          DialFunc
	format        func(Line) string
	conn          net.Conn
	closed        chan struct{} // closed when the peer disconnects; a later write would be lost without an error
}

const (
	socketTimeout = 30 * time.Second // per batch
	maxPacketSize = 60_000           // longer lines are truncated over UDP
)

func (s *socketTarget) send(ctx context.Context, lines []Line) (err error) {
	ctx, cancel := context.WithTimeout(ctx, socketTimeout)
	defer cancel()
	select {
	case <-s.closed:
		s.conn = nil
	default:
	}
	if s.conn == nil {
		if s.conn, err = s.dial(ctx, s.network, s.addr); err != nil {
			s.conn = nil
			return err
		}
		if s.closed = nil; s.network == "tcp" {
			s.closed = make(chan struct{})
			go watchForClose(s.conn, s.closed)
		}
	}
	conn := s.conn
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err = s.write(conn, lines); err != nil {
		conn.Close()
		s.conn = nil
	}
	return err
}

// watchForClose reads from conn only to notice when the peer disconnects.
func watchForClose(conn net.Conn, closed chan struct{}) {
	defer close(closed)
	_, _ = io.Copy(io.Discard, conn)
	conn.Close()
}

func (s *socketTarget) write(conn net.Conn, lines []Line) error {
	if s.network == "udp" {
		for _, l := range lines {
			text := s.format(l)
			if _, err := conn.Write([]byte(text[:min(len(text), maxPacketSize)])); err != nil {
				return err
			}
		}
		return nil
	}
	var all strings.Builder
	for _, l := range lines {
		all.WriteString(s.format(l))
	}
	_, err := conn.Write([]byte(all.String()))
	return err
}

// formatTalos formats a line as Talos sends it, with the node's name added.
func formatTalos(l Line) string {
	fields := talosFields(l)
	_, fields["node"] = SplitNodeKey(l.Node)
	return marshalUnescaped(fields) + "\n"
}

// talosFields returns a line as a JSON object with Talos' field names.
func talosFields(l Line) map[string]any {
	fields := map[string]any{}
	if l.Fields != "" {
		_ = json.Unmarshal([]byte(l.Fields), &fields) // validated on arrival
	}
	level := l.Level
	if level == "" {
		level = "info"
	}
	fields["msg"], fields["talos-level"], fields["talos-time"] = l.Text, level, l.At.UTC().Format(time.RFC3339Nano)
	if l.Service != "" && l.Service != "kernel" {
		fields["talos-service"] = l.Service
	}
	return fields
}

// marshalUnescaped encodes v as JSON without escaping < and &.
func marshalUnescaped(v any) string {
	var out strings.Builder
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // v was decoded from JSON
	return strings.TrimSuffix(out.String(), "\n")
}
