package operationtest

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Secrets returns the secrets that all clusters share, because generating RSA keys takes a second. They are valid from before
// the year 2000, when the clock of a synctest bubble starts.
var Secrets = sync.OnceValues(func() ([]byte, error) {
	return machineconfig.QuickSecrets(machineconfig.NewestTalos(), time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC))
})

// CreateCluster rents servers and assigns them to the new cluster "prod". Servers with control-plane in their name become control planes.
// It waits for their first boot, which would otherwise use up an armed rescue system.
func (l *Lab) CreateCluster(t testing.TB, dedicated, cloud []string) fleet.Cluster {
	t.Helper()
	ctx := t.Context()
	endpoint := ""
	for _, name := range dedicated {
		add := l.Sim.AddDedicated
		if strings.Contains(name, "-arm") {
			add = l.Sim.AddAuctionARM
		}
		m := add(RobotUser, name)
		if endpoint == "" {
			endpoint = m.IPv4.String()
		}
	}

	for _, name := range cloud {
		m := l.Sim.AddCloud(CloudToken, name)
		if endpoint == "" {
			endpoint = m.IPv4.String()
		}
	}

	for _, a := range []client.NewAccount{{Name: "robot", Provider: client.HetznerRobot, User: RobotUser, Password: RobotPassword}, {Name: "cloud", Provider: client.HetznerCloud, Token: CloudToken}} {
		if _, err := l.Manager.AddAccount(ctx, "test", a); err != nil {
			t.Fatal(err)
		}
	}

	if err := l.Reconciler.SyncAll(ctx); err != nil {
		t.Fatal(err)
	}
	bundle, err := Secrets()
	if err != nil {
		t.Fatal(err)
	}

	c, err := l.Manager.CreateCluster(ctx, "test", client.NewCluster{Name: "prod", Endpoint: "https://" + endpoint + ":6443", Secrets: string(bundle)})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(dedicated, cloud...) {
		l.Assign(t, name, c)
		l.WaitBooted(t, name)
	}
	return c
}

// Assign assigns a server to a cluster. A dedicated server gets its first disk as the install disk.
func (l *Lab) Assign(t testing.TB, name string, c fleet.Cluster) {
	t.Helper()
	change := client.AssignmentChange{Cluster: &c.Name}
	s := l.Server(t, name)
	if s.Provider == fleet.HetznerRobot {
		change.InstallDisk = &l.Machine(t, name).Disks[0].WWN
	}
	if _, err := l.Manager.Assign(t.Context(), "test", name, change); err != nil {
		t.Fatal(err)
	}
}

