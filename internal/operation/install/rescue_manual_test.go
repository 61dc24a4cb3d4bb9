package install_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// manualServer is a machine that no provider knows. Its rescue system is booted by hand.
type manualServer struct {
	l       *operationtest.Lab
	m       *world.Machine
	hostKey ssh.Signer
	address string
}

func newManualServer(t *testing.T, l *operationtest.Lab, v4, v6 string, foreign *rescuehost.Foreign) *manualServer {
	t.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	srv := &manualServer{l: l}
	if srv.hostKey, err = ssh.NewSignerFromKey(key); err != nil {
		t.Fatal(err)
	}
	spec := world.Spec{
		Number: 77, Name: "basement", BootTime: 20 * time.Second, Gateway: netip.MustParseAddr("192.0.2.254"),
		Disks: []*world.Disk{{Name: "sda", Model: "SSD", Serial: "B1", WWN: "0x5000c500a1b2c3d4", SizeBytes: 256 << 30, Transport: "sata"}},
	}

	if v4 != "" {
		spec.IPv4, srv.address = netip.MustParseAddr(v4), v4
	}
	if v6 != "" {
		spec.IPv6Net, spec.AutoIPv6 = netip.MustParsePrefix(v6), true
		if v4 == "" {
			srv.address = spec.IPv6Net.Addr().Next().String()
		}
	}

	defaultRescue := l.Sim.World.BootRescue
	l.Sim.World.BootRescue = func(m *world.Machine, r world.Rescue) world.System {
		if m.Number == 77 && foreign != nil {
			return rescuehost.NewForeign(m, r, rescuehost.Options{DialExternal: l.Sim.Dial}, foreign)
		}
		return defaultRescue(m, r)
	}
	srv.m = l.Sim.World.AddMachine(spec)
	return srv
}

// boot starts the machine's rescue system, as a user would.
func (srv *manualServer) boot() {
	srv.m.CutPower()
	srv.m.ArmRescue(&world.Rescue{Keys: []ssh.PublicKey{srv.l.Ops.Key.PublicKey()}, HostKeys: []ssh.Signer{srv.hostKey}, ArmedAt: time.Now()})
	srv.m.PowerOn()
}

// add adds the machine as the server "basement", in its own cluster.
func (srv *manualServer) add(t *testing.T, n client.NewServer) fleet.Server {
	t.Helper()
	n.Name = "basement"
	if n.Address == "" {
		n.Address = srv.address
	}

	s, err := srv.l.Manager.AddServer(t.Context(), "test", n)
	if err != nil {
		t.Fatal(err)
	}
	bundle, err := operationtest.Secrets()
	if err != nil {
		t.Fatal(err)
	}

	host := srv.address
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	c, err := srv.l.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "home", Endpoint: "https://" + host + ":6443", Secrets: string(bundle)})
	if err != nil {
		t.Fatal(err)
	}

	role := fleet.ControlPlane
	if _, err := srv.l.Manager.Assign(t.Context(), "test", s.Name, client.AssignmentChange{Cluster: &c.Name, Role: new(string(role))}); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestManualServersAreInstalledFromTheirRescueSystems(t *testing.T) {
	t.Parallel()
	elsewhere := rescuehost.OVH()
	elsewhere.Port = 2222
	for _, c := range []struct {
		why     string
		v4, v6  string
		foreign *rescuehost.Foreign
		port    string
		pinned  bool
	}{
		{"Debian live", "192.0.2.10", "", rescuehost.DebianLive(), "", false},
		{"another provider's, at another port, with a host key that was given", "192.0.2.10", "", elsewhere, ":2222", true},
		{"IPv6 only", "", "2001:db8:77::/64", rescuehost.DebianLive(), "", true},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t)
				b := newManualServer(t, l, c.v4, c.v6, c.foreign)
				n := client.NewServer{Address: b.address + c.port}
				if c.pinned {
					n.HostKey = ssh.FingerprintSHA256(b.hostKey.PublicKey())
				}
				b.boot()
				b.add(t, n)
				l.StartEngine(t, workflow.Options{})
				l.WaitSuccess(t, l.StartInstall(t, "basement").ID)
				s, err := l.Store.Server(t.Context(), "basement")
				if err != nil || s.State != fleet.Ready || s.Power != fleet.PowerUnknown || !s.MissingAt.IsZero() {
					t.Errorf("the server is %s, power %s, %v", s.State, s.Power, err)
				}
			})
		})
	}
}

