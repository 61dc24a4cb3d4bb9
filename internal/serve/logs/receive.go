package logs

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/base/wait"
)

// Receiver accepts log lines from nodes: newline-terminated over TCP, one per packet over UDP.
type Receiver struct {
	Store     *Store
	ListNodes func(context.Context) ([]Node, error)
	AllowFrom []netip.Prefix // accepted in addition to the nodes' addresses
	Log       *slog.Logger
	Forwarder *Forwarder // nil without forwarding

	Received    atomic.Int64 // lines, including rejected ones
	Connections atomic.Int64
	nodes       atomic.Pointer[nodeIndex]
	refreshedAt atomic.Int64
	refreshMu   sync.Mutex
	rejected    rejectedSenders
	packets     *net.UDPConn
}

const (
	nodeRefreshInterval    = 30 * time.Second
	minNodeRefreshInterval = time.Second // when a sender is unknown
	readBatchDelay         = 50 * time.Millisecond
	initialBufferSize      = 16 << 10
	maxLineSize            = 1 << 20 // longer lines are split
	maxUDPSenders          = 10_000  // that are tracked at once
)

// Serve receives lines until ctx is done. Either l or packets may be nil.
func (r *Receiver) Serve(ctx context.Context, l net.Listener, packets *net.UDPConn) error {
	r.nodes.Store(newNodeIndex(nil))
	r.refreshNodes(ctx)
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { panics.Supervise(ctx, r.Log, "node logs", r.refreshNodesLoop) })
	errs := make(chan error, 2)
	if packets != nil {
		r.packets = packets
		_ = packets.SetReadBuffer(8 << 20) // the system may allow less
		defer packets.Close()
		running.Go(func() {
			panics.Supervise(ctx, r.Log, "node logs", func(ctx context.Context) { errs <- r.serveUDP(ctx, packets) })
		})
	}
	if l != nil {
		defer l.Close()
		running.Go(func() { errs <- r.serveTCP(ctx, l) })
	}
	select {
	case err := <-errs:
		return err
	case <-ctx.Done():
		return nil
	}
}

func (r *Receiver) refreshNodesLoop(ctx context.Context) {
	for wait.Sleep(ctx, nodeRefreshInterval) {
		r.refreshNodes(ctx)
	}
}

func (r *Receiver) refreshNodes(ctx context.Context) {
	r.refreshMu.Lock()
	defer r.refreshMu.Unlock()
	all, err := r.ListNodes(ctx)
	r.refreshedAt.Store(time.Now().UnixNano())
	if err != nil {
		if ctx.Err() == nil {
			r.Log.Warn("the database is unreachable; the log receiver uses cached records", "error", err)
		}
		return
	}
	r.nodes.Store(newNodeIndex(all))
}

// identifyNode returns the key of the node that a line belongs to. An unknown sender triggers a refresh, because its server may be new.
func (r *Receiver) identifyNode(ctx context.Context, from netip.Addr, name string) (key string, ok bool) {
	allowUnknown := slices.ContainsFunc(r.AllowFrom, func(p netip.Prefix) bool { return p.Contains(from) })
	if key, ok = r.nodes.Load().identify(from, name, allowUnknown); !ok && time.Since(time.Unix(0, r.refreshedAt.Load())) > minNodeRefreshInterval {
		r.refreshNodes(ctx)
		key, ok = r.nodes.Load().identify(from, name, allowUnknown)
	}
	return key, ok
}

func (r *Receiver) serveTCP(ctx context.Context, l net.Listener) error {
	var conns sync.WaitGroup
	defer conns.Wait()
	for {
		c, err := l.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, net.ErrClosed) {
			return err
		}
		if err != nil { // such as too many open files; existing connections continue
			r.Log.Warn("a node could not connect to send its logs", "error", err)
			wait.Sleep(ctx, time.Second)
			continue
		}
		conns.Go(func() {
			defer panics.Recover(r.Log, "node logs")
			r.Connections.Add(1)
			defer r.Connections.Add(-1)
			defer context.AfterFunc(ctx, func() { c.Close() })()
			defer c.Close()
			r.serveConn(ctx, c)
		})
	}
}

