package usage

import (
	"cmp"

	"github.com/talos-manager/talos-manager/client"
)

// Sum adds up the samples of a cluster's nodes, and counts the nodes that did not answer. Use, requests and capacity
// of a resource cover the same nodes, so that their ratios hold while a node is down.
func Sum(nodes map[string]Sample) (sum Sample, unsampled int) {
	lacksRate := false
	for _, n := range nodes {
		lacksRate = lacksRate || n.Memory.Used != nil && n.CPU.Used == nil
		if n.Memory.Used == nil {
			unsampled++
		}
		addResource(&sum.CPU, n.CPU)
		addResource(&sum.Memory, n.Memory)
		addResource(&sum.Disk, n.Disk)
		sum.Received, sum.Sent, sum.Pods = add(sum.Received, n.Received), add(sum.Sent, n.Sent), add(sum.Pods, n.Pods)
	}
	if lacksRate { // as after a restart of the manager; the rest would pass for the whole cluster
		sum.CPU = client.ResourceUsage{}
	}
	return sum, unsampled
}

func addResource(sum *client.ResourceUsage, r client.ResourceUsage) {
	if r.Used == nil {
		return
	}
	sum.Used = add(sum.Used, r.Used)
	sum.Requested = add(sum.Requested, r.Requested)
	sum.Capacity = add(sum.Capacity, r.Capacity)
}

// add returns the sum of the known values, or nil if there is none.
func add[N int | float64](a, b *N) *N {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return new(*a + *b)
}
