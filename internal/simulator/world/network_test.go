package world

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// errDialTimeout is the result of dialing an unreachable address.
var errDialTimeout = context.DeadlineExceeded

// checkDial dials addr and checks the error. It uses a short timeout only if a timeout is expected.
func checkDial(t *testing.T, n *Network, reason, addr string, want error) {
	t.Helper()
	timeout := 10 * time.Second
	if want == errDialTimeout {
		timeout = 30 * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	c, err := n.DialContext(ctx, "tcp", addr)
	if err == nil {
		c.Close()
	}
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", reason, err, want)
	}
}

// serveRemoteAddr listens on addr and sends each client its own address.
func serveRemoteAddr(t *testing.T, n *Network, addr string) net.Listener {
	t.Helper()
	l, err := n.Listen(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			io.WriteString(c, c.RemoteAddr().String())
			c.Close()
		}
	}()
	return l
}

func TestDialConnectsIsRefusedOrTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{})
		defer w.Close()
		up, down := netip.MustParseAddr("203.0.113.10"), netip.MustParseAddr("203.0.113.11")
		w.Net.SetUp(up)
		serveRemoteAddr(t, w.Net, "203.0.113.10:22")
		serveRemoteAddr(t, w.Net, "robot.sim:80")
		for _, tc := range []struct {
			reason, addr string
			want         error
		}{
			{"somebody listens", "203.0.113.10:22", nil},
			{"a service", "robot.sim:80", nil},
			{"another port of a machine that is up", "203.0.113.10:6443", syscall.ECONNREFUSED},
			{"a service that does not run", "cloud.sim:80", syscall.ECONNREFUSED},
			{"a machine that is down", net.JoinHostPort(down.String(), "22"), errDialTimeout},
			{"nobody's address", "198.51.100.1:22", errDialTimeout},
		} {
			checkDial(t, w.Net, tc.reason, tc.addr, tc.want)
		}
		w.Net.SetDown(up)
		checkDial(t, w.Net, "after it went down", "203.0.113.10:6443", errDialTimeout)
	})
}

func TestListenRejectsAddressInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{})
		defer w.Close()
		l := serveRemoteAddr(t, w.Net, "robot.sim:80")
		if _, err := w.Net.Listen("robot.sim:80"); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("a second listener: %v", err)
		}
		l.Close()
		checkDial(t, w.Net, "after it closed", "robot.sim:80", syscall.ECONNREFUSED)
		serveRemoteAddr(t, w.Net, "robot.sim:80")
		checkDial(t, w.Net, "the next listener", "robot.sim:80", nil)
	})
}

func TestListenerSeesSourceAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{})
		defer w.Close()
		serveRemoteAddr(t, w.Net, "manager.sim:80")
		for from, want := range map[netip.Addr]string{{}: "192.0.2.1", netip.MustParseAddr("203.0.113.10"): "203.0.113.10"} {
			c, err := w.Net.Dialer(from)(t.Context(), "tcp", "manager.sim:80")
			if err != nil {
				t.Fatal(err)
			}
			seen, err := io.ReadAll(c)
			if host, _, _ := net.SplitHostPort(string(seen)); err != nil || host != want {
				t.Errorf("from %v the other side sees %s, %v", from, seen, err)
			}
		}
	})
}

func TestNetworkKnowsMachinesBeforeTheyAreUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{})
		defer w.Close()
		m := w.AddMachine(Spec{Number: 1, IPv4: netip.MustParseAddr("203.0.113.10"), IPv6Net: netip.MustParsePrefix("2001:db8:1::/64")})
		for addr, want := range map[string]bool{
			"203.0.113.10:22": true, "[2001:db8:1::1]:22": true, "[2001:db8:1::2]:50000": true,
			"203.0.113.11:22": false, "example.org:80": false, "any.sim:80": true, "nonsense": false,
		} {
			if got := w.Net.Contains(addr); got != want {
				t.Errorf("%s: %v", addr, got)
			}
		}
		checkDial(t, w.Net, "a machine without power", "203.0.113.10:22", errDialTimeout)
		w.RemoveMachine(m)
		if w.Net.Contains("203.0.113.10:22") || len(w.Machines()) != 0 {
			t.Error("still there after RemoveMachine")
		}
	})
}

func TestNetworkExposesRealSockets(t *testing.T) {
	w := New(Options{Expose: true, Unprivileged: true})
	defer w.Close()
	serveRemoteAddr(t, w.Net, "robot.sim:80")
	real := w.Net.RealAddr("robot.sim:80")
	c, err := net.Dial("tcp", real)
	if err != nil {
		t.Fatalf("the real address %q: %v", real, err)
	}
	defer c.Close()
	if seen, err := io.ReadAll(c); err != nil || len(seen) == 0 {
		t.Errorf("read %q, %v", seen, err)
	}
	checkDial(t, w.Net, "inside", "robot.sim:80", nil)
}

func TestNetworkClosesWithTheWorld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{})
		serveRemoteAddr(t, w.Net, "robot.sim:80")
		w.Close()
		checkDial(t, w.Net, "after Close", "robot.sim:80", syscall.ECONNREFUSED)
	})
}
