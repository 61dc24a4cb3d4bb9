package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// usageGauge is one figure of a node. Prometheus can sum it for a cluster.
type usageGauge struct {
	name, help string
	value      *float64 // nil: unknown
}

func usageGauges(u client.Usage) []usageGauge {
	var pods *float64
	if u.Pods != nil {
		pods = new(float64(*u.Pods))
	}
	return []usageGauge{
		{"node_cpu_used_cores", "Average busy cores between the last two samples.", u.CPU.Used},
		{"node_cpu_requested_cores", "CPU requests of a node's pods.", u.CPU.Requested},
		{"node_cpu_capacity_cores", "Logical CPUs of a node.", u.CPU.Capacity},
		{"node_memory_used_bytes", "Total memory minus available memory.", u.Memory.Used},
		{"node_memory_requested_bytes", "Memory requests of a node's pods.", u.Memory.Requested},
		{"node_memory_capacity_bytes", "Total memory of a node.", u.Memory.Capacity},
		{"node_disk_used_bytes", "Used space of a node's filesystems.", u.Disk.Used},
		{"node_disk_requested_bytes", "Ephemeral storage requests of a node's pods.", u.Disk.Requested},
		{"node_disk_capacity_bytes", "Size of a node's filesystems.", u.Disk.Capacity},
		{"node_network_receive_bytes_per_second", "Incoming traffic between the last two samples.", u.Received},
		{"node_network_transmit_bytes_per_second", "Outgoing traffic between the last two samples.", u.Sent},
		{"node_pods", "Pods on a node that have not terminated.", pods},
	}
}

// usageDescs is in the order of usageGauges.
var usageDescs = lists.Map(usageGauges(client.Usage{}), func(g usageGauge) *prometheus.Desc {
	return newDesc(g.name, g.help, "cluster", "node", "role")
})

func setUsage(set setGaugeFunc, u client.Usage, labels ...string) {
	for _, r := range []*client.ResourceUsage{&u.CPU, &u.Memory, &u.Disk} {
		if r.Used == nil { // as in usage.Sum, so that sums cover the same nodes
			*r = client.ResourceUsage{}
		}
	}
	for i, g := range usageGauges(u) {
		if g.value != nil {
			set(usageDescs[i], *g.value, labels...)
		}
	}
}
