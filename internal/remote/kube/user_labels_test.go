package kube

import (
	"maps"
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A replacement node inherits the labels that users set, but not labels derived from the machine.
func TestUserLabelsExcludeSystemLabels(t *testing.T) {
	t.Parallel()
	n := Node{Labels: map[string]string{
		"disk": "ssd", "example.com/team": "a", "node-role.kubernetes.io/db": "", "node-role.kubernetes.io/control-plane": "", "kubernetes.io/hostname": "w1",
		"topology.kubernetes.io/zone": "fsn1", "beta.kubernetes.io/arch": "amd64", "extensions.talos.dev/nut": "1", "csi.hetzner.cloud/location": "fsn1",
	}, Taints: []fleet.Taint{{Key: "db", Effect: fleet.NoSchedule}, {Key: "node.kubernetes.io/unreachable", Effect: fleet.NoExecute}}}
	labels, taints := n.UserLabelsAndTaints()
	if got := slices.Sorted(maps.Keys(labels)); !slices.Equal(got, []string{"disk", "example.com/team", "node-role.kubernetes.io/db"}) || len(taints) != 1 || len(n.Labels) != 9 {
		t.Errorf("given: %v, %v", got, taints)
	}

	next := Node{Labels: map[string]string{"disk": "hdd"}}
	labels, taints = next.MissingLabelsAndTaints(labels, taints)
	if _, has := labels["disk"]; has || len(labels) != 2 || len(taints) != 1 {
		t.Errorf("it lacks %v, %v", labels, taints)
	}
}
