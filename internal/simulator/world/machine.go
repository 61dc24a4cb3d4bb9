package world

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"
)

// Kind distinguishes dedicated from cloud machines.
type Kind int

const (
	Dedicated Kind = iota // rented through Robot
	Cloud                 // rented through the Cloud API
)

// Spec describes a machine. AddMachine fills in the defaults noted below.
type Spec struct {
	Kind         Kind
	Number       int64 // Robot server number or Cloud server id; must be unique per kind
	Name         string
	Product      string // AX41-NVMe, cx23
	Location     string // FSN1-DC8, fsn1
	Arch         string // "amd64" (default) or "arm64"
	UUID         string // SMBIOS system UUID; default: a random one
	Serial       string
	Manufacturer string
	UEFI         bool
	CPU          string
	Cores        int
	MemoryBytes  int64
	MAC          string
	IPv4         netip.Addr   // invalid on an IPv6-only machine
	IPv6Net      netip.Prefix // may be invalid
	AutoIPv6     bool         // the network autoconfigures Talos' IPv6 addresses; Hetzner's does not
	Gateway      netip.Addr
	Disks        []*Disk
	BootTime     time.Duration // time in the firmware; default 40 s dedicated, 8 s cloud
	Project      string        // Cloud project (token) or Robot login it belongs to
	OldSystem    bool          // another OS is installed and answers SSH until overwritten
	LiveImage    *BootInfo     // booted in memory while no disk has Talos, as from a USB stick or by PXE
	Faults       Faults
}

// Faults lists the failures to inject into one machine. The zero value is a healthy machine. Counters give how many more times a
// failure occurs.
type Faults struct {
	RescueBootHangs        bool          // the rescue system never comes up
	RescueBootSkipped      int           // number of rescue boots that start the installed system instead
	RescueBootIgnored      int           // like RescueBootSkipped, but the rescue system stays armed
	RescueBootTime         time.Duration // instead of BootTime, e.g. 330 s
	WrongHostKey           bool          // the rescue sshd presents keys other than the published ones
	DiskFails              bool          // disk writes fail with an I/O error halfway through the image
	HangingDisk            string        // name of a disk that blocks every request
	TalosBootHangs         bool          // the installed image does not boot
	TalosDelay             time.Duration // real time that each call of the Talos API waits, as on an overloaded node
	WrongTalosVersion      string        // the image comes up as this version, whatever was written
	ResetIgnored           int           // number of hardware resets that do nothing
	RebootHangs            int           // number of self-initiated reboots that hang during shutdown
	ButtonsIgnored         bool          // systems ignore Ctrl-Alt-Del and the power button
	SSHDrops               int           // number of SSH sessions that break midway
	KubeletPullFails       bool          // the kubelet's image cannot be pulled
	KubeletDies            bool          // the kubelet does not start after a config change
	KubeletIgnoresUpgrade  bool          // the kubelet keeps running its old version after a version change
	PodPullFails           string        // name of a static pod (kube-scheduler) whose new image cannot be pulled
	FatalArgument          string        // a valid argument, such as "--v=9", with which a Kubernetes program exits
	StaleKubeBinaries      bool          // images of a new Kubernetes version contain the old binaries
	APIServerStartTime     time.Duration // e.g. 80 s on a busy machine, long after its node is Ready
	EtcdStartTime          time.Duration // e.g. for pulling the image
	EtcdPullFails          int           // number of failed pulls of the etcd image
	BusyRejections         int           // number of machine configs or bootstraps rejected as if the node were busy
	EtcdJoinCrashes        int           // number of stops during an etcd join, after which etcd starts its own cluster
	EtcdStaysLearner       int           // number of etcd joins that are never promoted to voter
	DiskUsedPercent        int           // usage of Talos' data partition; 0: a few percent
	EtcdFull               int           // number of times the etcd database reaches its quota
	KernelHangsVersion     string        // Talos version that hangs at its first log line
	ColdBootHangsVersion   string        // Talos version that starts by kexec but hangs when the firmware starts it
	TalosFailsVersion      string        // Talos version that fails before it has a config; an upgrade to it is rolled back
	ResetFails             int           // number of Talos resets that fail before wiping anything
	SnapshotTruncated      int           // number of etcd snapshots that end midway without an error
	InstallerExitCode      int           // installers do nothing and exit with this code; 0: they work
	PrivateLinkDown        bool          // no packet passes through the Cloud network or the vSwitch, which the APIs report as ready
	SecureBoot             bool          // the firmware no longer starts an unsigned Talos installation
	OwnExtensionsBreakBoot bool          // a system with an own extension reboots without end, before Talos could revert it
	CrashingService        string        // service of an extension (ext-hello) that exits right after each start
}

