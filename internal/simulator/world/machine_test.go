package world

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeSystem runs until it receives on halt or the power button is pressed.
type fakeSystem struct {
	m      *Machine
	rescue *Rescue // nil if booted from disk
	halt   chan Halt
	keys   chan struct{}
}

func (s *fakeSystem) Run(ctx context.Context) Halt {
	select {
	case h := <-s.halt:
		return h
	case <-s.m.PowerButton():
		return PowerOff
	case <-ctx.Done():
		return PowerOff
	}
}

func (s *fakeSystem) CtrlAltDel() { s.keys <- struct{}{} }

// newFakeMachine returns a machine that boots a fakeSystem. At speed 100,000 a simulated hour takes 36 ms.
func newFakeMachine(t *testing.T, speed float64) *Machine {
	t.Helper()
	w := New(Options{Speed: speed})
	t.Cleanup(w.Close)
	w.BootRescue = func(m *Machine, r Rescue) System { return &fakeSystem{m: m, rescue: &r, halt: make(chan Halt, 1)} }
	w.BootDisk = func(m *Machine) System {
		return &fakeSystem{m: m, halt: make(chan Halt, 1), keys: make(chan struct{}, 1)}
	}
	return w.AddMachine(Spec{Number: 1})
}

func eventually(t *testing.T, what string, f func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !f(); {
		if time.Now().After(deadline) {
			t.Fatalf("waited 10 s for %s", what)
		}
		<-time.After(time.Millisecond)
	}
}

// waitForBoot waits for the nth boot and returns its system.
func waitForBoot(t *testing.T, m *Machine, n int) *fakeSystem {
	t.Helper()
	eventually(t, "the boot", func() bool { return m.BootCount() == n && m.System() != nil })
	return m.System().(*fakeSystem)
}

func TestArmedRescueLastsOneBoot(t *testing.T) {
	m := newFakeMachine(t, 10_000)
	armed := &Rescue{Password: "x", ArmedAt: time.Now()}
	m.ArmRescue(armed)
	m.PowerOn()
	first := waitForBoot(t, m, 1)
	if first.rescue == nil || first.rescue.Password != "x" || m.ArmedRescue() != nil {
		t.Fatalf("booted %+v, still armed %v", first.rescue, m.ArmedRescue())
	}
	if r, when := m.LastRescue(); r != armed || when.IsZero() {
		t.Errorf("rescued %p at %v, want %p", r, when, armed)
	}
	first.halt <- Reboot
	if second := waitForBoot(t, m, 2); second.rescue != nil {
		t.Error("rescue again")
	}
}

func TestRescueBootFailures(t *testing.T) {
	for _, tc := range []struct {
		reason string
		at     time.Duration // simulated time since it was armed
		faults Faults
		disk   bool // boots from disk instead
	}{
		{"lapsed after an hour", 61 * time.Minute, Faults{}, true},
		{"the old system comes", 0, Faults{RescueBootSkipped: 1}, true},
		{"it never comes", 0, Faults{RescueBootHangs: true}, false},
	} {
		t.Run(tc.reason, func(t *testing.T) {
			m := newFakeMachine(t, 10_000)
			m.SetFaults(func(f *Faults) { *f = tc.faults })
			m.ArmRescue(&Rescue{ArmedAt: time.Now().Add(-m.World.RealDuration(tc.at))})
			m.PowerOn()
			eventually(t, "the boot", func() bool { return m.BootCount() == 1 && (m.System() != nil) == tc.disk })
			if b, up := m.System().(*fakeSystem); up != tc.disk || up && b.rescue != nil {
				t.Errorf("runs %+v", b)
			}
			if r, _ := m.LastRescue(); r != nil || m.ArmedRescue() != nil || !m.IsOn() {
				t.Errorf("rescued %v, armed %v, on %v", r, m.ArmedRescue(), m.IsOn())
			}
		})
	}
}