func TestAnInstalledSystemIsNoRescueSystem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		nixos := rescuehost.ImpermanentNixOS()
		b := newManualServer(t, l, "192.0.2.10", "", nixos)
		b.boot()
		b.add(t, client.NewServer{})
		l.StartEngine(t, workflow.Options{})
		op := l.StartInstall(t, "basement")
		l.WaitForReason(t, op.ID, `identifies as "nixos" and is not a rescue system: its /nix is on /dev/sda2`)
		if n := b.m.Disks[0].BytesWritten(); n != 0 {
			t.Errorf("%d bytes of its disk were written", n)
		}
		p, err := l.InstallOps.Probe(t.Context(), "test", "basement")
		if err != nil || p.Found != install.FoundInstalled || p.HostKey == "" || p.Hint == "" {
			t.Errorf("probed: %+v, %v", p, err)
		}
		*nixos = *rescuehost.DebianLive() // a user boots a live system
		b.boot()
		l.WaitSuccess(t, op.ID)
	})
}

func TestAManualServerThatIsOffWaitsForAUser(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		b := newManualServer(t, l, "192.0.2.10", "", rescuehost.DebianLive())
		b.add(t, client.NewServer{})
		l.StartEngine(t, workflow.Options{})
		op, err := l.InstallOps.Rescue(t.Context(), "test", "basement")
		if err != nil {
			t.Fatal(err)
		}
		l.WaitForReason(t, op.ID, "someone to boot the rescue system of basement: neither SSH nor Talos responds")
		b.boot()
		l.WaitSuccess(t, op.ID)
		s, err := l.Store.Server(t.Context(), "basement")
		if err != nil || s.Facts.UUID != b.m.UUID {
			t.Errorf("its facts are %+v, %v", s.Facts, err)
		}
	})
}

func TestAnotherHostKeyThanTheOneGivenIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		b := newManualServer(t, l, "192.0.2.10", "", rescuehost.DebianLive())
		b.boot()
		b.add(t, client.NewServer{HostKey: "SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"})
		l.StartEngine(t, workflow.Options{})
		op := l.StartInstall(t, "basement")
		l.WaitForReason(t, op.ID, "host key mismatch")
		fingerprint := ssh.FingerprintSHA256(b.hostKey.PublicKey())
		change := client.ServerChange{HostKey: &fingerprint}
		if _, err := l.Manager.ChangeServerAddress(t.Context(), "test", "basement", change); fleet.KindOf(err) != fleet.Conflict {
			t.Errorf("changed while an operation works on it: %v", err)
		}
		if err := l.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		l.Wait(t, op.ID, 10*time.Second)
		if _, err := l.Manager.ChangeServerAddress(t.Context(), "test", "basement", change); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, l.StartInstall(t, "basement").ID)
	})
}

// waitForIdentity waits until the server "basement" reports its facts in maintenance mode.
func waitForIdentity(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	for deadline := time.Now().Add(60 * time.Second); ; <-time.After(20 * time.Millisecond) {
		p, err := l.InstallOps.Probe(t.Context(), "test", "basement")
		if err != nil {
			t.Fatal(err)
		}
		if p.Found == install.FoundMaintenance && !p.Facts.At.IsZero() {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("found %+v", p)
		}
	}
}

