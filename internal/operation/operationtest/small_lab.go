package operationtest

import (
	"context"
	"crypto/tls"
	stdx509 "crypto/x509"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	talossecrets "github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// SmallNames are the servers of a small lab. The last one is unassigned.
var SmallNames = []string{"control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-2", "spare-1"}

var cachedFixtures [2]struct {
	once    sync.Once
	records smallFixture
}

// smallFixture holds the database and the credentials of a small cluster, so that tests can share the work of making them.
type smallFixture struct {
	database []byte // the SQLite database
	ca       []byte
	cert     tls.Certificate
	configs  map[string][]config.Provider // by node; see configVariants
}

func newSmallFixture(t testing.TB, names []string) (r smallFixture) {
	t.Helper()
	db := storetest.SQLite(t)
	l := newWithDatabase(t, db, Speed, rescuehost.Options{})
	l.Sim.World.BootDisk = func(*world.Machine) world.System { return nil }
	machines := l.addSmallMachines(names)
	if _, err := l.Manager.AddAccount(t.Context(), "test", client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: CloudToken}); err != nil {
		t.Fatal(err)
	}
	bundle, err := Secrets()
	if time.Now().Year() > 2001 {
		bundle, err = machineconfig.QuickSecrets(SmallTalos, time.Now().Add(-time.Hour))
	}
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := l.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "prod", Endpoint: "https://" + machines[0].IPv4.String() + ":6443", Secrets: string(bundle), TalosVersion: SmallTalos, KubernetesVersion: SmallKubernetes})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(l.Reconciler.SyncAll(t.Context()), l.Store.MarkBootstrapped(t.Context(), cluster.ID, time.Now())); err != nil {
		t.Fatal(err)
	}

	r.configs = map[string][]config.Provider{}
	var ips []net.IP
	for _, m := range machines {
		if ips = append(ips, m.IPv4.AsSlice()); m.Name == "spare-1" {
			continue
		}
		l.Assign(t, m.Name, cluster)
		l.SetState(t, m.Name, fleet.Ready)
		if len(r.configs) < len(SmallNames) {
			r.configs[m.Name] = l.configVariants(t, m.Name)
		} else { // reuse another worker's configs
			r.configs[m.Name] = r.configs["worker-1"]
		}
	}
	r.ca, r.cert = issueCertificate(t, bundle, ips)
	if err := l.Store.Close(); err != nil {
		t.Fatal(err)
	}
	if r.database, err = os.ReadFile(filepath.Join(db.Options.DataDir, store.FileName)); err != nil {
		t.Fatal(err)
	}
	return r
}

func (l *Lab) addSmallMachines(names []string) (all []*world.Machine) {
	for i, name := range names {
		all = append(all, l.Sim.World.AddMachine(world.Spec{
			Kind: world.Cloud, Number: int64(4_000_001 + i), Name: name, Project: CloudToken, Product: "cx33", Location: "fsn1", BootTime: 2 * time.Second,
			IPv4: netip.AddrFrom4([4]byte{198, 19, byte((i + 1) >> 8), byte(i + 1)}), Disks: []*world.Disk{{Name: "sda", Serial: name, SizeBytes: 80 << 30}},
		}))
	}
	return all
}

