package demo

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// BenchmarkFirewall gives new Talos rules to all nodes of running clusters. It measures only the manager's process.
func BenchmarkFirewall(b *testing.B) {
	binary := filepath.Join(b.TempDir(), "talos-manager")
	buildBinary(b, binary)
	for _, c := range []struct {
		network string
		nodes   int
	}{{"public", 25}, {"public", 100}, {"private", 25}, {"private", 300}} {
		b.Run(fmt.Sprint(c.network, "-", c.nodes), func(b *testing.B) {
			s, pid := startManagerProcess(b, binary, Options{Servers: c.nodes, Speed: 10, Dir: b.TempDir()})
			defer s.stop()
			ctx, cancel := context.WithTimeout(b.Context(), 20*time.Minute)
			defer cancel()
			if err := s.installCluster(ctx, c.network == "private"); err != nil {
				b.Fatal(err)
			}
			s.openPort(ctx, b, 8000)

			const updates = 3
			m := &meter{b: b, pid: pid}
			start, used := time.Now(), m.cpuTime()
			for i := range updates {
				s.openPort(ctx, b, 8001+i)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(time.Since(start).Seconds()/updates, "s/update")
			b.ReportMetric(float64((m.cpuTime()-used).Milliseconds())/updates/float64(c.nodes), "CPU-ms/node(<1.5x-of-25)")
			s.checkRules(ctx, b, c.network == "private")
		})
	}
}

func (r *runner) installCluster(ctx context.Context, private bool) error {
	if err := r.addAccounts(ctx); err != nil {
		return err
	}
	if _, err := r.createCluster(ctx); err != nil {
		return err
	}
	if private {
		if err := r.addPrivateNetwork(ctx); err != nil {
			return err
		}
	}

	// On a small machine, hundreds of parallel installs miss their timeouts, which run ten times faster.
	for batch := range slices.Chunk(r.inventory.machines, 50) {
		var operations []client.Operation
		for _, m := range batch {
			op, err := r.client.InstallServer(ctx, m.Name, client.InstallOptions{})
			if err != nil {
				return err
			}
			operations = append(operations, op)
		}
		if err := r.waitForOperations(ctx, operations); err != nil {
			return err
		}
	}
	return nil
}

// privateNetworkPatch puts all nodes into one VLAN. Only the simulator has one of this size, and for Cloud servers.
const privateNetworkPatch = `machine:
  network:
    interfaces:
      - deviceSelector: {physical: true}
        dhcp: true
        vlans: [{vlanId: 4000, mtu: 1400, addresses: ["${private_ip}/16"]}]
`

// Flannel would otherwise use the interface of the default route.
const privateFlannelPatch = `apiVersion: v1alpha1
kind: KubeFlannelCNIConfig
extraArgs: [--iface-can-reach=10.0.0.1]
`

func (r *runner) addPrivateNetwork(ctx context.Context) error {
	if _, err := r.client.UpdateCluster(ctx, clusterName, client.ClusterChange{PrivateNetwork: new("10.0.0.0/16")}); err != nil {
		return err
	}
	for i, m := range r.inventory.machines {
		address := fmt.Sprintf("10.0.%d.%d", i/250, i%250+2)
		if _, err := r.client.AssignServer(ctx, m.Name, client.AssignmentChange{PrivateIP: &address}); err != nil {
			return err
		}
	}
	layer := client.LayerRef{Scope: "cluster", Owner: clusterName}
	for _, p := range []client.Patch{
		{Name: "vlan", Text: privateNetworkPatch},
		{Name: "flannel", Text: privateFlannelPatch, Role: "controlplane"},
	} {
		if _, err := r.client.AddPatch(ctx, layer, client.NewPatch{Patch: p}); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) openPort(ctx context.Context, b *testing.B, port int) {
	b.Helper()
	settings := client.FirewallSettings{On: true, TalosOnly: true, Ports: []string{fmt.Sprint(port, " on all")}}
	op, err := r.client.SetFirewall(ctx, clusterName, settings)
	if err == nil {
		op, err = r.client.WaitOperation(ctx, op.ID, nil)
	}
	if err != nil || op.Err() != nil {
		b.Fatal(err, op.Err())
	}
}

// checkRules fails unless all nodes have their rules, and these name each node only without a private network.
func (r *runner) checkRules(ctx context.Context, b *testing.B, private bool) {
	b.Helper()
	if f, err := r.client.Firewall(ctx, clusterName); err != nil || f.State != client.FirewallOn {
		b.Errorf("the firewall is %s: %v, %v", f.State, f.Nodes, err)
	}
	config, err := r.client.MachineConfig(ctx, "worker-2", false)
	if sources := strings.Count(config.YAML, "subnet: "); err != nil || (sources < r.opts.Servers) != private {
		b.Errorf("the rules have %d sources, %v", sources, err)
	}
}
