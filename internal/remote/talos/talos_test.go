package talos_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/kubeapi"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// lab is a simulated world of machines with Talos installed. They stay in maintenance mode until they get a config.
type lab struct {
	w       *world.World
	cluster fleet.Cluster
	faults  world.Faults // of its machines
}

var secrets = sync.OnceValues(func() ([]byte, error) { return machineconfig.QuickSecrets(machineconfig.NewestTalos(), time.Now()) })

func newLab(t *testing.T) *lab {
	t.Helper()
	t.Parallel()
	w := world.New(world.Options{Speed: 150, Seed: 1, Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(w.Close)
	env := talosnode.Env{Clusters: talosnode.NewClusters(), Kubernetes: kubeapi.New(w)}
	w.BootDisk = func(m *world.Machine) world.System {
		_, boot, err := world.FindBootDisk(m)
		if err != nil {
			return nil
		}
		return talosnode.New(m, boot, env)
	}
	s, err := secrets()
	if err != nil {
		t.Fatal(err)
	}
	return &lab{w: w, cluster: fleet.Cluster{
		Name: "prod", Endpoint: "https://" + address(1) + ":6443", Secrets: s,
		TalosVersion: machineconfig.NewestTalos(), KubernetesVersion: machineconfig.DefaultKubernetes(),
	}}
}

func address(number int) string { return fmt.Sprintf("10.5.0.%d", number) }

func uuid(number int) string { return fmt.Sprintf("4c4c4544-0042-4510-8050-b4c04f38%04d", number) }

// addMachine powers on a machine with Talos on its disk.
func (l *lab) addMachine(t *testing.T, number int) {
	t.Helper()
	m := l.w.AddMachine(world.Spec{
		Number: int64(number), Name: fmt.Sprint("m", number), UUID: strings.ToUpper(uuid(number)), IPv4: netip.MustParseAddr(address(number)), BootTime: 2 * time.Second, Faults: l.faults,
		MAC: fmt.Sprintf("90:1b:0e:00:00:%02x", number), Disks: []*world.Disk{{Name: "nvme0n1", Serial: fmt.Sprint("S", number), WWN: fmt.Sprint("eui.", number), SizeBytes: 20 << 30, Transport: "nvme"}},
	})
	if err := world.InstallImage(m.Disks[0], world.ImageSpec{Version: l.cluster.TalosVersion, Arch: "amd64", Platform: "metal", Schematic: strings.Repeat("a", 64)}); err != nil {
		t.Fatal(err)
	}
	m.PowerOn()
}

func retryUntilOK(t *testing.T, action string, f func(ctx context.Context) error) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		err := f(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v", action, err)
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-t.Context().Done():
		}
	}
}

// waitForFingerprint waits for maintenance mode and returns the certificate's fingerprint.
func (l *lab) waitForFingerprint(t *testing.T, number int) (pin string) {
	t.Helper()
	retryUntilOK(t, "maintenance mode", func(ctx context.Context) error {
		got, configured, err := talos.FetchFingerprint(ctx, address(number), l.w.Net.DialContext)
		if err == nil && configured {
			t.Error("a machine in maintenance mode wants a client certificate")
		}
		pin = got
		return err
	})
	return pin
}

func (l *lab) openMaintenance(t *testing.T, number int, pin string) *talos.Node {
	t.Helper()
	n, err := talos.OpenMaintenance(t.Context(), address(number), pin, l.w.Net.DialContext)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	return n
}