// configVariants returns the server's rendered machine config and three variants. They differ in a setting that applies at once,
// one that restarts a service, and one that needs a reboot.
func (l *Lab) configVariants(t testing.TB, name string) (all []config.Provider) {
	t.Helper()
	s, err := l.Store.Server(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	rendered, err := l.Ops.Renderer.MachineConfig(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", "machine: {sysctls: {vm.swappiness: \"1\"}}", "machine: {kubelet: {extraArgs: {v: \"2\"}}}", "machine: {env: {GRPC_GO_LOG_VERBOSITY_LEVEL: \"99\"}}"} {
		patched := rendered.YAML
		if text != "" {
			patch, err := configpatcher.LoadPatch([]byte(text))
			if err != nil {
				t.Fatal(err)
			}
			out, err := configpatcher.Apply(configpatcher.WithBytes(patched), []configpatcher.Patch{patch})
			if err != nil {
				t.Fatal(err)
			}
			if patched, err = out.Bytes(); err != nil {
				t.Fatal(err)
			}
		}
		config, err := parse.Config(patched)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, config)
	}
	return all
}

// issueCertificate issues one certificate for all nodes, signed by the CA of Talos.
func issueCertificate(t testing.TB, secretsYAML []byte, ips []net.IP) (ca []byte, cert tls.Certificate) {
	t.Helper()
	var bundle talossecrets.Bundle
	if err := yaml.Unmarshal(secretsYAML, &bundle); err != nil {
		t.Fatal(err)
	}
	issuer, err := x509.NewCertificateAuthorityFromCertificateAndKey(bundle.Certs.OS)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := x509.NewKeyPair(issuer, x509.IPAddresses(ips), x509.NotBefore(time.Now().Add(-time.Hour)), x509.NotAfter(time.Now().AddDate(1, 0, 0)),
		x509.KeyUsage(stdx509.KeyUsageDigitalSignature), x509.ExtKeyUsage([]stdx509.ExtKeyUsage{stdx509.ExtKeyUsageServerAuth}))
	if err != nil {
		t.Fatal(err)
	}
	return bundle.Certs.OS.Crt, *pair.Certificate
}

// SmallLab is a Lab with a running SmallCluster, in which everything random follows from one seed.
type SmallLab struct {
	*Lab
	*SmallCluster
	Rand          *rand.Rand
	Cluster       fleet.Cluster
	engine        *workflow.Engine
	Crash         *crashCounter
	FaultsCleared bool
	events        []string // logged if the test fails
}

// NewSmall returns a small lab in which, at random, nodes run outdated configs and pods are blocked. Its engine does not run yet.
func NewSmall(t testing.TB, seed uint64) *SmallLab { return NewSmallWithSpeed(t, seed, FastSpeed) }

// NewSmallWithSpeed is like NewSmall with the given world speed.
func NewSmallWithSpeed(t testing.TB, seed uint64, speed float64) *SmallLab {
	t.Helper()
	cached := &cachedFixtures[0]
	if time.Now().Year() > 2001 { // certificates issued in a synctest bubble are invalid outside it
		cached = &cachedFixtures[1]
	}
	cached.once.Do(func() { cached.records = newSmallFixture(t, SmallNames) })
	return newSmallFrom(t, seed, speed, cached.records, SmallNames)
}

// NewSmallWithServers returns a small lab with the given servers instead of SmallNames. The first three are control planes.
func NewSmallWithServers(t testing.TB, names []string) *SmallLab {
	t.Helper()
	return newSmallFrom(t, 0, Speed, newSmallFixture(t, names), names)
}

func newSmallFrom(t testing.TB, seed uint64, speed float64, r smallFixture, names []string) *SmallLab {
	t.Helper()
	db := storetest.SQLite(t)
	if err := os.WriteFile(filepath.Join(db.Options.DataDir, store.FileName), r.database, 0o600); err != nil {
		t.Fatal(err)
	}
	l := newWithDatabase(t, db, speed, rescuehost.Options{})
	l.Ops.Pace = min(speed, 60) // keep nodes fast relative to polling, to avoid hundreds of polls
	small := &SmallLab{Lab: l, Rand: rand.New(rand.NewPCG(seed, 3))}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(strings.Join(small.events, "\n"))
		}
	})
	small.SmallCluster = &SmallCluster{World: l.Sim.World, ca: r.ca, cert: r.cert, FaultRand: rand.New(rand.NewPCG(seed, 4))}
	l.Sim.World.BootDisk = func(m *world.Machine) world.System { return small.Node(m.Name) }
	for i, m := range l.addSmallMachines(names) {
		n := &SmallNode{c: small.SmallCluster, Name: m.Name, Machine: m, controlPlane: i < 3, MemberID: uint64(i + 1), dbSize: 9 << 20, nodeVersions: nodeVersions{Talos: SmallTalos}}
		small.Nodes = append(small.Nodes, n)
		if r.configs[m.Name] == nil {
			n.Blank, n.Deleted = true, true
			continue
		}
		n.Configs, n.sharesConfig = r.configs[m.Name], i >= len(SmallNames)
		n.BootConfig, n.Member = n.Configs[small.Rand.IntN(4)], n.controlPlane
		small.Pods = append(small.Pods, &SmallPod{Name: "pod-" + m.Name, Node: m.Name, Blocked: small.Rand.IntN(8) == 0})
	}
	for _, n := range small.Nodes {
		n.Machine.PowerOn()
	}
	small.Sleep(20 * time.Second)
	small.InstallSteps = []workflow.Step{{Name: "check the records", Do: small.InstallStep}, {Name: "wait for Kubernetes", Do: small.waitForInstall}}

	var err error
	if small.Cluster, err = l.Store.Cluster(t.Context(), "prod"); err != nil {
		t.Fatal(err)
	}
	return small
}

