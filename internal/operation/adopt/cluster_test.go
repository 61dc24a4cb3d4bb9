package adopt_test

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
)

// unmanagedCluster has three control planes and a worker, made with talosctl. An account lists the control planes, but not the worker.
type unmanagedCluster struct {
	*operationtest.Lab
	files    machineconfig.Files
	machines []*world.Machine
}

func newUnmanagedCluster(t *testing.T, version, patch string) *unmanagedCluster {
	t.Helper()
	return newUnmanagedClusterWith(t, version, patch, func(*world.Machine) {})
}

// newUnmanagedClusterWith is like newUnmanagedCluster, but lets change modify the machines.
func newUnmanagedClusterWith(t *testing.T, version, patch string, change func(*world.Machine)) *unmanagedCluster {
	t.Helper()
	h := &unmanagedCluster{Lab: operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})}
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		h.machines = append(h.machines, h.Sim.AddDedicated(operationtest.RobotUser, name))
	}
	h.machines = append(h.machines, h.Sim.AddCloud(operationtest.CloudToken, "worker-1"))
	for _, m := range h.machines {
		change(m)
	}
	bundle, err := operationtest.Secrets()
	if err != nil {
		t.Fatal(err)
	}
	h.files, err = machineconfig.Generate(machineconfig.GenerateOptions{
		ClusterName: "home", Endpoint: "https://" + net.JoinHostPort(h.address(0), "6443"), TalosVersion: version, Secrets: bundle, Patches: []machineconfig.Patch{{Name: "hand", Text: patch}},
	})
	if err != nil {
		t.Fatal(err)
	}
	err = h.Sim.CreateExternalCluster(t.Context(), simulator.ExternalCluster{
		TalosVersion: version, ControlPlaneConfig: h.files.ControlPlane, WorkerConfig: h.files.Worker, Talosconfig: h.files.Talosconfig, ControlPlanes: h.machines[:3], Workers: h.machines[3:],
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.Manager.AddAccount(t.Context(), "test", client.NewAccount{Name: "robot", Provider: client.HetznerRobot, User: operationtest.RobotUser, Password: operationtest.RobotPassword}); err != nil {
		t.Fatal(err)
	}
	if err := h.Reconciler.SyncAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.waitForMembers(t)
	return h
}

// waitForMembers waits until the first control plane has discovered all nodes.
func (uc *unmanagedCluster) waitForMembers(t *testing.T) {
	t.Helper()
	err := wait.Until(t.Context(), "the nodes to know each other", uc.WorldSecond(), func(ctx context.Context) (bool, error) {
		all, err := uc.Adopter.FindNodes(ctx, uc.talosconfig(), uc.address(0))
		return err == nil && len(all) == len(uc.machines), nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// talosconfig returns the cluster creator's talosconfig, with the first control plane as its endpoint.
func (uc *unmanagedCluster) talosconfig() []byte {
	return []byte(strings.Replace(string(uc.files.Talosconfig), "endpoints: []", "endpoints: ['"+uc.address(0)+"']", 1))
}

func (uc *unmanagedCluster) address(i int) string { return uc.machines[i].Addresses()[0].String() }

// patch changes the machine config of one node, as talosctl patch does.
func (uc *unmanagedCluster) patch(t *testing.T, m *world.Machine, text string) {
	t.Helper()
	node, err := talos.Open(t.Context(), uc.talosconfig(), m.IPv4.String(), uc.Dial)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	config, err := node.MachineConfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if config, err = machineconfig.PatchFile(config, []machineconfig.Patch{{Name: "hand", Text: text}}); err != nil {
		t.Fatal(err)
	}
	if err := node.ApplyWithoutReboot(t.Context(), config); err != nil {
		t.Fatal(err)
	}
}

func (uc *unmanagedCluster) adopt(t *testing.T, o adopt.ClusterOptions) (adopt.Result, error) {
	t.Helper()
	return uc.Adopter.AdoptCluster(t.Context(), "ada", "home", o)
}

// wantNoRecords fails the test if any part of the cluster was recorded.
func (uc *unmanagedCluster) wantNoRecords(t *testing.T) {
	t.Helper()
	clusters, err := uc.Store.Clusters(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	servers, err := uc.Store.Servers(t.Context(), store.ServerFilter{})
	if err != nil || len(clusters) > 0 || len(servers) != 3 {
		t.Errorf("%d clusters and %d servers were written, %v", len(clusters), len(servers), err)
	}
}

// The talosconfig alone is enough, even though each node was changed by hand. Afterwards a plan changes no node.
func TestAWholeClusterIsTakenOver(t *testing.T) {
	t.Parallel()
	for version, hand := range map[string]string{
		"v1.11.6": manualPatch,
		"v1.14.1": "apiVersion: v1alpha1\nkind: KubeNetworkConfig\npodSubnets: [10.42.0.0/16]\nserviceSubnets: [10.43.0.0/16]",
	} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				h := newUnmanagedCluster(t, version, hand)
				h.patch(t, h.machines[0], "machine: {registries: {config: {registry.example.org: {auth: {username: ada, password: not-for-all}}}}}")
				h.patch(t, h.machines[1], "machine: {sysctls: {vm.max_map_count: '262144'}}")
				h.patch(t, h.machines[3], "machine: {sysctls: {vm.max_map_count: '262144'}}")
				tried, err := h.adopt(t, adopt.ClusterOptions{Talosconfig: string(h.talosconfig()), DryRun: true})
				if err != nil || len(tried.Nodes) != 4 || len(tried.Skipped) > 0 {
					t.Fatalf("%+v, %v", tried, err)
				}
				h.wantNoRecords(t)

				done, err := h.adopt(t, adopt.ClusterOptions{Talosconfig: string(h.talosconfig())})
				if err != nil || !slices.Equal(done.Imported, tried.Imported) || strings.Contains(strings.Join(done.Imported, " "), "not-for-all") {
					t.Fatalf("%q, %v", done.Imported, err)
				}
				for i, n := range done.Nodes {
					if n.Server.Assignment.Role != map[bool]fleet.Role{true: fleet.ControlPlane, false: fleet.Worker}[i < 3] || n.Added != (i == 3) || !n.Server.IsNode() {
						t.Errorf("%+v", n.Server)
					}
				}
				h.wantNoDiff(t)
				if _, err := h.adopt(t, adopt.ClusterOptions{Talosconfig: string(h.talosconfig())}); fleet.KindOf(err) != fleet.Conflict || !strings.Contains(fleet.HintOf(err), "cluster adopt home") {
					t.Errorf("once more: %v; %s", err, fleet.HintOf(err))
				}
			})
		})
	}
}