// Rescue is an armed rescue boot.
type Rescue struct {
	Password string
	Keys     []ssh.PublicKey
	HostKeys []ssh.Signer // generated for this boot: ECDSA, Ed25519, RSA
	ArmedAt  time.Time
}

// Halt describes how a system stopped.
type Halt int

const (
	Reboot Halt = iota
	PowerOff
	Kexec // into the kernel from Machine.LoadKexec
)

// System is the software running on a machine: a rescue system, a Talos node or an old installation. Run returns when the system
// reboots or powers itself off, or at once when ctx ends (power cut, reset button).
type System interface {
	Run(ctx context.Context) Halt
}

// Machine is a simulated server.
type Machine struct {
	Spec
	World *World

	perimeter   atomic.Pointer[Perimeter]
	connections map[*connection]bool // guarded by Network.mu

	powerMu sync.Mutex // serializes power changes; taken before mu

	mu           sync.Mutex
	on           bool
	powerHistory []powerChange      // oldest first
	cancelRun    context.CancelFunc // cuts the power
	done         chan struct{}      // closed when run returns
	rescue       *Rescue            // armed for the next boot
	system       System
	kexecBoot    *BootInfo
	bootedAt     time.Time
	boots        int
	faults       Faults
	privateNICs  []PrivateNIC
	vswitches    map[uint16]int64
	powerButton  chan struct{}
	nicsChanged  chan struct{}
	instantBoot  chan struct{} // if not nil, the next boot takes no time and closes it
	defaultEntry string        // firmware variable LoaderEntryDefault: the system to boot from a disk

	lastRescue   *Rescue
	lastRescueAt time.Time
}

type powerChange struct {
	on bool
	at time.Time
}

// setPowerState records the power state and its history. The caller holds m.mu.
func (m *Machine) setPowerState(on bool) {
	if m.on = on; len(m.powerHistory) == 0 || m.powerHistory[len(m.powerHistory)-1].on != on {
		m.powerHistory = append(m.powerHistory, powerChange{on, time.Now()})
	}
}

// WasOnAt reports whether the power was on at the given time. For times before the first power change, it returns the state
// after that change.
func (m *Machine) WasOnAt(at time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.powerHistory) == 0 {
		return m.on
	}
	on := m.powerHistory[0].on
	for _, change := range m.powerHistory {
		if !change.at.After(at) {
			on = change.on
		}
	}
	return on
}

// CtrlAltDelHandler is implemented by systems that react to Ctrl-Alt-Del.
type CtrlAltDelHandler interface{ CtrlAltDel() }

// AddMachine adds a powered-off machine. Dials to its addresses time out until its system is up.
func (w *World) AddMachine(s Spec) *Machine {
	m := &Machine{Spec: w.withDefaults(s), World: w, powerButton: make(chan struct{}, 1), connections: map[*connection]bool{}}
	m.faults, m.nicsChanged = s.Faults, make(chan struct{}, 1)
	for _, d := range m.Disks {
		d.attach(m)
	}
	w.Net.addMachine(m)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machines = append(w.machines, m)
	return m
}

// RemoveMachine cuts the machine's power and removes the machine and its addresses from the world.
func (w *World) RemoveMachine(m *Machine) {
	m.CutPower()
	w.mu.Lock()
	w.machines = slices.DeleteFunc(w.machines, func(o *Machine) bool { return o == m })
	w.mu.Unlock()
	w.Net.removeAddrs(m.Addresses())
}