// Sleep waits until d has passed in the simulated world.
func (l *SmallLab) Sleep(d time.Duration) { time.Sleep(l.World.RealDuration(d)) }

// CutPower cuts the power of a node. Its downtime then counts as an injected fault, not as the manager's doing.
func (l *SmallLab) CutPower(n *SmallNode) {
	l.Mu.Lock()
	n.faultInjected = true
	l.RecordEvent("%s loses its power", n.Name)
	l.Mu.Unlock()
	n.Machine.CutPower()
}

// NewSmallWithoutFaults returns a small lab in which no reset fails and no pod is blocked.
func NewSmallWithoutFaults(t *testing.T) *SmallLab {
	t.Helper()
	l := NewSmall(t, 1)
	l.FaultRand = nil
	for _, p := range l.Pods {
		p.Blocked = false
	}
	return l
}

// PowerCutSetup returns a setup function that cuts the power of the nodes and waits until Kubernetes has noticed.
func PowerCutSetup(names ...string) func(*SmallLab) {
	return func(l *SmallLab) {
		for _, name := range names {
			l.CutPower(l.Node(name))
		}
		l.Sleep(2 * time.Minute)
	}
}

// NewSmallInSync returns a small lab with a running engine, whose nodes run their rendered machine configs.
func NewSmallInSync(t *testing.T, seed uint64) *SmallLab {
	t.Helper()
	l := NewSmall(t, seed)
	l.Mu.Lock()
	for _, n := range l.Nodes {
		if n.Configs != nil {
			n.RunningConfig, n.BootConfig = n.Configs[0], n.Configs[0]
		}
	}
	l.Mu.Unlock()
	l.StartManager(t)
	return l
}

// InstallStep stands in for an install: it gives a server the machine config of its records and boots it.
func (l *SmallLab) InstallStep(ctx context.Context, run *workflow.Run) error {
	s, _, err := l.Ops.ServerAndDriver(ctx, run)
	if err != nil || s.IsNode() {
		return err
	}
	if err := l.Ops.CheckNotEtcdMember(ctx, s); err != nil {
		return err
	}
	rendered, err := l.Ops.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return err
	}
	config, err := parse.Config(rendered.YAML)
	if err != nil {
		return err
	}
	if s.State != fleet.Installing {
		if err := l.Store.SetState(ctx, s.ID, s.State, fleet.Installing); err != nil {
			return err
		}
	}

	n := l.Node(s.Name)
	n.Machine.CutPower()
	l.Mu.Lock()
	n.controlPlane, n.BootConfig = s.Assignment.Role == fleet.ControlPlane, config
	n.Blank, n.EtcdEmpty, n.RemovedFromEtcd = false, true, false
	n.nodeVersions = nodeVersions{Talos: SmallTalos}
	l.Mu.Unlock()
	n.Machine.PowerOn()
	return l.Store.SetState(ctx, s.ID, fleet.Installing, fleet.Configured)
}

func (l *SmallLab) waitForInstall(ctx context.Context, run *workflow.Run) error {
	s, _, err := l.Ops.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if err := l.Ops.WaitForReady(ctx, run, s, l.Ops.NotReadyReason); err != nil {
		return err
	}
	return l.Ops.SetServerState(ctx, s, fleet.Ready)
}