func (l *lab) renderConfig(t *testing.T, number int, role fleet.Role) []byte {
	t.Helper()
	text, err := machineconfig.Render(machineconfig.Input{
		Server: fmt.Sprint("m", number), ClusterName: l.cluster.Name, Endpoint: l.cluster.Endpoint, Secrets: l.cluster.Secrets, TalosVersion: l.cluster.TalosVersion,
		KubernetesVersion: l.cluster.KubernetesVersion, Role: role, InstallImage: "factory.talos.dev/metal-installer/x:" + l.cluster.TalosVersion,
		InstallDisk: fmt.Sprint("eui.", number), Variables: machineconfig.Variables{"hostname": fmt.Sprint("m", number)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// The user confirms these facts before the machine is sent a config.
func TestAMachineInMaintenanceModeReportsItsFacts(t *testing.T) {
	l := newLab(t)
	l.addMachine(t, 1)
	n := l.openMaintenance(t, 1, l.waitForFingerprint(t, 1))
	f, err := n.Facts(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	if f.UUID != uuid(1) || f.Serial != "1" || f.Cores == 0 || f.MemoryBytes < 4<<30 || f.CPU == "" {
		t.Errorf("it says %+v", f)
	}
	if len(f.NICs) != 1 || f.NICs[0].MAC != "90:1b:0e:00:00:01" || !f.NICs[0].Up || !f.NICs[0].Link || len(f.NICs[0].Addresses) == 0 {
		t.Errorf("network cards %+v", f.NICs)
	}

	if len(f.Disks) != 1 {
		t.Fatalf("disks %+v", f.Disks)
	}
	d := f.Disks[0]
	if d.Name != "nvme0n1" || d.WWID != "eui.1" || d.Serial != "S1" || d.SizeBytes != 20<<30 || d.Transport != "nvme" {
		t.Errorf("disk %+v", d)
	}

	if d.IsBlank() || !strings.Contains(strings.Join(d.Contents, ", "), "META") {
		t.Errorf("on it are %v", d.Contents)
	}
}

// A person compares the fingerprint with the machine's console, which uses talosctl's format.
func TestTheFingerprintIsTheOneThatTalosShows(t *testing.T) {
	l := newLab(t)
	l.addMachine(t, 1)
	shown, err := x509.ParseFingerprint(l.waitForFingerprint(t, 1))
	if err != nil {
		t.Fatal(err)
	}
	raw, err := l.w.Net.DialContext(t.Context(), "tcp", address(1)+":50000")
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}, VerifyConnection: x509.MatchSPKIFingerprints(shown)})
	if err := conn.HandshakeContext(t.Context()); err != nil {
		t.Error(err)
	}
}

// A config is pushed only to a machine that runs the installed version. Each Talos release reports it differently.
func TestTheVersionIsReadInMaintenanceModeWhereTalosReportsIt(t *testing.T) {
	tier.Integration(t, tier.Slow)
	for version, want := range map[string]string{"v1.14.1": "v1.14.1", "v1.12.3": "v1.12.3", "v1.10.0": "v1.10.0", "v1.9.6": "", "v1.7.7": ""} {
		t.Run(version, func(t *testing.T) {
			l := newLab(t)
			l.cluster.TalosVersion = version
			l.addMachine(t, 1)
			n := l.openMaintenance(t, 1, l.waitForFingerprint(t, 1))
			if v, err := n.Version(t.Context()); err != nil || v.Tag != want {
				t.Errorf("it says %+v, %v", v, err)
			}
			f, err := n.Facts(t.Context())
			switch {
			case version == "v1.7.7":
				if fleet.KindOf(err) != fleet.Refused || fleet.HintOf(err) == "" {
					t.Errorf("without its disks it is not known: %v", err)
				}
			case err != nil || len(f.Disks) != 1:
				t.Errorf("facts %+v, %v", f, err)
			}
		})
	}
}

// addNode configures a machine and opens it with the cluster's credentials.
func (l *lab) addNode(t *testing.T, number int, role fleet.Role) *talos.Node {
	t.Helper()
	l.addMachine(t, number)
	m := l.openMaintenance(t, number, l.waitForFingerprint(t, number))
	// On a busy machine the node may leave maintenance mode before it has answered. The wait below shows whether it got the config.
	if _, err := m.ApplyAuto(t.Context(), l.renderConfig(t, number, role)); err != nil && fleet.KindOf(err) != fleet.Unavailable {
		t.Fatal(err)
	}
	m.Close()
	n := l.open(t, number, l.cluster)
	retryUntilOK(t, "the node to answer with its cluster's certificate", func(ctx context.Context) error {
		_, err := n.Version(ctx)
		return err
	})
	return n
}

func (l *lab) open(t *testing.T, number int, c fleet.Cluster) *talos.Node {
	t.Helper()
	config, err := machineconfig.Talosconfig(&c, []string{address(number)})
	if err != nil {
		t.Fatal(err)
	}
	n, err := talos.Open(t.Context(), config, address(number), l.w.Net.DialContext)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	return n
}

func TestAConfigGoesOnlyToTheMachineThatWasPinned(t *testing.T) {
	l := newLab(t)
	l.addMachine(t, 1)
	pin := l.waitForFingerprint(t, 1)
	config := l.renderConfig(t, 1, fleet.ControlPlane)

	_, err := l.openMaintenance(t, 1, strings.Repeat("0", 64)).ApplyAuto(t.Context(), config)
	if fleet.KindOf(err) != fleet.Refused || fleet.HintOf(err) == "" {
		t.Errorf("another machine was handed the config: %v", err)
	}
	n := l.openMaintenance(t, 1, pin)
	id, err := n.Identity(t.Context())
	if err != nil || id.UUID != uuid(1) || len(id.MACs) != 1 || id.MACs[0] != "90:1b:0e:00:00:01" {
		t.Errorf("in maintenance mode it is %+v, %v", id, err)
	}
	if _, err := n.ApplyAuto(t.Context(), []byte("machine: {nonsense: 1}")); fleet.KindOf(err) != fleet.Invalid {
		t.Errorf("a config that is none: %s %v", fleet.KindOf(err), err)
	}
	if err := n.Bootstrap(t.Context()); fleet.KindOf(err) != fleet.Forbidden {
		t.Errorf("bootstrap in maintenance mode: %s %v", fleet.KindOf(err), err)
	}
	said, err := n.ApplyAuto(t.Context(), config)
	if err != nil || !strings.Contains(said, "Applied configuration without a reboot") {
		t.Errorf("it says %q, %v", said, err)
	}
	retryUntilOK(t, "the machine to leave maintenance mode", func(ctx context.Context) error {
		_, configured, err := talos.FetchFingerprint(ctx, address(1), l.w.Net.DialContext)
		if err == nil && !configured {
			return fmt.Errorf("it takes anybody yet")
		}
		return err
	})
}

func TestAControlPlaneFromItsConfigToKubernetes(t *testing.T) {
	tier.Integration(t, tier.Slow)
	l := newLab(t)
	n := l.addNode(t, 1, fleet.ControlPlane)
	v, err := n.Version(t.Context())
	if want := (talos.Version{Tag: l.cluster.TalosVersion, Arch: "amd64", Platform: "metal"}); err != nil || v != want {
		t.Errorf("version %+v, %v", v, err)
	}

	if id, err := n.Identity(t.Context()); err != nil || id.UUID != uuid(1) || id.Hostname != "m1" {
		t.Errorf("it is %+v, %v", id, err)
	}
	if text, err := n.MachineConfig(t.Context()); err != nil || !bytes.Contains(text, []byte(l.cluster.Endpoint)) || !bytes.Contains(text, []byte("PRIVATE KEY")) && !bytes.Contains(text, []byte("    key: ")) {
		t.Errorf("it runs with %d bytes of config, %v", len(text), err)
	}

	retryUntilOK(t, "etcd to wait for its bootstrap", func(ctx context.Context) error {
		s, err := n.EtcdService(ctx)
		if err == nil && s.State != "Preparing" {
			return fmt.Errorf("etcd is %s", s.State)
		}
		return err
	})
	began := time.Now()
	short, cancel := context.WithTimeout(t.Context(), time.Second) // the call hangs, so the result is the same on a busy machine
	defer cancel()
	if _, err := n.EtcdMembers(short); fleet.KindOf(err) != fleet.Unavailable {
		t.Errorf("members before the bootstrap, after %s: %v", time.Since(began), err)
	}

	if err := n.Bootstrap(t.Context()); err != nil {
		t.Fatal(err)
	}
	retryUntilOK(t, "etcd to be healthy", func(ctx context.Context) error {
		s, err := n.EtcdService(ctx)
		if err == nil && (s.State != "Running" || !s.HealthKnown || !s.Healthy) {
			return fmt.Errorf("etcd is %+v", s)
		}
		return err
	})

	if err := n.Bootstrap(t.Context()); fleet.KindOf(err) != fleet.Conflict {
		t.Errorf("a second bootstrap: %s %v", fleet.KindOf(err), err)
	}
	members, err := n.EtcdMembers(t.Context())
	if err != nil || len(members) != 1 || members[0].Hostname != "m1" || members[0].Learner || members[0].ID == 0 {
		t.Errorf("members %+v, %v", members, err)
	}

	text, err := n.Kubeconfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	config, err := clientcmd.Load(text)
	if err != nil || config.Clusters[config.Contexts[config.CurrentContext].Cluster].Server != l.cluster.Endpoint {
		t.Errorf("kubeconfig %s, %v", text, err)
	}
}

// A failed service does not imply data: Talos gives up on an etcd that no cluster admits.
func TestAnEtcdThatGaveUpHasNoData(t *testing.T) {
	l := newLab(t)
	l.faults = world.Faults{EtcdPullFails: 1}
	n := l.addNode(t, 1, fleet.ControlPlane)
	is := func(state string, data bool) {
		retryUntilOK(t, "etcd to be "+state, func(ctx context.Context) error {
			s, err := n.EtcdService(ctx)
			if err == nil && (s.State != state || s.HasData != data) {
				return fmt.Errorf("etcd is %+v", s)
			}
			return err
		})
	}
	is("Failed", false)
	if err := n.Bootstrap(t.Context()); err != nil {
		t.Fatal(err)
	}
	is("Running", true)
}

func TestWorkersAndOtherClustersRejectCalls(t *testing.T) {
	tier.Integration(t, tier.Slow)
	l := newLab(t)
	l.addNode(t, 1, fleet.ControlPlane) // a worker gets its certificate from a control plane
	n := l.addNode(t, 2, fleet.Worker)
	if _, err := n.EtcdService(t.Context()); fleet.KindOf(err) != fleet.Unavailable {
		t.Errorf("etcd of a worker: %v", err)
	}

	if err := n.Bootstrap(t.Context()); fleet.KindOf(err) != fleet.Refused {
		t.Errorf("bootstrap of a worker: %s %v", fleet.KindOf(err), err)
	}
	retryUntilOK(t, "the kubelet", func(ctx context.Context) error {
		all, err := n.Services(ctx)
		for _, s := range all {
			if s.ID == "kubelet" {
				return nil
			}
		}
		return fmt.Errorf("services %+v, %w", all, err)
	})
	other := l.cluster
	var err error
	if other.Secrets, err = machineconfig.QuickSecrets(machineconfig.NewestTalos(), time.Now()); err != nil {
		t.Fatal(err)
	}

	if _, err := l.open(t, 2, other).Version(t.Context()); fleet.KindOf(err) != fleet.Unavailable {
		t.Errorf("with another cluster's certificates: %s %v", fleet.KindOf(err), err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()

	if _, err := l.open(t, 9, l.cluster).Version(ctx); fleet.KindOf(err) != fleet.Unavailable || !strings.Contains(err.Error(), address(9)) {
		t.Errorf("of a machine that is not there: %s %v", fleet.KindOf(err), err)
	}
	if _, _, err := talos.FetchFingerprint(ctx, address(9), l.w.Net.DialContext); fleet.KindOf(err) != fleet.Unavailable {
		t.Errorf("fingerprint of a machine that is not there: %v", err)
	}

	if _, err := talos.Open(t.Context(), []byte("{"), address(2), nil); err == nil {
		t.Error("a talosconfig that is none is taken")
	}
}