// Addresses returns the machine's IPv4 address and the ::1 and ::2 addresses of its IPv6 network, where it has them.
func (m *Machine) Addresses() []netip.Addr {
	var all []netip.Addr
	if m.IPv4.IsValid() {
		all = append(all, m.IPv4)
	}
	if m.IPv6Net.IsValid() {
		first := m.IPv6Net.Addr().Next()
		all = append(all, first, first.Next())
	}
	return all
}

func (m *Machine) IsOn() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.on
}

// System returns the running system, or nil while the machine is off or in its firmware.
func (m *Machine) System() System {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.system
}

func (m *Machine) BootCount() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.boots
}

// ArmRescue makes the next boot enter the rescue system; nil disarms it.
func (m *Machine) ArmRescue(r *Rescue) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rescue = r
}

// ArmedRescue returns the armed rescue boot, or nil.
func (m *Machine) ArmedRescue() *Rescue {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rescue
}

// LastRescue returns the last rescue boot that came up, as passed to ArmRescue, and its start time; nil if there was none. It is
// set just before the system runs.
func (m *Machine) LastRescue() (*Rescue, time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lastRescue, m.lastRescueAt
}

// SetFaults calls change to modify the machine's faults under its lock.
func (m *Machine) SetFaults(change func(*Faults)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.faults)
}

// TakeFault reports whether a counted fault fires now, and decrements the counter if so.
func (m *Machine) TakeFault(counter func(*Faults) *int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := counter(&m.faults)
	if *n <= 0 {
		return false
	}
	*n--
	return true
}

// CurrentFaults returns a copy of the machine's faults.
func (m *Machine) CurrentFaults() Faults {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.faults
}

// PowerOn starts the machine; nothing happens if it is on.
func (m *Machine) PowerOn() {
	m.powerMu.Lock()
	defer m.powerMu.Unlock()
	m.powerOn()
}

// StartBooted powers on a machine that is off, skips the firmware delay, and returns when the boot has finished.
func (m *Machine) StartBooted() {
	booted := make(chan struct{})
	m.mu.Lock()
	m.instantBoot = booted
	m.mu.Unlock()
	m.PowerOn()
	select {
	case <-booted:
	case <-m.World.ctx.Done():
	}
}

func (m *Machine) powerOn() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.on {
		return
	}
	ctx, cut := context.WithCancel(m.World.ctx)
	done := make(chan struct{})
	if !m.World.tryGo(func() { defer close(done); defer cut(); m.run(ctx) }) {
		cut()
		return
	}
	m.cancelRun, m.done = cut, done
	m.setPowerState(true)
}

// CutPower turns the machine off at once and waits until its system has stopped.
func (m *Machine) CutPower() {
	m.powerMu.Lock()
	defer m.powerMu.Unlock()
	m.cutPower()
}

func (m *Machine) cutPower() {
	m.mu.Lock()
	cut, done := m.cancelRun, m.done
	m.mu.Unlock()
	if cut == nil {
		return
	}
	cut()
	<-done
	m.mu.Lock()
	defer m.mu.Unlock()
	m.system = nil
	m.setPowerState(false)
}

// Reset presses the reset button. It does nothing if the machine is off.
func (m *Machine) Reset() {
	if !m.IsOn() || m.TakeFault(func(f *Faults) *int { return &f.ResetIgnored }) {
		return
	}
	m.powerMu.Lock()
	defer m.powerMu.Unlock()
	m.cutPower()
	m.powerOn()
}

// PressPowerButton powers the machine on, or sends an ACPI event if it is already on. The firmware ignores the event.
func (m *Machine) PressPowerButton() {
	if !m.IsOn() {
		m.PowerOn()
		return
	}
	if m.System() == nil || m.CurrentFaults().ButtonsIgnored {
		return
	}
	select {
	case m.powerButton <- struct{}{}:
	default:
	}
}

