package emulated

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Dial connects to a port of the guest, ignoring the host in address. It behaves like a real network: a closed port gives
// "connection refused", and a dial to a guest that is not up blocks until ctx ends.
func (m *Machine) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	fail := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%s: %w", address, err)}
	}
	_, text, err := net.SplitHostPort(address)
	if err != nil {
		return fail(err)
	}

	port, err := strconv.Atoi(text)
	if err != nil || !slices.Contains(m.options.Ports, port) {
		return fail(syscall.ECONNREFUSED)
	}
	m.mu.Lock()
	monitor := m.monitor
	m.mu.Unlock()

	if monitor == nil {
		<-ctx.Done() // a powered-off machine does not even refuse
		return fail(context.Cause(ctx))
	}
	conn, err := m.connect(ctx, monitor, port)
	if err != nil {
		return fail(err)
	}
	return conn, nil
}

// connect dials QEMU's port forwarding and waits for the guest's own response, because QEMU accepts before it contacts the guest.
func (m *Machine) connect(ctx context.Context, monitor *monitor, port int) (net.Conn, error) {
	conn, descriptor, err := m.dialForwardedPort(ctx, monitor, port)
	if err != nil {
		return nil, err
	}
	// A guest that is up responds at once. Asking QEMU that often while it boots would add a fifth to the cost of the boot.
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, 500*time.Millisecond) {
		table, err := queryUsernet(monitor)
		if err != nil {
			conn.Close()
			return nil, syscall.ECONNRESET
		}
		i := slices.IndexFunc(table, func(e usernetEntry) bool { return e.descriptor == descriptor && e.guestPort == port })
		switch {
		case i < 0:
			conn.Close()
			return nil, syscall.ECONNREFUSED
		case table[i].state != "SYN_SENT":
			return conn, nil
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			conn.Close()
			return nil, context.Cause(ctx)
		}
	}
}

// dialForwardedPort connects to QEMU and returns QEMU's descriptor for the connection, found by comparing its table before and after.
func (m *Machine) dialForwardedPort(ctx context.Context, monitor *monitor, port int) (net.Conn, int, error) {
	m.dialMu.Lock()
	defer m.dialMu.Unlock()
	before, err := queryUsernet(monitor)
	if err != nil {
		return nil, 0, syscall.EHOSTUNREACH
	}

	i := slices.IndexFunc(before, func(e usernetEntry) bool { return e.state == "HOST_FORWARD" && e.guestPort == port })
	if i < 0 {
		return nil, 0, syscall.EHOSTUNREACH
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(before[i].hostPort)))
	if err != nil {
		return nil, 0, err
	}

	for range 50 { // QEMU accepts asynchronously
		after, err := queryUsernet(monitor)
		if err != nil {
			break
		}
		for _, e := range after {
			known := slices.ContainsFunc(before, func(b usernetEntry) bool { return b.descriptor == e.descriptor && b.guestPort == e.guestPort })
			if !known && e.guestPort == port && e.state != "HOST_FORWARD" {
				return conn, e.descriptor, nil
			}
		}
		if isPeerClosed(conn) {
			break
		}
	}
	conn.Close()

	return nil, 0, syscall.ECONNREFUSED
}

// isPeerClosed reports whether the peer closes conn within a few milliseconds. It consumes no data.
func isPeerClosed(conn net.Conn) bool {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return true
	}
	gone := false
	_ = conn.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	err = raw.Read(func(fd uintptr) bool {
		n, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
		gone = n == 0 && err == nil || errors.Is(err, syscall.ECONNRESET)
		return !errors.Is(err, syscall.EAGAIN)
	})
	_ = conn.SetReadDeadline(time.Time{})
	return gone || err != nil && !isTimeout(err)
}

func isTimeout(err error) bool {
	var timeout net.Error
	return errors.As(err, &timeout) && timeout.Timeout()
}

// usernetEntry is a line of QEMU's "info usernet".
type usernetEntry struct {
	state               string
	descriptor          int
	hostPort, guestPort int
}

// queryUsernet parses lines such as "TCP[ESTABLISHED] 33 127.0.0.1 2299 10.0.2.15 22 0 0". The host port is the forwarded port,
// even on the lines of its connections.
func queryUsernet(monitor *monitor) ([]usernetEntry, error) {
	text, err := monitor.executeHMP("info usernet")
	if err != nil {
		return nil, err
	}
	var out []usernetEntry
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) < 6 || !strings.HasPrefix(f[0], "TCP[") {
			continue
		}
		e := usernetEntry{state: strings.TrimSuffix(strings.TrimPrefix(f[0], "TCP["), "]")}
		var errs [3]error
		e.descriptor, errs[0] = strconv.Atoi(f[1])
		e.hostPort, errs[1] = strconv.Atoi(f[3])
		e.guestPort, errs[2] = strconv.Atoi(f[5])
		if errors.Join(errs[:]...) == nil {
			out = append(out, e)
		}
	}
	return out, nil
}
