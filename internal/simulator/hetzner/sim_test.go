package hetzner_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// newWorld returns a world at 1000 times real speed. Its rescue systems only listen on port 22.
func newWorld(t *testing.T) *world.World {
	t.Helper()
	w := world.New(world.Options{Speed: 1000, Seed: 1})
	w.BootRescue = func(m *world.Machine, r world.Rescue) world.System { return &fakeSystem{m: m, rescue: &r} }
	w.BootDisk = func(m *world.Machine) world.System { return &fakeSystem{m: m} }
	t.Cleanup(w.Close)
	return w
}

// fakeSystem runs until the power button is pressed.
type fakeSystem struct {
	m      *world.Machine
	rescue *world.Rescue // nil for the installed system
}

func (s *fakeSystem) Run(ctx context.Context) world.Halt {
	s.m.World.Net.SetUp(s.m.Addresses()...)
	defer s.m.World.Net.SetDown(s.m.Addresses()...)
	if l := s.listen(); l != nil {
		defer l.Close()
	}
	select {
	case <-ctx.Done():
		return world.PowerOff
	case <-s.m.PowerButton():
		return world.PowerOff
	}
}

func (s *fakeSystem) listen() net.Listener {
	if s.rescue == nil || !s.m.IPv4.IsValid() {
		return nil
	}
	l, err := s.m.World.Net.Listen(netip.AddrPortFrom(s.m.IPv4, 22).String())
	if err != nil {
		return nil
	}
	s.m.World.Go(func(context.Context) {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			c.Close()
		}
	})
	return l
}

// serve serves a handler at a simulated address and returns a client that can reach it.
func serve(t *testing.T, w *world.World, addr string, h http.Handler) *http.Client {
	t.Helper()
	l, err := w.Net.Listen(addr)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: h}
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
	transport := &http.Transport{DialContext: w.Net.DialContext}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

type fakeClock struct {
	mu sync.Mutex
	t  time.Time
}

func newFakeClock() *fakeClock { return &fakeClock{t: time.Date(2026, 11, 20, 9, 0, 0, 0, time.UTC)} }

func (c *fakeClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.t
}

func (c *fakeClock) Add(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.t = c.t.Add(d)
}

func eventually(t *testing.T, what string, f func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !f(); {
		if time.Now().After(deadline) {
			t.Fatalf("waited 10 s for %s", what)
		}
		<-time.After(2 * time.Millisecond)
	}
}

func newPublicKey(t *testing.T) (line string, key ssh.PublicKey) {
	t.Helper()
	pub, _, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	key, err = ssh.NewPublicKey(pub)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))) + " ops@example", key
}

// addMachines adds n machines, numbered from 321.
func addMachines(w *world.World, kind world.Kind, project string, n int) []*world.Machine {
	var all []*world.Machine
	for i := range n {
		product, loc := "AX41-NVMe", "FSN1-DC8"
		if kind == world.Cloud {
			product, loc = "cx23", "fsn1"
		}
		all = append(all, w.AddMachine(world.Spec{
			Kind: kind, Number: int64(321 + i), Name: fmt.Sprintf("node-%d", i+1), Product: product,
			Location: loc, Project: project, IPv4: netip.AddrFrom4([4]byte{203, 0, 113, byte(10 + i)}),
			IPv6Net: netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 0, 0x10, 0, byte(0x20 + i)}), 64),
			Gateway: netip.MustParseAddr("203.0.113.1"), Disks: []*world.Disk{{Name: "sda", SizeBytes: 1 << 30}},
		}))
	}
	return all
}