// A healthy node is recognised as ours, so the hint does not suggest a reset.
func TestAProbeKnowsTheNodesOfOurClusters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		newServerInMaintenance(t, l)
		l.StartEngine(t, workflow.Options{})
		waitForIdentity(t, l)
		op, err := l.InstallOps.Install(t.Context(), "test", "basement", install.Options{Wipe: true})
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		is := func(text, hint string) {
			t.Helper()
			p, err := l.InstallOps.Probe(t.Context(), "test", "basement")
			if err != nil || p.Found != install.FoundTalos || !strings.HasPrefix(p.Text, text) || !strings.HasPrefix(p.Hint, hint) {
				t.Errorf("got %+v, %v", p, err)
			}
		}
		is("node basement of cluster home responds at 192.0.2.10, with Talos v1.", "talos-manager cluster health home")
		nowhere := ""
		if _, err := l.Manager.Assign(t.Context(), "test", "basement", client.AssignmentChange{Cluster: &nowhere, Force: true}); err != nil {
			t.Fatal(err)
		}
		is("a node of cluster home responds at 192.0.2.10", "talos-manager server assign basement --cluster home")
		if err := l.Manager.DeleteCluster(t.Context(), "test", "home"); err != nil {
			t.Fatal(err)
		}
		is("a Talos node of an unknown cluster responds", "if it is not needed, reset it")

		// An install waits until a user resets the node, and notices that quickly, because such a machine is back within a minute.
		assignNewCluster(t, l)
		if op, err = l.InstallOps.Install(t.Context(), "test", "basement", install.Options{Wipe: true}); err != nil {
			t.Fatal(err)
		}
		l.WaitForReason(t, op.ID, "responds at 192.0.2.10, with Talos")
		if op, err = l.Store.Operation(t.Context(), op.ID); err != nil || op.WaitUntil.Sub(op.UpdatedAt) > 6*time.Second/operationtest.Speed {
			t.Errorf("it looks again only after %s, %v", op.WaitUntil.Sub(op.UpdatedAt)*operationtest.Speed, err)
		}
	})
}

// assignNewCluster assigns the server "basement" to a new cluster.
func assignNewCluster(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	bundle, err := operationtest.Secrets()
	if err != nil {
		t.Fatal(err)
	}
	c, err := l.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "shed", Endpoint: "https://192.0.2.10:6443", Secrets: string(bundle)})
	if err != nil {
		t.Fatal(err)
	}
	role := fleet.ControlPlane
	if _, err := l.Manager.Assign(t.Context(), "test", "basement", client.AssignmentChange{Cluster: &c.Name, Role: new(string(role))}); err != nil {
		t.Fatal(err)
	}
}

// A node has lost its Talos, or another machine has its address. The probe reports that, with a hint that works.
func TestAProbeSaysThatANodeIsGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		b := newServerInMaintenance(t, l)
		waitForIdentity(t, l)
		if s := l.Server(t, "basement"); l.Store.SetState(t.Context(), s.ID, s.State, fleet.Ready) != nil {
			t.Fatal("its state cannot be set")
		}
		is := func(text, hint string) {
			t.Helper()
			operationtest.Eventually(t, "the probe to say "+text, func() error {
				p, err := l.InstallOps.Probe(t.Context(), "test", "basement")
				if err == nil && (p.Found != install.FoundMaintenance || !strings.Contains(p.Text, text) || !strings.HasPrefix(p.Hint, hint)) {
					err = fleet.Errorf(fleet.Unavailable, "it says %q, %q", p.Text, p.Hint)
				}
				return err
			})
		}
		is("basement was a node of its cluster, but is not running as one", "if it does not recover")
		b.m.CutPower()
		b.m.UUID = "5c4c4544-0051-3610-8052-b4c04f4a3333"
		b.m.PowerOn()
		is("the machine has changed: it was ", "check which server has this address")
	})
}

