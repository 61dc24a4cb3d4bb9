package demo

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// concurrentInstalls is how many servers are being installed during the measurement.
const concurrentInstalls = 500

var pages = []string{"/", "/servers", "/servers?search=worker-1&sort=-location&page=3", "/clusters/" + clusterName, "/installs"}

// BenchmarkFleet measures the release binary with 1,000, 3,000 and 10,000 servers while it installs 500 of them. The manager
// runs as a separate process on real sockets, against a simulated Hetzner at real speed.
func BenchmarkFleet(b *testing.B) {
	dir := b.TempDir()
	binary := filepath.Join(dir, "talos-manager")
	buildBinary(b, binary)
	sizes := []int{1000, 3000, 10_000}
	for b.Loop() {
		var columns [][]measurement
		for _, n := range sizes {
			columns = append(columns, measureFleet(b, binary, filepath.Join(dir, strconv.Itoa(n)), n))
		}
		fmt.Print(formatTable(fmt.Sprintf("servers (%d of them are being installed)", concurrentInstalls), sizes, columns))
	}
}

// formatTable prints a row per measurement, with the growth from the first column to the last.
func formatTable(heading string, sizes []int, columns [][]measurement) string {
	var out strings.Builder
	fmt.Fprintf(&out, "%-72s", heading)
	for _, n := range sizes {
		fmt.Fprintf(&out, "%9d", n)
	}
	out.WriteString("   growth\n")
	for i, row := range columns[0] {
		fmt.Fprintf(&out, "%-72s", row.name)
		for _, c := range columns {
			fmt.Fprintf(&out, "%9.4g", c[i].value)
		}
		fmt.Fprintf(&out, "%8.1fx\n", columns[len(columns)-1][i].value/row.value)
	}
	return out.String()
}

func measureFleet(b *testing.B, binary, dir string, servers int) []measurement {
	b.Helper()
	s, pid := startManagerProcess(b, binary, Options{Servers: servers, Speed: 1, Dir: dir})
	defer s.stop()
	ctx, cancel := context.WithTimeout(b.Context(), 20*time.Minute)
	defer cancel()
	if err := s.addAccounts(ctx); err != nil {
		b.Fatal(err)
	}
	m := &meter{b: b, pid: pid}
	m.recordCPUSeconds("assignment of all, one by one: s of processor", func() error {
		_, err := s.createCluster(ctx)
		return err
	})
	start := time.Now()
	m.recordCPUSeconds("sync: s of processor", func() error {
		_, err := s.client.SyncServers(ctx)
		return err
	})
	m.record("sync: s", time.Since(start).Seconds())
	m.recordCPUSeconds("three plans of changes for all: s of processor", func() error {
		for i := range 3 {
			if err := s.previewClusterPatch(ctx, i, servers); err != nil {
				return err
			}
		}
		return nil
	})
	all := func() error {
		l, err := s.client.Servers(ctx, client.ServerFilter{})
		if err == nil && len(l.Items) != servers {
			return fmt.Errorf("%d servers", len(l.Items))
		}
		return err
	}
	m.recordCPUPerCall("list of all: ms of processor", all)
	for _, page := range pages {
		m.recordCPUPerCall("page "+page+": ms of processor", func() error { return s.getPage(ctx, page) })
	}

	for _, v := range s.inventory.machines[:concurrentInstalls] {
		if _, err := s.client.InstallServer(ctx, v.Name, client.InstallOptions{}); err != nil {
			b.Fatal(err)
		}
	}
	m.recordMedianLatency("list of all: ms", all)
	last, times := s.inventory.machines[servers-1].Name, 0
	m.recordMedianLatency("assignment of one: ms", func() error {
		times++
		name := fmt.Sprintf("node-%d", times)
		_, err := s.client.AssignServer(ctx, last, client.AssignmentChange{Hostname: &name})
		return err
	})
	for _, page := range pages {
		m.recordMedianLatency("page "+page+": ms", func() error { return s.getPage(ctx, page) })
	}
	busy, err := s.client.Operations(ctx, client.OperationFilter{States: []string{"active"}, Kind: "server.install", Limit: 1000})
	if err != nil {
		b.Fatal(err)
	}
	if len(busy.Items) < concurrentInstalls {
		b.Errorf("only %d servers were still being installed when the last page came", len(busy.Items))
	}
	m.recordCPUPercent("installs: % of a core", 60*time.Second)
	m.recordPeakMemory("memory: MB at most (<300)")
	return m.measurements
}

// previewClusterPatch previews a change of the cluster's patches, which affects every server.
func (r *runner) previewClusterPatch(ctx context.Context, value, servers int) error {
	change := client.PlannedLayer{LayerRef: client.LayerRef{Scope: "cluster", Owner: clusterName}}
	change.Patches = []client.Patch{{Name: "more", Text: fmt.Sprintf("machine:\n  sysctls:\n    vm.swappiness: \"%d\"\n", value)}}
	p, err := r.client.Plan(ctx, client.PlanRequest{Layers: []client.PlannedLayer{change}})
	if err != nil {
		return err
	}
	changed := 0
	for _, g := range p.Groups {
		changed += len(g.Servers)
	}
	if changed != servers {
		return fmt.Errorf("the configs of %d servers change", changed)
	}
	return nil
}