// wantNoDiff fails if a plan would change a node.
func (uc *unmanagedCluster) wantNoDiff(t *testing.T) {
	t.Helper()
	p, err := uc.Manager.Plan(t.Context(), patches.Change{}, patches.PlanOptions{Running: uc.Ops.RunningConfig})
	if err != nil || len(p.Unchanged) != len(uc.machines) || len(p.Unreachable)+len(p.Broken) > 0 {
		t.Errorf("a plan changes nodes: %+v, %v", p, err)
	}
}

// Without discovery, the nodes are listed through Kubernetes on a control plane.
func TestAClusterWithoutDiscoveryIsTakenOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newUnmanagedCluster(t, "v1.13.9", manualPatch+"  discovery: {enabled: false}\n")
		if done, err := h.adopt(t, adopt.ClusterOptions{Talosconfig: string(h.talosconfig())}); err != nil || len(done.Nodes) != 4 {
			t.Fatalf("%+v, %v", done, err)
		}
		h.wantNoDiff(t)
	})
}

// Servers without IPv4 are found by their networks.
func TestAClusterWithIPv6OnlyIsTakenOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newUnmanagedClusterWith(t, "v1.13.9", manualPatch, func(m *world.Machine) {
			m.CutPower()
			m.IPv4, m.AutoIPv6 = netip.Addr{}, true
			m.PowerOn()
		})
		done, err := h.adopt(t, adopt.ClusterOptions{Talosconfig: string(h.talosconfig())})
		if err != nil || len(done.Nodes) != 4 {
			t.Fatalf("%+v, %v", done, err)
		}
		for i, n := range done.Nodes {
			at, err := netip.ParseAddr(n.Server.Address())
			own := func(m *world.Machine) bool { return m.IPv6Net.Contains(at) && (n.Added || m.Name == n.Server.Name) }
			if err != nil || n.Added != (i == 3) || !slices.ContainsFunc(h.machines, own) {
				t.Errorf("%s is at %s, added: %t", n.Server.Name, n.Server.Address(), n.Added)
			}
		}
		h.wantNoDiff(t)
	})
}

