package demo

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// BenchmarkCloudProduction compares up --production with up --firewall and with up -f, for five servers. They take turns.
func BenchmarkCloudProduction(b *testing.B) {
	const rounds = 3
	binary := filepath.Join(b.TempDir(), "talos-manager")
	buildBinary(b, binary)
	servers := []string{"--type", "cpx32", "--location", "fsn1", "--count", "5"}
	clusterFile := filepath.Join(b.TempDir(), "cluster.yaml")
	text, err := exec.CommandContext(b.Context(), binary, append([]string{"up", clusterName, "--production", "--print-file"}, servers...)...).Output()
	if err := errors.Join(err, os.WriteFile(clusterFile, text, 0o600)); err != nil {
		b.Fatal(err)
	}

	for b.Loop() {
		var firewall, production, file []time.Duration
		var firewallCalls, productionCalls int
		for range rounds {
			took, calls := timeUp(b, binary, append(servers, "--firewall")...)
			firewall, firewallCalls = append(firewall, took), max(firewallCalls, calls)
			took, calls = timeUp(b, binary, append(servers, "--production", "--share-token")...)
			production, productionCalls = append(production, took), max(productionCalls, calls)
			took, _ = timeUp(b, binary, "-f", clusterFile, "--share-token", "--max-monthly", "200")
			file = append(file, took)
		}
		slices.Sort(firewall)
		slices.Sort(production)
		slices.Sort(file)
		fmt.Printf("up --firewall:   %v\nup --production: %v\nup -f:           %v\n", firewall, production, file)
		b.ReportMetric(file[rounds/2].Seconds()/production[rounds/2].Seconds(), "file-ratio(<1.1)")
		b.ReportMetric(production[rounds/2].Seconds()/firewall[rounds/2].Seconds(), "ratio(<1.3)")
		b.ReportMetric(float64(firewallCalls), "calls-firewall")
		b.ReportMetric(float64(productionCalls), "calls-production(<400)")
	}
}

// timeUp also counts the calls to the Cloud API.
func timeUp(b *testing.B, binary string, flags ...string) (took time.Duration, calls int) {
	b.Helper()
	r := startBenchRunner(b, Options{Servers: 2, Dir: b.TempDir()})
	defer r.shutdown()
	if err := r.addAccounts(b.Context()); err != nil {
		b.Fatal(err)
	}
	args := append([]string{"up", clusterName, "--yes"}, flags...)
	cmd := exec.CommandContext(b.Context(), binary, args...)
	cmd.Env = []string{"HOME=" + b.TempDir(), "TALOS_MANAGER_URL=" + r.url, "TALOS_MANAGER_TOKEN=" + r.token}

	began := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	took = time.Since(began).Round(10 * time.Millisecond)
	for _, count := range r.sim.Cloud.CallCounts(r.inventory.tokens[0]) {
		calls += count.Calls
	}
	return took, calls
}
