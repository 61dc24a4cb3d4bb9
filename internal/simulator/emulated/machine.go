package emulated

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"
)

// Boot is one start of a machine.
type Boot struct {
	Rescue bool // false: the firmware booted from disk
}

// Machine is an emulated server. It is shut down when its test ends.
type Machine struct {
	t       testing.TB
	options Options
	dir     string
	console *Console
	key     ssh.Signer // the test's own

	mu         sync.Mutex
	rescueKeys []ssh.PublicKey // nil: the next boot goes to the disk
	hostKeys   []ssh.PublicKey // of the last rescue system
	boots      []Boot
	onExit     exitAction    // set when we kill QEMU
	process    *exec.Cmd     // nil while off
	monitor    *monitor      // of process
	client     *ssh.Client   // cached connection to the rescue system; may be nil or broken
	off        chan struct{} // closed while the machine is off
	nextBoot   chan struct{} // closed at the next boot
	dialMu     sync.Mutex
}

// exitAction is the action to take when QEMU exits.
type exitAction int

const (
	followGuest exitAction = iota // depends on the guest's shutdown reason
	powerOff
	reset
)

// New returns a powered-off machine with empty disks. It is removed when the test ends.
func New(t testing.TB, o Options) *Machine {
	t.Helper()
	Require(t)
	o = o.withDefaults()
	off := make(chan struct{})
	close(off)
	m := &Machine{t: t, options: o, dir: t.TempDir(), console: newConsole(), off: off, nextBoot: make(chan struct{})}
	var err error
	if m.key, _, err = newKey(); err != nil {
		t.Fatal(err)
	}
	if err := m.createFiles(); err != nil {
		t.Fatalf("%s: %v", o.Name, err)
	}
	t.Cleanup(func() {
		m.PowerOff()
		m.setClient(nil)
		if t.Failed() {
			t.Logf("console of %s (boots: %v):\n%s", o.Name, m.Boots(), m.console.tail(150))
		}
	})
	return m
}

// ArmRescue makes the next boot, and only that one, enter the rescue system with these keys authorized.
func (m *Machine) ArmRescue(keys ...ssh.PublicKey) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rescueKeys = append([]ssh.PublicKey{}, keys...) // never nil
}

func (m *Machine) Console() *Console { return m.console }

// Boots returns all boots so far, oldest first. A kexec does not count.
func (m *Machine) Boots() []Boot {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.boots)
}

// PowerOn boots a machine that is off.
func (m *Machine) PowerOn() {
	m.t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process != nil {
		return
	}
	if err := m.boot(); err != nil {
		m.t.Errorf("%s: %v", m.options.Name, err)
	}
}

// Reset presses the reset button, or powers on a machine that is off. It returns when the new boot has begun.
func (m *Machine) Reset() {
	m.t.Helper()
	m.mu.Lock()
	next := m.nextBoot
	m.mu.Unlock()
	if !m.kill(reset) {
		m.PowerOn()
		return
	}
	select {
	case <-next:
	case <-m.offChan():
	}
}

// PowerOff cuts the power and waits until QEMU has exited.
func (m *Machine) PowerOff() {
	m.kill(powerOff)
	<-m.offChan()
}

// offChan returns a channel that is closed while the machine is off.
func (m *Machine) offChan() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.off
}

// kill kills QEMU and records the action to take next. It returns false if QEMU is not running.
func (m *Machine) kill(next exitAction) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process == nil {
		return false
	}
	m.onExit = next
	_ = m.process.Process.Kill() // it may have exited already, with the same result
	return true
}

// boot starts QEMU and a goroutine that supervises it. The caller holds m.mu.
func (m *Machine) boot() error {
	rescue := m.rescueKeys != nil
	if rescue {
		if err := m.writeKeys(); err != nil {
			return err
		}
	}

	monitor, qemuEnd, err := newMonitor()
	if err != nil {
		return err
	}
	defer qemuEnd.Close()

	cmd := exec.Command("qemu-system-x86_64", m.qemuArgs(rescue)...)
	cmd.SysProcAttr = killWithParent()
	cmd.ExtraFiles = []*os.File{qemuEnd}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}

	cmd.Stdout = &menuSkipper{console: m.console, stdin: stdin}
	stderr := &bytes.Buffer{}
	cmd.Stderr = stderr
	started := make(chan error)
	off := m.off
	if isClosed(off) {
		off = make(chan struct{})
	}

	go m.supervise(cmd, stderr, monitor, started)
	if err := <-started; err != nil {
		monitor.conn.Close()
		return fmt.Errorf("start QEMU: %w", err)
	}

	m.off, m.rescueKeys, m.onExit, m.process, m.monitor = off, nil, followGuest, cmd, monitor
	m.boots = append(m.boots, Boot{rescue})
	close(m.nextBoot)
	m.nextBoot = make(chan struct{})
	return nil
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// supervise starts QEMU, waits for it to exit, and reboots if required. QEMU dies with the thread that started it (see
// killWithParent), so the goroutine stays locked to that thread.
func (m *Machine) supervise(cmd *exec.Cmd, stderr *bytes.Buffer, monitor *monitor, started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		started <- err
		return
	}
	go monitor.readLoop()
	started <- nil
	_, _ = monitor.execute("qmp_capabilities", nil) // fails if QEMU exits at once, which is reported below
	err := cmd.Wait()
	<-monitor.done

	m.mu.Lock()
	defer m.mu.Unlock()
	reboot := m.onExit == reset || m.onExit == followGuest && monitor.shutdownReason == "guest-reset"
	if m.onExit == followGuest && monitor.shutdownReason == "" {
		m.t.Errorf("%s: QEMU ended by itself: %v: %s", m.options.Name, err, strings.TrimSpace(stderr.String()))
	}
	m.process, m.monitor = nil, nil
	if reboot {
		if err := m.boot(); err == nil {
			return
		}
		m.t.Errorf("%s: boot again: %v", m.options.Name, err)
	}
	close(m.off)
}

// writeKeys writes the authorized keys and fresh host keys for the next rescue boot.
func (m *Machine) writeKeys() error {
	var authorized []byte
	for _, key := range m.rescueKeys {
		authorized = append(authorized, ssh.MarshalAuthorizedKey(key)...)
	}
	files := map[string][]byte{
		// fw_cfg does not accept empty files.
		"authorized_keys": append(authorized, '\n'),
		"test_keys":       ssh.MarshalAuthorizedKey(m.key.PublicKey()),
	}
	keys, err := generateHostKeys(files)
	if err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(m.dir, name), text, 0o600); err != nil {
			return err
		}
	}
	m.hostKeys = keys
	return nil
}