// A virtual IP is not recorded as a server's address, even though a server answers there.
func TestAVirtualIPIsNotRecordedForAServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newUnmanagedClusterWith(t, "v1.13.9", manualPatch, func(m *world.Machine) { m.AutoIPv6 = true })
		addresses := h.machines[3].Addresses()
		h.patch(t, h.machines[3], "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: "+addresses[0].String()+"\nlink: eth0\n")
		done, err := h.adopt(t, adopt.ClusterOptions{Talosconfig: string(h.talosconfig())})
		if err != nil || len(done.Nodes) != 4 {
			t.Fatalf("%+v, %v", done, err)
		}
		if at := done.Nodes[3].Server.Address(); at != addresses[1].String() {
			t.Errorf("it is at %s, want %s", at, addresses[1])
		}
	})
}

// Another cluster's talosconfig is not mistaken for a closed port.
func TestATalosconfigOfAnotherClusterIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newUnmanagedCluster(t, "v1.13.9", manualPatch)
		other, err := machineconfig.QuickSecrets("v1.13.9", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		files, err := machineconfig.Generate(machineconfig.GenerateOptions{ClusterName: "home", Endpoint: "https://192.0.2.1:6443", TalosVersion: "v1.13.9", Secrets: other})
		if err != nil {
			t.Fatal(err)
		}
		text := strings.Replace(string(files.Talosconfig), "endpoints: []", "endpoints: ["+h.address(0)+", "+h.address(1)+"]", 1)
		if _, err := h.adopt(t, adopt.ClusterOptions{Talosconfig: text}); fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "belongs to another cluster") || !strings.Contains(fleet.HintOf(err), "--talos-context") {
			t.Errorf("%v; %s", err, fleet.HintOf(err))
		}
		h.wantNoRecords(t)
	})
}

// Nothing is written while the nodes have different secrets or one has a staged config.
func TestAClusterWithMixedSecretsOrAStagedConfigIsNotAdopted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newUnmanagedCluster(t, "v1.13.9", manualPatch)
		other, err := machineconfig.QuickSecrets("v1.13.9", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		files, err := machineconfig.Generate(machineconfig.GenerateOptions{ClusterName: "home", Endpoint: "https://192.0.2.1:6443", TalosVersion: "v1.13.9", Secrets: other})
		if err != nil {
			t.Fatal(err)
		}
		ca := func(text []byte) string { // the Kubernetes CA
			_, rest, _ := strings.Cut(string(text), "\ncluster:")
			_, rest, _ = strings.Cut(rest, "\n    ca:\n")
			lines := strings.SplitN(rest, "\n", 3)
			return "cluster:\n    ca:\n" + lines[0] + "\n" + lines[1] + "\n"
		}
		h.patch(t, h.machines[1], ca(files.ControlPlane))
		o := adopt.ClusterOptions{Talosconfig: string(h.talosconfig()), Confirmed: true}
		if _, err := h.adopt(t, o); fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "does not have the same secrets") {
			t.Errorf("with two authorities: %v", err)
		}
		h.patch(t, h.machines[1], ca(h.files.ControlPlane))

		// Omitted nodes are reported in advance.
		h.machines[3].CutPower()
		o.Confirmed = false
		if _, err := h.adopt(t, o); fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "is unreachable") {
			t.Errorf("with a node that is off: %v", err)
		}
		h.wantNoRecords(t)
		o.Confirmed = true
		if done, err := h.adopt(t, o); err != nil || len(done.Nodes) != 3 {
			t.Errorf("%+v, %v", done, err)
		}
	})
}

// If a talosconfig cannot read the secrets, the error says why, and a control plane's config works instead.
func TestAClusterIsTakenOverByTheConfigOfAControlPlane(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newUnmanagedCluster(t, "v1.13.9", manualPatch)
		if _, err := h.adopt(t, adopt.ClusterOptions{Talosconfig: string(h.talosconfig()), Context: "work"}); !strings.Contains(fleet.HintOf(err), "it has home") {
			t.Errorf("another context: %v; %s", err, fleet.HintOf(err))
		}
		h.ClockOffset.Store(int64(2 * 365 * 24 * time.Hour))
		h.Manager.Now = h.Now
		_, err := h.adopt(t, adopt.ClusterOptions{Talosconfig: string(h.talosconfig())})
		if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "expired on") || !strings.Contains(fleet.HintOf(err), "--secrets @controlplane.yaml") {
			t.Errorf("an old certificate: %v; %s", err, fleet.HintOf(err))
		}
		h.ClockOffset.Store(0)
		if done, err := h.adopt(t, adopt.ClusterOptions{Secrets: string(h.files.ControlPlane)}); err != nil || len(done.Nodes) != 4 {
			t.Fatalf("%+v, %v", done, err)
		}
		h.wantNoDiff(t)
	})
}