// Facts that Talos does not report are kept, and the UUID from META is not mistaken for the board's.
func TestAProbeInMaintenanceModeKeepsTheRescueFacts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		b := newServerInMaintenance(t, l)
		s := l.Server(t, "basement")
		const board = "4c4c4544-0042-3510-8050-b4c04f384833"
		if err := l.Store.SetFacts(t.Context(), s.ID, fleet.Facts{At: time.Now(), UUID: board, Firmware: "bios", Gateway: "192.0.2.254", MemoryBytes: 1 << 40}); err != nil {
			t.Fatal(err)
		}
		if err := l.Store.SetUUIDOverride(t.Context(), s.ID, b.m.UUID); err != nil {
			t.Fatal(err)
		}
		waitForIdentity(t, l)
		if f := l.Server(t, "basement").Facts; f.UUID != board || f.Firmware != "bios" || f.Gateway != "192.0.2.254" || len(f.Disks) != 1 {
			t.Errorf("its facts are %+v", f)
		}
		events, err := l.Store.Events(t.Context(), store.EventFilter{Verb: "server.changed", TargetID: s.ID})
		if err != nil || len(events) != 2 || !strings.Contains(events[1].Text, "its memory changed from 1024 GB") {
			t.Errorf("of the change is kept: %+v, %v", events, err)
		}
	})
}

func TestAMachineInMaintenanceModeIsInstalledByPush(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		b := newServerInMaintenance(t, l)
		waitForIdentity(t, l)
		s, err := l.Store.Server(t.Context(), "basement")
		if err != nil || s.Facts.UUID != b.m.UUID || len(s.Facts.Disks) != 1 {
			t.Errorf("its facts are %+v, %v", s.Facts, err)
		}
		d := s.Facts.Disks[0]
		// A Talos started by kexec once installed itself here, and was reset since.
		if err := l.Store.SetInstalled(t.Context(), s.ID, fleet.InstallRecord{Disk: d.ID(), ClusterID: s.Assignment.ClusterID, At: time.Now().Add(-time.Hour), Boot: fleet.BootKexec}); err != nil {
			t.Fatal(err)
		}
		l.StartEngine(t, workflow.Options{})
		checkMaintenancePlan(t, l)
		op, err := l.InstallOps.Install(t.Context(), "test", "basement", install.Options{Wipe: true})
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if i := l.Server(t, "basement").Installed; i.Disk != d.ID() || i.Boot != fleet.BootKexec || i.Cluster != "home" {
			t.Errorf("its config does not say any more where Talos installs itself: %+v", i)
		}
	})
}

// checkMaintenancePlan checks the plan for an install from maintenance mode.
func checkMaintenancePlan(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	p, err := l.InstallOps.PlanInstalls(t.Context(), []string{"basement"}, install.Options{Wipe: true})
	if err != nil || len(p.Servers[0].Problems)+len(p.Servers[0].Questions) > 0 {
		t.Fatalf("planned are %+v, %v", p.Servers, err)
	}
	for _, phase := range p.Servers[0].Phases {
		if phase.Name == install.PhaseRescue || phase.Name == install.PhaseWrite || strings.Contains(phase.WaitsFor, "someone") {
			t.Errorf("it would %s, and wait for %q", phase.Name, phase.WaitsFor)
		}
	}
	dry, err := l.InstallOps.DryRunInstall(t.Context(), "basement", install.Options{Wipe: true})
	if err != nil || !dry.Maintenance || dry.Delivery != fleet.Push || dry.Image != "" || len(dry.Scripts)+len(dry.Meta)+len(dry.Problems) > 0 || slices.Contains(dry.Steps, "write the image") || !slices.Contains(dry.Steps, "hand over the config") {
		t.Errorf("the dry run says %+v, %v", dry, err)
	}
	if total := p.Total(); total > 4*time.Minute/operationtest.Speed { // mostly the wait for Kubernetes
		t.Errorf("it would take %s", total*operationtest.Speed)
	}
}

func TestAManualServerThatDoesNotBootWaitsForAUser(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		b := newManualServer(t, l, "192.0.2.10", "", rescuehost.DebianLive())
		b.boot()
		b.m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
		b.add(t, client.NewServer{})
		l.StartEngine(t, workflow.Options{})
		op := l.StartInstall(t, "basement")
		l.WaitForReason(t, op.ID, "restart the server manually")
		b.m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = false })
		b.m.CutPower()
		b.m.PowerOn()
		l.WaitSuccess(t, op.ID)
	})
}
