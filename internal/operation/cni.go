package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// WaitForKubernetesStep is the step of an install that waits for its node to be Ready.
const WaitForKubernetesStep = "wait for Kubernetes"

// NoCNIOutcome is the outcome of an operation whose node works, but is not Ready until the user acts.
// It is stored and compared, so its text must not change.
const NoCNIOutcome = "Install your CNI now"

// WaitForReadyOrNoCNI is like WaitForReady, but also ends if the node only lacks a CNI that the user has yet to install.
// It then tells the user, and returns true.
func (r *Runner) WaitForReadyOrNoCNI(
	ctx context.Context, run *workflow.Run, s fleet.Server, notReadyReason func(context.Context, fleet.Server) (string, error),
) (awaitsCNI bool, err error) {
	err = r.WaitForReady(ctx, run, s, func(ctx context.Context, s fleet.Server) (string, error) {
		why, err := notReadyReason(ctx, s)
		awaitsCNI = err == nil && why == fleet.NoCNIReason
		return why, err
	})
	if !awaitsCNI {
		return false, err
	}

	c, err := r.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return false, err
	}
	run.Warn(ctx, "node %s stays NotReady because %s: %s", s.Hostname(), fleet.NoCNIReason, InstallCNIHint(c.Name).Text)
	run.SetOutcome(NoCNIOutcome)
	return true, nil
}

// InstallCNIHint tells the user to install a CNI.
func InstallCNIHint(cluster string) fleet.Advice {
	return fleet.Advicef("install your CNI now. For a kubeconfig: %s", fleet.Command("cluster kubeconfig", cluster, "--merge"))
}

// JoinFacts returns what a server's saved machine config says about joining its cluster.
func (r *Runner) JoinFacts(ctx context.Context, serverID string) (machineconfig.JoinFacts, error) {
	s, err := r.Store.Server(ctx, serverID) // lists lack the hardware facts that patches may use
	if err != nil {
		return machineconfig.JoinFacts{}, err
	}
	rendered, err := r.Renderer.MachineConfigUnchecked(ctx, s)
	if err != nil {
		return machineconfig.JoinFacts{}, err
	}
	return machineconfig.ReadJoinFacts(rendered.YAML)
}