// WaitBooted waits until a machine has booted once.
func (l *Lab) WaitBooted(t testing.TB, name string) *world.Machine {
	t.Helper()
	m := l.Machine(t, name)
	err := wait.Until(t.Context(), "the machine to run", 5*time.Millisecond, func(context.Context) (bool, error) { return m.BootCount() > 0, nil })
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// NewWithRunningCluster returns a lab with a running engine and a cluster of the named Cloud servers on Kubernetes v1.36.3.
func NewWithRunningCluster(t *testing.T, o workflow.Options, names ...string) *Lab {
	t.Helper()
	l := New(t)
	l.StartEngine(t, o)
	l.bootCluster(t, client.ClusterChange{KubernetesVersion: new("v1.36.3")}, names)
	return l
}

// NewWithClusterVersions is like NewWithRunningCluster with the given versions. Its engine crashes for CrashActor and cancels
// for CancelActor.
func NewWithClusterVersions(t *testing.T, talos, kubernetes string, names ...string) *Lab {
	t.Helper()
	l := New(t)
	crash := CrashAfterSteps()
	var cancelled sync.Map // by operation ID, so that a retry runs to its end
	l.StartEngine(t, workflow.Options{Lease: 6 * time.Second, AfterStep: func(op fleet.Operation, step string) error {
		done := slices.ContainsFunc(op.Steps, func(s fleet.OperationStep) bool { return s.Name == "install Talos" && s.State == fleet.Succeeded })
		if op.Actor == CancelActor && step == "install Talos" && done {
			if _, again := cancelled.LoadOrStore(op.ID, true); !again {
				return l.Ops.Cancel(t.Context(), CancelActor, op.ID)
			}
		}
		return crash(op, step)
	}})
	l.bootCluster(t, client.ClusterChange{TalosVersion: &talos, KubernetesVersion: &kubernetes}, names)
	return l
}

func (l *Lab) bootCluster(t *testing.T, versions client.ClusterChange, names []string) {
	t.Helper()
	l.CreateCluster(t, nil, names)
	c, err := l.Manager.UpdateCluster(t.Context(), "test", "prod", versions)
	if err != nil {
		t.Fatal(err)
	}
	if fleet.IsOlder(c.TalosVersion, "v1.8.0") { // it cannot report its disks, which BootNodes needs
		l.InstallNodes(t, names...)
	} else {
		l.BootNodes(t, names...)
	}
	if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// InstallNodes installs servers in parallel and waits until all have succeeded. BootNodes is cheaper.
func (l *Lab) InstallNodes(t *testing.T, names ...string) {
	t.Helper()
	var installs []fleet.Operation
	for _, name := range names {
		installs = append(installs, l.StartInstall(t, name))
	}
	for _, op := range installs {
		l.WaitSuccess(t, op.ID)
	}
}

// CancelActor is an actor whose upgrades are cancelled as soon as Talos is installed.
const CancelActor = "hesitant"

// AddFormerNode adds a manual server in the state of a node that has left its cluster: in maintenance mode, with Talos on its
// disk. index makes its address and IDs unique. Index 0 also creates the cluster "home".
func (l *Lab) AddFormerNode(t *testing.T, index int, name, version string) *world.Machine {
	t.Helper()
	ctx, address := t.Context(), fmt.Sprint("192.0.2.", 10+index)
	m := l.Sim.World.AddMachine(world.Spec{
		Number: int64(100 + index), Name: name, BootTime: 5 * time.Second, IPv4: netip.MustParseAddr(address), Gateway: netip.MustParseAddr("192.0.2.254"),
		Disks: []*world.Disk{{Name: "sda", Serial: fmt.Sprint("B", index), WWN: fmt.Sprint("0x5000c500a1b2c3d", index), SizeBytes: 256 << 30, Transport: "sata"}},
	})
	spec, err := l.Sim.Factory.ImageSpec(factory.VanillaID, version, "metal", "amd64")
	if err == nil {
		err = world.InstallImage(m.Disks[0], spec)
	}
	if err == nil {
		_, err = l.Manager.AddServer(ctx, "test", client.NewServer{Name: name, Address: address})
	}
	if err == nil && index == 0 {
		bundle, _ := Secrets()
		_, err = l.Manager.CreateCluster(ctx, "test", client.NewCluster{Name: "home", Endpoint: "https://" + address + ":6443", Secrets: string(bundle)})
	}
	if err == nil {
		_, err = l.Manager.Assign(ctx, "test", name, client.AssignmentChange{Cluster: new("home")})
	}
	if err != nil {
		t.Fatal(err)
	}

	m.PowerOn()
	Eventually(t, name+" to tell its facts", func() error {
		p, err := l.InstallOps.Probe(ctx, "test", name)
		if err == nil && (len(p.Facts.Disks) == 0 || p.Facts.Disks[0].IsBlank()) {
			err = fmt.Errorf("it says %q", p.Text)
		}
		return err
	})
	return m
}

// SwapAddresses restarts two Cloud servers with each other's addresses. The records keep the old ones until the next sync.
func (l *Lab) SwapAddresses(t *testing.T, a, b string) {
	t.Helper()
	first, second := l.Machine(t, a), l.Machine(t, b)
	l.Sim.Cloud.SwapAddresses(first, second)
	first.PowerOn()
	second.PowerOn()
}