func TestMachineButtons(t *testing.T) {
	m := newFakeMachine(t, 10_000)
	m.Reset() // does nothing without power
	if m.IsOn() {
		t.Fatal("reset switched it on")
	}

	m.PressPowerButton()
	b := waitForBoot(t, m, 1)
	m.CtrlAltDel()
	<-b.keys
	m.PressPowerButton()
	eventually(t, "power off", func() bool { return !m.IsOn() })
	m.CtrlAltDel() // ignored
	m.PowerOn()
	waitForBoot(t, m, 2)
	m.Reset()
	waitForBoot(t, m, 3)
	m.SetFaults(func(f *Faults) { f.ResetIgnored = 1 })
	m.Reset()

	if m.BootCount() != 3 || m.System() == nil {
		t.Error("an ignored reset did something")
	}
	m.CutPower()
	if m.IsOn() || m.System() != nil {
		t.Error("power or a system after the cut")
	}
}

func TestMachineButtonDuringFirmwareIsForgotten(t *testing.T) {
	m := newFakeMachine(t, 1000) // 40 ms of firmware
	m.PowerOn()
	m.PressPowerButton()
	b := waitForBoot(t, m, 1)
	b.m.ArmRescue(nil)
	b.halt <- Reboot // a remembered button press would have powered it off first
	waitForBoot(t, m, 2)
}

func TestMachineFaultsCountDown(t *testing.T) {
	m := newFakeMachine(t, 1)
	m.SetFaults(func(f *Faults) { f.SSHDrops = 2 })
	for i, want := range []bool{true, true, false} {
		if got := m.TakeFault(func(f *Faults) *int { return &f.SSHDrops }); got != want {
			t.Errorf("time %d: %v", i+1, got)
		}
	}
}

// TestConcurrentButtonsLeaveOneSystem checks that power state and running system agree after concurrent button presses.
func TestConcurrentButtonsLeaveOneSystem(t *testing.T) {
	m := newFakeMachine(t, 100_000)
	var running, most int
	var mu sync.Mutex
	inner := m.World.BootDisk
	m.World.BootDisk = func(m *Machine) System {
		return countingSystem{inner(m), func(n int) { mu.Lock(); running += n; most = max(most, running); mu.Unlock() }}
	}
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 20 {
				m.PowerOn()
				m.Reset()
				m.CutPower()
			}
		})
	}

	all.Wait()
	if most > 1 || running != 0 || m.IsOn() || m.System() != nil {
		t.Errorf("%d systems at once, %d left, on %v", most, running, m.IsOn())
	}
	m.PowerOn()
	eventually(t, "a system", func() bool { return m.System() != nil })
}

// countingSystem tracks how many systems are running.
type countingSystem struct {
	System
	count func(int)
}

func (c countingSystem) Run(ctx context.Context) Halt {
	c.count(1)
	defer c.count(-1)
	return c.System.Run(ctx)
}

func TestWorldCloseEndsEverything(t *testing.T) {
	m := newFakeMachine(t, 10_000)
	m.PowerOn()
	waitForBoot(t, m, 1)
	ended := false
	m.World.Go(func(ctx context.Context) { <-ctx.Done(); ended = true })
	m.World.Close()
	if m.IsOn() || m.System() != nil || !ended {
		t.Errorf("on %v, system %v, ended %v", m.IsOn(), m.System(), ended)
	}
	m.PowerOn()
	m.World.Go(func(context.Context) { t.Error("runs in a closed world") })
	if m.IsOn() {
		t.Error("power in a closed world")
	}
}

func TestWorldRunsAtItsSpeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{Speed: 60})
		defer w.Close()
		if got := w.RealDuration(time.Minute); got != time.Second {
			t.Errorf("a minute takes %v", got)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if w.Sleep(ctx, time.Hour) || !w.Sleep(t.Context(), time.Millisecond) {
			t.Error("Sleep does not tell whether the time passed")
		}
		if w.Chance(0) || !w.Chance(1) {
			t.Error("certain things are not certain")
		}
	})
}
