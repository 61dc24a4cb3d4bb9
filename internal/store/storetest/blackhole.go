package storetest

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

// WithBlackhole returns the database with connections that can go silent, as if the server had lost power. After a call of
// blackhole, open connections stay open but pass no data. The same goes for connections made during the given duration; later
// ones work.
func (d Database) WithBlackhole(t testing.TB) (wrapped Database, blackhole func(after time.Duration)) {
	t.Helper()
	all := &blackholeDialer{}
	t.Cleanup(all.closeAll)
	wrapped = d.WithParam("pool_max_conns=8")
	wrapped.Options.Dial = all.dial
	return wrapped, all.silence
}

// blackholeDialer tracks a process's connections to its database.
type blackholeDialer struct {
	mu          sync.Mutex
	silentUntil time.Time // connections made before this time are silent
	conns       []*blackholeConn
}

func (all *blackholeDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	l := &blackholeConn{Conn: conn}
	l.deadEnd, l.sink = net.Pipe()
	all.mu.Lock()
	defer all.mu.Unlock()
	all.conns = append(all.conns, l)
	if time.Now().Before(all.silentUntil) {
		l.silence()
	}
	return l, nil
}

func (all *blackholeDialer) silence(after time.Duration) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.silentUntil = time.Now().Add(after)
	for _, l := range all.conns {
		l.silence()
	}
}

func (all *blackholeDialer) closeAll() {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, l := range all.conns {
		l.Conn.Close()
		l.deadEnd.Close()
	}
}

// blackholeConn is a connection that can go silent. It then talks to a dead pipe, and the database notices nothing.
type blackholeConn struct {
	net.Conn
	deadEnd, sink net.Conn

	mu     sync.Mutex
	silent bool
}

func (c *blackholeConn) silence() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.silent {
		c.silent = true
		c.Conn.SetDeadline(time.Unix(1, 0)) // move a blocked reader over to the dead pipe
		go io.Copy(io.Discard, c.sink)
	}
}

func (c *blackholeConn) isSilent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.silent
}

func (c *blackholeConn) Read(p []byte) (int, error) {
	if !c.isSilent() {
		if n, err := c.Conn.Read(p); !c.isSilent() {
			return n, err
		}
	}
	return c.deadEnd.Read(p)
}

func (c *blackholeConn) Write(p []byte) (int, error) {
	if !c.isSilent() {
		if n, err := c.Conn.Write(p); err == nil || !c.isSilent() {
			return n, err
		}
	}
	return c.deadEnd.Write(p)
}

// Close does not reach the database if the connection is silent.
func (c *blackholeConn) Close() error {
	if !c.isSilent() {
		c.Conn.Close()
	}
	return c.deadEnd.Close()
}

func (c *blackholeConn) SetDeadline(t time.Time) error {
	return c.setDeadlines(t, net.Conn.SetDeadline)
}

func (c *blackholeConn) SetReadDeadline(t time.Time) error {
	return c.setDeadlines(t, net.Conn.SetReadDeadline)
}

func (c *blackholeConn) SetWriteDeadline(t time.Time) error {
	return c.setDeadlines(t, net.Conn.SetWriteDeadline)
}

func (c *blackholeConn) setDeadlines(t time.Time, set func(net.Conn, time.Time) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.silent {
		if err := set(c.Conn, t); err != nil {
			return err
		}
	}
	return set(c.deadEnd, t)
}
