package machineconfig

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// If several fields conflict with one document, no single field is the cause, so Talos' message decides.
func TestErrorPointsToTheFieldTalosNames(t *testing.T) {
	const (
		scheduling = "cluster:\n  allowSchedulingOnControlPlanes: true\n"
		nodeIP     = "machine:\n  kubelet:\n    nodeIP: {}\n"
		sysctls    = "apiVersion: v1alpha1\nkind: SysctlConfig\nparams: {a: b}\n---\n"
	)
	for _, c := range []struct{ why, patch, want string }{
		{"a key is a word of the message", scheduling + nodeIP + "  registries:\n    config: {}\n", "line 2, column 3: .cluster.allowSchedulingOnControlPlanes"},
		{"a value is", scheduling + nodeIP + "  sysctls: {a: v1alpha1}\n", "line 2, column 3: .cluster.allowSchedulingOnControlPlanes"},
		{"the field is in a later document", sysctls + scheduling + nodeIP, "line 6, column 3: .cluster.allowSchedulingOnControlPlanes"},
		{"a label is named like the field", "machine:\n  nodeLabels: {a: b}\n  nodeTaints: {nodeLabels: NoSchedule}\n", "line 2, column 3: .machine.nodeLabels"},
	} {
		expectError(t, c.why, newInput(t, "v1.14.1", "v1.36.3", fleet.ControlPlane, Patch{`config prod, patch "all"`, c.patch}), c.want, "")
	}
}