// CtrlAltDel sends Ctrl-Alt-Del. Systems that do not implement CtrlAltDelHandler ignore it.
func (m *Machine) CtrlAltDel() {
	if m.CurrentFaults().ButtonsIgnored {
		return
	}
	if k, ok := m.System().(CtrlAltDelHandler); ok {
		k.CtrlAltDel()
	}
}

// PowerButton delivers power button presses to the running system.
func (m *Machine) PowerButton() <-chan struct{} { return m.powerButton }

// run boots and reboots the machine until the system powers off or the power is cut.
func (m *Machine) run(ctx context.Context) {
	halt := Reboot
	for {
		var sys System
		if halt == Kexec {
			sys = m.bootKexec()
		} else {
			sys = m.boot(ctx)
		}
		halt = Reboot
		if sys != nil {
			halt = sys.Run(ctx)
		} else {
			<-ctx.Done() // nothing boots; hang until the power is cut
		}
		m.mu.Lock()
		m.system = nil
		if halt == PowerOff && ctx.Err() == nil {
			m.setPowerState(false)
		}
		m.mu.Unlock()
		if halt == Reboot && sys != nil && ctx.Err() == nil && m.TakeFault(func(f *Faults) *int { return &f.RebootHangs }) {
			<-ctx.Done() // powered on but unresponsive
		}
		if ctx.Err() != nil || halt == PowerOff {
			return
		}
	}
}

// boot simulates the firmware: it waits for the boot time and then selects the system to run.
func (m *Machine) boot(ctx context.Context) System {
	m.mu.Lock()
	armed, faults, wait := m.rescue, m.faults, m.BootTime
	if m.instantBoot != nil {
		defer close(m.instantBoot)
		m.instantBoot, wait = nil, 0
	}
	m.mu.Unlock()
	if armed != nil && faults.RescueBootTime > 0 {
		wait = faults.RescueBootTime
	}

	if !m.World.Sleep(ctx, wait) {
		return nil
	}
	m.mu.Lock()
	armed, m.rescue = m.rescue, nil
	if armed != nil && m.faults.RescueBootIgnored > 0 {
		m.faults.RescueBootIgnored--
		armed, m.rescue = nil, armed
	}
	m.kexecBoot = nil

	if armed != nil && time.Since(armed.ArmedAt) > m.World.RealDuration(time.Hour) {
		armed = nil // expired
	}
	m.boots++
	m.bootedAt = time.Now()

	select {
	case <-m.powerButton: // drop a press meant for the previous system
	default:
	}
	m.mu.Unlock()
	sys := m.selectSystem(armed)
	m.mu.Lock()
	m.system = sys
	m.mu.Unlock()

	return sys
}

func (m *Machine) selectSystem(rescue *Rescue) System {
	if rescue != nil && m.TakeFault(func(f *Faults) *int { return &f.RescueBootSkipped }) {
		rescue = nil
	}
	switch {
	case rescue != nil && m.CurrentFaults().RescueBootHangs:
		return nil
	case rescue != nil && m.World.BootRescue != nil:
		m.mu.Lock()
		m.lastRescue, m.lastRescueAt = rescue, m.bootedAt
		m.mu.Unlock()
		return m.World.BootRescue(m, *rescue)
	case m.LiveImage != nil && m.World.BootKernel != nil && !m.hasTalos():
		return m.World.BootKernel(m, *m.LiveImage)
	case m.World.BootDisk != nil && !m.CurrentFaults().TalosBootHangs:
		return m.World.BootDisk(m)
	}
	return nil
}

func (m *Machine) hasTalos() bool {
	_, _, err := FindBootDisk(m)
	return err == nil
}

// Disk returns the disk with the given name in this boot (sda, nvme0n1), or nil.
func (m *Machine) Disk(name string) *Disk {
	i := slices.IndexFunc(m.Disks, func(d *Disk) bool { return d.Name == name })
	if i < 0 {
		return nil
	}
	return m.Disks[i]
}
