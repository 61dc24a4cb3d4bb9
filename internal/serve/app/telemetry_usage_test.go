package app

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
)

// saveSamples gives worker-1 a sample in which all values differ.
func saveSamples(t *testing.T, a *App) {
	s, err := a.Store.Server(t.Context(), "worker-1")
	if err != nil {
		t.Fatal(err)
	}
	from := func(n float64) client.ResourceUsage {
		return client.ResourceUsage{Used: &n, Requested: new(n + 1), Capacity: new(n + 2)}
	}
	u := client.Usage{CPU: from(0), Memory: from(3), Disk: from(6), Received: new(9.0), Sent: new(10.0), Pods: new(11)}
	err = a.Store.SaveUsage(t.Context(), s.Assignment.ClusterID, time.Now(), map[string]usage.Sample{s.ID: {Usage: u}})
	if err != nil {
		t.Fatal(err)
	}
}

func TestMetricsHaveTheUsageOfSampledNodesOnly(t *testing.T) {
	text := scrapeMetrics(t)
	for value, name := range []string{
		"cpu_used_cores", "cpu_requested_cores", "cpu_capacity_cores",
		"memory_used_bytes", "memory_requested_bytes", "memory_capacity_bytes",
		"disk_used_bytes", "disk_requested_bytes", "disk_capacity_bytes",
		"network_receive_bytes_per_second", "network_transmit_bytes_per_second", "pods",
	} {
		name = "\ntalos_manager_node_" + name
		want := fmt.Sprintln(name+`{cluster="demo",node="worker-1",role="worker"}`, value)
		if n := strings.Count(text, name); n != 1 || !strings.Contains(text, want) {
			t.Errorf("got %d series, want only %s", n, want)
		}
	}
}