// serveConn reads lines until the peer disconnects. Talos writes each line separately, and a read per line would dominate the
// cost, so it pauses between small reads.
func (r *Receiver) serveConn(ctx context.Context, c net.Conn) {
	s := r.newSender(remoteIP(c.RemoteAddr()))
	buffer, buffered := make([]byte, initialBufferSize), 0
	for {
		n, err := c.Read(buffer[buffered:])
		buffered += n
		rest := buffer[:buffered]
		for {
			line, after, complete := bytes.Cut(rest, lineEnd)
			if !complete {
				break
			}
			s.handleLine(ctx, line)
			rest = after
		}
		if err != nil || len(rest) >= maxLineSize {
			s.handleLine(ctx, rest) // keep the partial line
			rest = nil
		}
		s.flush()
		if err != nil {
			if !errors.Is(err, io.EOF) && ctx.Err() == nil {
				r.Log.Debug("a node stopped sending logs", "from", s.from, "error", err)
			}
			return
		}
		quiet := buffered < len(buffer)/2
		if len(rest) > len(buffer)/2 {
			buffer = append(make([]byte, 0, 2*len(buffer)), rest...)
			buffer = buffer[:cap(buffer)]
		} else {
			copy(buffer, rest)
		}
		buffered = len(rest)
		if quiet || !s.accepted { // spend no more time on unknown senders than it takes to count them
			wait.Sleep(ctx, readBatchDelay)
		}
	}
}

var lineEnd = []byte{'\n'}

func remoteIP(a net.Addr) netip.Addr {
	addrPort, _ := netip.ParseAddrPort(a.String())
	return addrPort.Addr().Unmap().WithZone("")
}

func (r *Receiver) serveUDP(ctx context.Context, c *net.UDPConn) error {
	buffer := make([]byte, 1<<16)
	senders := map[netip.Addr]*sender{}
	for {
		n, addrPort, err := c.ReadFromUDPAddrPort(buffer)
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, net.ErrClosed) {
			return err
		}
		if err != nil {
			continue
		}
		from := addrPort.Addr().Unmap().WithZone("")
		s := senders[from]
		if s == nil {
			if len(senders) >= maxUDPSenders { // source addresses can be forged
				clear(senders)
			}
			s = r.newSender(from)
			senders[from] = s
		}
		s.handleLine(ctx, bytes.TrimRight(buffer[:n], "\r\n"))
		s.flush()
	}
}

// sender holds the state of one TCP connection or UDP address.
type sender struct {
	*Receiver
	from   netip.Addr
	parser parser

	index    *nodeIndex // index in which key was looked up
	name     string     // node tag with which key was looked up
	key      string
	accepted bool

	pending     []byte // lines for key that are not in the store yet
	lines       int
	first, last int64
}

func (r *Receiver) newSender(from netip.Addr) *sender {
	return &sender{Receiver: r, from: from, parser: parser{maxAge: r.Store.MaxAge}}
}

func (s *sender) handleLine(ctx context.Context, line []byte) {
	if len(bytes.TrimSpace(line)) == 0 {
		return
	}
	s.Received.Add(1)
	s.parser.parse(line, s.Store.Now())
	if index := s.nodes.Load(); index != s.index || string(s.parser.nodeTag) != s.name || !s.accepted {
		s.flush()
		s.index, s.name = index, string(s.parser.nodeTag)
		s.key, s.accepted = s.identifyNode(ctx, s.from, s.name)
	}
	if !s.accepted {
		s.rejected.add(s.from, s.name, s.Store.Now(), s.Log)
		return
	}
	at := s.parser.at.UnixNano()
	if s.lines == 0 {
		s.first, s.last = at, at
	}
	s.lines, s.first, s.last = s.lines+1, min(s.first, at), max(s.last, at)
	s.pending = s.parser.appendRecord(s.pending)
}

// flush moves the pending lines to the store.
func (s *sender) flush() {
	s.Store.add(s.key, s.first, s.last, s.lines, s.pending)
	s.pending, s.lines = s.pending[:0], 0
	if cap(s.pending) > 4*initialBufferSize {
		s.pending = nil
	}
}
