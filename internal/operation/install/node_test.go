package install_test

import (
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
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
		l.WaitForReason(t, op.ID, `the kubelet on control-plane-1 is failing: Failed to run pre stage: failed to pull image "ghcr.io/siderolabs/kubelet:`)
	})
}

func TestAnInstallReportsAnUnverifiedEndpoint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const name = "control-plane-1"
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{name})
		l.StartEngineWithHook(t, verb.Install, "wait for the control plane", func(op fleet.Operation) {
			// The step records the node's version, then connects again to check the endpoint.
			l.FailDial.Store(func(string) bool {
				now, err := l.Store.Operation(t.Context(), op.ID)
				return err == nil && now.Step == "check the node" && l.Server(t, name).TalosVersion != ""
			})
		})
		l.WantOutcome(t, l.StartInstall(t, name).ID, "Installed, endpoint not verified")
	})
}
