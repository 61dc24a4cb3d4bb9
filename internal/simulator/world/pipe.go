package world

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// pipeBufferSize is how many bytes one direction of a pipe holds before a writer blocks. Both SSH peers write before they read,
// which would deadlock an unbuffered pipe.
const pipeBufferSize = 256 << 10

// maxReusedBuffer is the largest buffer that a stream keeps for reuse. Most messages are short.
const maxReusedBuffer = 16 << 10

// newPipe returns two ends of a buffered, full-duplex connection.
func newPipe(a, b net.Addr) (*conn, *conn) {
	up, down := newStream(), newStream()
	return &conn{r: down, w: up, local: a, remote: b}, &conn{r: up, w: down, local: b, remote: a}
}

type conn struct {
	r, w          *stream
	local, remote net.Addr
	onClose       func() // may be nil
}

func (c *conn) Close() error {
	c.r.close()
	c.w.close()
	if c.onClose != nil {
		c.onClose()
	}
	return nil
}

// setStalled holds back the data of both directions, as when TCP retransmits packets that are dropped.
func (c *conn) setStalled(stalled bool) {
	for _, s := range []*stream{c.r, c.w} {
		s.mu.Lock()
		s.stalled = stalled
		s.changed.Broadcast()
		s.mu.Unlock()
	}
}

func (c *conn) Read(p []byte) (int, error)  { return c.r.read(p) }
func (c *conn) Write(p []byte) (int, error) { return c.w.write(p) }
func (c *conn) CloseWrite() error           { c.w.close(); return nil }
func (c *conn) LocalAddr() net.Addr         { return c.local }
func (c *conn) RemoteAddr() net.Addr        { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	c.r.readDeadline.set(c.r, t)
	c.w.writeDeadline.set(c.w, t)
	return nil
}
func (c *conn) SetReadDeadline(t time.Time) error  { c.r.readDeadline.set(c.r, t); return nil }
func (c *conn) SetWriteDeadline(t time.Time) error { c.w.writeDeadline.set(c.w, t); return nil }

// stream is one direction of a pipe.
type stream struct {
	mu                          sync.Mutex
	changed                     *sync.Cond
	buf                         []byte // unread data
	spare                       []byte // empty slice that buf is reset to once drained
	closed, stalled             bool
	readDeadline, writeDeadline deadline
}

func newStream() *stream {
	s := &stream{}
	s.changed = sync.NewCond(&s.mu)
	return s
}

func (s *stream) read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.buf) == 0 || s.stalled {
		switch {
		case s.closed:
			return 0, io.EOF
		case s.readDeadline.hasPassed():
			return 0, os.ErrDeadlineExceeded
		case len(p) == 0:
			return 0, nil
		}
		s.changed.Wait()
	}
	n := copy(p, s.buf)
	s.buf = s.buf[n:]
	if len(s.buf) == 0 {
		s.buf = s.spare
	}
	s.changed.Broadcast()
	return n, nil
}

func (s *stream) write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	written := 0
	for len(p) > 0 {
		switch {
		case s.closed:
			return written, io.ErrClosedPipe
		case s.writeDeadline.hasPassed():
			return written, os.ErrDeadlineExceeded
		case len(s.buf) >= pipeBufferSize:
			s.changed.Wait()
			continue
		}
		n := min(len(p), pipeBufferSize-len(s.buf))
		oldCap := cap(s.buf)
		s.buf = append(s.buf, p[:n]...)
		if cap(s.buf) > oldCap && cap(s.buf) <= maxReusedBuffer {
			s.spare = s.buf[:0]
		}
		p, written = p[n:], written+n
		s.changed.Broadcast()
	}
	return written, nil
}

func (s *stream) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.readDeadline.stop()
	s.writeDeadline.stop()
	s.changed.Broadcast()
}

// deadline is a read or write deadline. Its stream's mutex guards it.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

func (d *deadline) hasPassed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

func (d *deadline) stop() {
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
}

func (d *deadline) set(s *stream, t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d.stop()
	d.at = t
	if left := time.Until(t); left > 0 && !s.closed {
		d.timer = time.AfterFunc(left, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.changed.Broadcast()
		})
	}
	s.changed.Broadcast()
}
