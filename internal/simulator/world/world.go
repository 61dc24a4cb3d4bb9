// Package world is the simulated data centre behind the simulator: machines with disks and power, a network between them,
// faults, and a clock that can run fast. It knows no protocols; packages hetzner, factory, rescuehost, talosnode and kubeapi
// implement those on top of it. It imports none of the manager's code, so that a misunderstanding in the manager fails a test
// instead of being mirrored.
//
// A machine's life cycle:
//
//	off --PowerOn--> firmware --BootTime--> rescue (armed) | Talos (image on a disk) | old system | nothing
//	 ^                  ^                    |
//	 +---- CutPower ----+------- Reboot -------+
package world

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"
)

// Options configures a world. The zero value runs in real time without logging.
type Options struct {
	Speed  float64      // simulated seconds per real second; 0 means 1
	Seed   uint64       // seeds all randomness, including faults
	Logger *slog.Logger // nil: no logging
	// Expose also opens a real socket for every listener. Addresses must then be loopback addresses.
	Expose bool
	// Unprivileged maps port 22 to 2222 on exposed sockets.
	Unprivileged bool
	// WallClock is for a world outside testing/synctest, whose clients have generous timeouts because the machine may be
	// busy. Nothing uses those up: the network answers "no route to host" or closes the connection where it would drop
	// packets. Speed shortens the nodes' own timeouts only to MinTimeout.
	WallClock bool
}

// World is a simulated data centre.
type World struct {
	Net *Network
	Log *slog.Logger

	// BootRescue and BootDisk create the system that a machine runs; package simulator sets them. BootDisk returns nil if no
	// disk of the machine boots.
	BootRescue func(*Machine, Rescue) System
	BootDisk   func(*Machine) System
	// BootKernel creates a system that runs in memory, started by kexec or from a live image.
	BootKernel func(*Machine, BootInfo) System

	speed     float64
	chunkPool *chunkPool
	ctx       context.Context
	cancel    context.CancelFunc
	wg        sync.WaitGroup

	mu       sync.Mutex
	rand     *rand.Rand
	machines []*Machine

	blockedAtRegistry sync.Map // keys are netip.Addr
}

// New returns an empty world. The caller must close it.
func New(o Options) *World {
	if o.Speed <= 0 {
		o.Speed = 1
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	ctx, cancel := context.WithCancel(context.Background())
	w := &World{Log: o.Logger, speed: o.Speed, chunkPool: newChunkPool(), ctx: ctx, cancel: cancel, rand: rand.New(rand.NewPCG(o.Seed, 1))}
	w.Net = newNetwork(o.Expose, o.Unprivileged)
	w.Net.wallClock = o.WallClock
	return w
}

// Close cuts the power of every machine, closes the network and waits for the world's goroutines.
func (w *World) Close() {
	w.mu.Lock()
	w.cancel() // under mu: nothing starts after this
	w.mu.Unlock()
	for _, m := range w.Machines() {
		m.CutPower()
	}
	w.Net.close()
	w.wg.Wait()
}

// Context returns a context that ends when the world is closed.
func (w *World) Context() context.Context { return w.ctx }

// Go runs f in a goroutine that Close waits for; f must return when its context ends. Go does nothing in a closed world.
func (w *World) Go(f func(ctx context.Context)) {
	w.tryGo(func() { f(w.ctx) })
}

// tryGo runs f in a goroutine, or returns false if the world is closed.
func (w *World) tryGo(f func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ctx.Err() != nil {
		return false
	}
	w.wg.Go(f)
	return true
}

// RealDuration converts a simulated duration to wall-clock time.
func (w *World) RealDuration(d time.Duration) time.Duration {
	return time.Duration(float64(d) / w.speed)
}

// Sleep waits for the simulated duration d. It returns false if ctx ends first.
func (w *World) Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(w.RealDuration(d))
	defer t.Stop()
	select {
	case <-t.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// Chance returns true with probability p.
func (w *World) Chance(p float64) bool {
	if p <= 0 {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rand.Float64() < p
}

// IntN returns a number in [0, n) from the world's seeded random source.
func (w *World) IntN(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rand.IntN(n)
}

// Machines returns the machines in the order they were added.
func (w *World) Machines() []*Machine {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]*Machine(nil), w.machines...)
}
