package health

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// manifestCheck is the part of a ClusterReport that covers inline manifests.
type manifestCheck struct {
	faults   []fleet.Fault
	complete bool
}

// checkManifests queries every running control plane, because their machine configs may differ.
func checkManifests(ctx context.Context, r *operation.Runner, cluster fleet.Cluster, report ClusterReport) manifestCheck {
	checked, failed := false, false
	for _, n := range report.controlPlanes() {
		if n.Problem != "" || n.Etcd != "Running" || report.Kubernetes.Problem != "" {
			continue
		}
		status, err := r.InspectManifests(ctx, cluster, n.Server)
		if status.Failure != "" {
			hint := fleet.Advicef("fix or remove its patch, then: %s", fleet.Command("cluster apply", cluster.Name))
			return manifestCheck{faults: []fleet.Fault{{Check: fleet.FaultManifest, Reason: status.Failure, Hint: hint}}}
		}
		checked, failed = true, failed || err != nil
	}
	return manifestCheck{complete: checked && !failed}
}
