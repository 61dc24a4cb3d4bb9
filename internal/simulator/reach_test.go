package simulator_test

import (
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// onlyFrom is a perimeter that lets one address in.
type onlyFrom netip.Addr

func (a onlyFrom) Passes(f world.Flow, inbound bool) bool {
	return !inbound || f.From.Addr() == netip.Addr(a)
}

func TestRulesDoNotFollowAChangedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := simulator.New(simulator.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		a, b := s.AddCloud("token", "a"), s.AddCloud("token", "b")
		b.SetPerimeter(onlyFrom(a.IPv4))
		if !s.ReachBetween(a, b, world.TCP, 22) || s.Reach(netip.MustParseAddr("192.0.2.66"), b, world.TCP, 22) {
			t.Error("the rules do not hold")
		}

		moved := s.ChangeAddress(a)
		if s.ReachBetween(a, b, world.TCP, 22) {
			t.Error("the new address is let in")
		}
		time.Sleep(time.Minute)
		c, err := s.Dial(t.Context(), "tcp", netip.AddrPortFrom(moved, 22).String())
		if err != nil {
			t.Fatal(err)
		}
		c.Close()

		private := netip.MustParseAddr("10.0.0.3")
		s.World.Net.SetPathMTU(b, a, 1480)
		if public, private := s.World.Net.PathMTU(a, b, b.IPv4), s.World.Net.PathMTU(a, b, private); public != 1480 || private != 1450 {
			t.Errorf("the largest packets are %d and %d", public, private)
		}
	})
}

func TestAnExposedMachineSeesTheAddressOfARealSocket(t *testing.T) {
	s, err := simulator.New(simulator.Options{World: world.Options{Expose: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	m := s.AddCloud("token", "a")
	addr := netip.AddrPortFrom(m.IPv4, 50000).String()
	l, err := s.World.Net.Listen(addr)
	if err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	if seen := m.Accepted(); len(seen) != 1 || seen[0].From.String() != c.LocalAddr().String() {
		t.Errorf("the machine sees %v, the client is %s", seen, c.LocalAddr())
	}
}
