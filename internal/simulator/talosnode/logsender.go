package talosnode

import (
	"context"
	"encoding/json"
	"maps"
	"net"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// logSender forwards a node's logs to the configured destinations, as Talos does (internal/app/machined/pkg/runtime/logging and
// pkg/controllers/runtime/kmsg_log.go): one JSON message per line. All services share one connection per destination. It does
// not track what it has sent, so a new boot sends everything in its logs.
//
// It dials only receivers in the world, because a config may name a real address.
type logSender struct {
	node *node

	mu           sync.Mutex
	services     []*logDestination
	kernel       []*logDestination
	reconfigured chan struct{}   // closed when the destinations change
	following    map[string]bool // by log ID; "" is the kernel log
}

// logDestination is a receiver and the connection to it.
type logDestination struct {
	endpoint *url.URL
	tags     map[string]string

	mu   sync.Mutex
	conn net.Conn
}

const (
	logSendTimeout = 5 * time.Second // real time, because the receiver is not simulated
	logRetryDelay  = time.Second
	maxLogLine     = 64 << 10 // a longer line stops a service's log until the next boot (bufio.Scanner)
)

func newLogSender(n *node) *logSender {
	return &logSender{node: n, reconfigured: make(chan struct{}), following: map[string]bool{}}
}

// configure sets the destinations from a config and starts following the existing logs.
func (s *logSender) configure(cfg config.Provider) {
	var services, kernel []*logDestination
	if m := cfg.Machine(); m != nil {
		for _, d := range m.Logging().Destinations() {
			services = append(services, &logDestination{endpoint: d.Endpoint(), tags: d.ExtraTags()})
		}
	}
	if r := cfg.Runtime(); r != nil {
		for _, u := range r.KmsgLogURLs() {
			kernel = append(kernel, &logDestination{endpoint: u})
		}
	}

	s.mu.Lock()
	old := append(s.services, s.kernel...)
	s.services, s.kernel = services, kernel
	close(s.reconfigured)
	s.reconfigured = make(chan struct{})
	s.mu.Unlock()
	for _, d := range old {
		d.close()
	}
	for _, id := range s.node.logs.IDs() {
		s.follow(id)
	}
	s.follow("")
}

// follow starts forwarding a log, if it has a destination.
func (s *logSender) follow(id string) {
	s.mu.Lock()
	wanted := len(s.services) > 0 && id != "" || len(s.kernel) > 0 && id == ""
	isNew := wanted && !s.following[id]
	if isNew {
		s.following[id] = true
	}
	s.mu.Unlock()
	if !isNew {
		return
	}
	ctx := s.node.ctx
	s.node.spawn(func() {
		if id == "" {
			seq := 0
			s.node.dmesg.Follow(ctx, func(line string) bool {
				seq++
				return s.send(ctx, true, parseKernelLogLine(line, seq, time.Since(s.node.bootedAt)))
			})
			return
		}
		s.node.logs.Follow(ctx, id, func(line string) bool {
			if len(line) > maxLogLine {
				return false
			}
			return line == "" || s.send(ctx, false, map[string]any{"msg": line, "talos-level": "info", "talos-service": id, "talos-time": time.Now().Format(time.RFC3339Nano)})
		})
	})
}

// send retries until at least one destination accepts the message; the others may miss it. It returns false if the boot ends first.
func (s *logSender) send(ctx context.Context, isKernelLog bool, message map[string]any) bool {
	for {
		s.mu.Lock()
		destinations, reconfigured := s.services, s.reconfigured
		if isKernelLog {
			destinations = s.kernel
		}
		s.mu.Unlock()

		sent := false
		for _, d := range destinations {
			sent = d.trySend(ctx, s.node, message) || sent
		}
		if sent {
			return true
		}
		if len(destinations) > 0 {
			if !s.node.sleepPollInterval(ctx, logRetryDelay) {
				return false
			}
			continue
		}
		select {
		case <-ctx.Done():
			return false
		case <-reconfigured:
		}
	}
}

// trySend writes one message and returns false if it must be retried. A write error closes the connection, and the next message
// reconnects.
func (d *logDestination) trySend(ctx context.Context, n *node, message map[string]any) bool {
	fields := maps.Clone(message)
	for name, value := range d.tags {
		fields[name] = value
	}
	text, err := json.Marshal(fields)
	if err != nil {
		return true
	}
	if d.endpoint.Scheme == "udp" { // the world has no UDP, and a sender would not notice the loss
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, logSendTimeout)
	defer cancel()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.conn == nil {
		if !n.world.Net.Contains(d.endpoint.Host) {
			return false
		}
		if d.conn, err = n.world.Net.Dialer(n.primaryAddress())(ctx, "tcp", d.endpoint.Host); err != nil {
			d.conn = nil
			return false
		}
	}
	conn := d.conn
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err = conn.Write(append(text, '\n')); err != nil {
		conn.Close()
		d.conn = nil
	}
	return err == nil
}

func (d *logDestination) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.conn != nil {
		d.conn.Close()
		d.conn = nil
	}
}

// stop closes the connections.
func (s *logSender) stop() {
	s.mu.Lock()
	all := append(s.services, s.kernel...)
	s.mu.Unlock()
	for _, d := range all {
		d.close()
	}
}

// parseKernelLogLine converts a kernel log line to Talos' JSON fields. No field identifies the node, and the config cannot add one.
func parseKernelLogLine(line string, seq int, clock time.Duration) map[string]any {
	prefix, rest, _ := strings.Cut(line, ": [")
	timestamp, text, _ := strings.Cut(rest, "]: ")
	facility, priority, _ := strings.Cut(prefix, ":")
	priority = strings.TrimSpace(priority)
	level := map[string]string{"warning": "warn"}[priority]
	if level == "" {
		level = priority
	}
	return map[string]any{
		"msg": text + "\n", "facility": facility, "priority": priority, "seq": seq, "clock": clock.Microseconds(), "talos-level": level, "talos-time": timestamp,
	}
}
