package talosnode

import (
	"context"
	"crypto/sha256"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config"
	configmachine "github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/apid"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/host"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// haltKind is the way in which a boot ended.
type haltKind int

const (
	haltReboot haltKind = iota // through the firmware
	haltKexec
	haltPowerOff
)

// node is one boot of Talos. All its goroutines end before run returns.
type node struct {
	*system
	world    *world.World
	ctx      context.Context // ends with the power or the boot
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	halted   chan haltKind
	bootDisk *world.Disk
	bootedAt time.Time
	bootID   string

	events    *eventLog
	services  *serviceManager
	sequencer *sequencer
	status    *statusTracker
	api       *apiEndpoint
	etcd      *etcdService
	kube      *kubeRuntime
	store     *resources.Store
	logs      *host.Logs
	dmesg     *host.Dmesg
	logSender *logSender
	volumes   volumeManager

	net             atomic.Pointer[netState]
	netMu           sync.Mutex  // serializes changes of net
	discovered      atomic.Bool // its cluster knows it
	publishMu       sync.Mutex
	publishRequests chan struct{} // requests a refresh of the resources

	mu               sync.Mutex
	runningConfig    config.Provider
	persistentConfig config.Provider                        // for the next boot
	encryptionStatus map[string]*resources.EncryptionStatus // how partitions were opened in this boot; nil value: unencrypted
	startupConfig    config.Provider                        // of the services that Talos never restarts on a config change
	configReady      chan struct{}                          // closed once the running config is enough to boot
	inMaintenance    bool
	rebootPending    bool        // because of a config change
	tryRevert        *time.Timer // reverts a config applied in try mode
	timeSynced       bool
	online           bool // the network is up
	meta             map[uint8]string
	fallbackDropped  bool            // the node has been running and ready in this boot
	clusterKeyConfig config.Provider // the config that cachedClusterKey belongs to
	cachedClusterKey string
}

func newNode(s *system) *node {
	n := &node{
		system: s, world: s.machine.World, halted: make(chan haltKind, 1), bootedAt: time.Now(), bootID: uuid.NewString(),
		configReady: make(chan struct{}), publishRequests: make(chan struct{}, 1), meta: map[uint8]string{},
	}
	n.bootDisk = s.findSystemDisk()
	for k, v := range s.bootInfo.Meta {
		n.meta[k] = v
	}
	n.reconfigureNetwork(nil)
	n.logs, n.dmesg, n.events = host.NewLogs(), host.NewDmesg(), newEventLog()
	n.logSender = newLogSender(n)
	n.status = newStatusTracker(n)
	n.services = newServiceManager(n)
	n.sequencer = newSequencer(n)
	n.etcd = newEtcdService(n)
	n.kube = newKubeRuntime(n)
	n.api = newAPIEndpoint(n)
	n.api.server = &machineServer{Host: n.newHost(), node: n}
	store, err := resources.New(apid.Roles)
	if err != nil { // the definitions are constant
		panic(err)
	}
	n.store = store
	return n
}

// run runs the boot until the node halts.
func (n *node) run(ctx context.Context) haltKind {
	n.ctx, n.cancel = context.WithCancel(ctx)
	defer n.stop()
	n.spawn(n.publishLoop)
	n.spawn(n.start)
	for {
		select {
		case <-ctx.Done():
			return haltPowerOff // the value is ignored
		case kind := <-n.halted:
			return kind
		case <-n.machine.PowerButton():
			n.spawn(func() { n.sequencer.shutdown(n.ctx, true) })
		case <-n.machine.NICsChanged():
			n.spawn(n.hotplug)
		case <-n.ctrlAltDel:
			n.spawn(func() { n.sequencer.reboot(n.ctx, machine.RebootRequest_FORCE, true) })
		}
	}
}

// start waits for the kernel to boot, then runs Talos' first three sequences.
func (n *node) start() {
	if !n.sleep(n.ctx, kernelTime) {
		return
	}
	n.sequencer.boot()
}

// stop ends everything at once, like a power cut.
func (n *node) stop() {
	n.cancel()
	n.etcd.stopMember()
	n.env.Clusters.unregister(n)
	n.api.shutDown()
	n.logSender.stop()
	n.mu.Lock()
	if n.tryRevert != nil {
		n.tryRevert.Stop()
	}
	wasOnline := n.online
	n.online = false
	n.mu.Unlock()
	n.wg.Wait()
	if wasOnline {
		n.world.Net.SetDown(n.machine.Addresses()...)
		n.world.Net.SetFilter(nil, n.machine.Addresses()...)
	}
}

// spawn runs f in a goroutine that stop waits for.
func (n *node) spawn(f func()) {
	n.wg.Add(1)
	go func() {
		defer n.wg.Done()
		f()
	}()
}

func (n *node) sleep(ctx context.Context, d time.Duration) bool { return n.world.Sleep(ctx, d) }

// pollInterval converts a simulated interval to real time, with a floor so that hundreds of nodes in a fast world do not
// saturate the host.
func (n *node) pollInterval(d time.Duration) time.Duration {
	return max(n.world.RealDuration(d), 25*time.Millisecond)
}

// slowPollInterval is pollInterval with a higher floor, for more expensive work.
func (n *node) slowPollInterval(d time.Duration) time.Duration {
	return max(n.world.RealDuration(d), 250*time.Millisecond)
}

// sleepPollInterval sleeps for pollInterval(d). It returns false if ctx ends first.
func (n *node) sleepPollInterval(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(n.pollInterval(d))
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// halt ends the boot. The caller then waits for its context to end.
func (n *node) halt(kind haltKind) {
	select {
	case n.halted <- kind:
	default:
	}
}

// setOnline brings the network up, so that closed ports refuse instead of timing out.
func (n *node) setOnline() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ctx.Err() != nil || n.online {
		return
	}
	n.online = true
	n.world.Net.SetFilter(n.acceptsConnection, n.machine.Addresses()...)
	n.world.Net.SetUp(n.machine.Addresses()...)
}

func (n *node) config() config.Provider {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.runningConfig
}

// isConfigured reports whether the node has a config that is complete enough to boot.
func (n *node) isConfigured() bool {
	cfg := n.config()
	return cfg != nil && cfg.CompleteForBoot()
}

func (n *node) machineType() configmachine.Type {
	cfg := n.config()
	if cfg == nil || cfg.Machine() == nil || !cfg.CompleteForBoot() {
		return configmachine.TypeUnknown
	}
	return cfg.Machine().Type()
}

func (n *node) isControlPlane() bool { return n.machineType().IsControlPlane() }

// hostname returns the first label of the FQDN.
func (n *node) hostname() string {
	name, _, _ := strings.Cut(n.fqdn(), ".")
	return name
}

// fqdn returns the node's name. As in Talos, the config's name wins over the platform's, and the fallback is derived from the
// machine's identity.
func (n *node) fqdn() string {
	cfg := n.config()
	if cfg != nil {
		if h := cfg.NetworkHostnameConfig(); h != nil && h.Hostname() != "" {
			return h.Hostname()
		}
	}
	if n.bootInfo.Platform == "hcloud" && n.machine.Name != "" {
		return n.machine.Name
	}
	return "talos-" + stableHostnameSuffix(n.uuid())
}

// uuid returns the machine's UUID. META can override a bad one from the firmware.
func (n *node) uuid() string {
	if v := n.metaValue(world.MetaUUIDOverride); v != "" {
		return v
	}
	return n.machine.UUID
}

func (n *node) metaValue(key uint8) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.meta[key]
}

// primaryAddress returns the address that other nodes use.
func (n *node) primaryAddress() netip.Addr {
	if all := n.addresses(); len(all) > 0 {
		return all[0]
	}
	return netip.IPv4Unspecified()
}

// stableHostnameSuffix derives a short name, such as "a-b1c", from an identity.
func stableHostnameSuffix(identity string) string {
	const letters = "abcdefghijklmnopqrstuvwxyz0123456789"
	sum := sha256.Sum256([]byte(identity))
	name := []byte{letters[sum[0]%26], '-', 0, 0, 0}
	for i := 2; i < len(name); i++ {
		name[i] = letters[int(sum[i])%len(letters)]
	}
	return string(name)
}

// nodeID returns the node's identity for discovery: 32 bytes in base62.
func (n *node) nodeID() string {
	const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	sum := sha256.Sum256([]byte("node identity of " + n.uuid()))
	id := make([]byte, 43)
	for i := range id {
		id[i] = digits[int(sum[i%32]+byte(i))%len(digits)]
	}
	return string(id)
}
