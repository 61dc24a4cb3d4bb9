package install_test

import (
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The kubelet image cannot be pulled, and Talos gives up. The waiting step shows the node's own error.
func TestAWaitForANodeShowsItsError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		l.Machine(t, "control-plane-1").SetFaults(func(f *world.Faults) { f.KubeletPullFails = true })
		l.StartEngine(t, workflow.Options{})
		op := l.StartInstall(t, "control-plane-1")
		l.WaitForReason(t, op.ID, `the kubelet of control-plane-1 fails: Failed to run pre stage: failed to pull image "ghcr.io/siderolabs/kubelet:`)
	})
}
