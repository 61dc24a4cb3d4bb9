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
	dialer := &blackholeDialer{}
	t.Cleanup(dialer.closeAll)
	wrapped = d.WithParam("pool_max_conns=8")
	wrapped.Options.Dial = dialer.dial
	return wrapped, dialer.silence
}

// blackholeDialer tracks a process's connections to its database.
type blackholeDialer struct {
	mu          sync.Mutex
	silentUntil time.Time // connections made before this time are silent
	conns       []*blackholeConn
}

func (d *blackholeDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c := &blackholeConn{Conn: conn}
	c.deadEnd, c.sink = net.Pipe()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.conns = append(d.conns, c)
	if time.Now().Before(d.silentUntil) {
		c.silence()
	}
	return c, nil
}

func (d *blackholeDialer) silence(duration time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.silentUntil = time.Now().Add(duration)
	for _, c := range d.conns {
		c.silence()
	}
}

func (d *blackholeDialer) closeAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.conns {
		c.Conn.Close()
		c.deadEnd.Close()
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
