package operation

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// CheckCIDRChange refuses a machine config with other pod or service CIDRs than a running one, if the cluster's objects are
// not in them. It asks Kubernetes, so that a harmful change can be undone.
func CheckCIDRChange(ctx context.Context, r *Runner, c fleet.Cluster, running, wanted []byte) error {
	was, err := machineconfig.KubernetesCIDRs(running)
	if err != nil {
		return err
	}
	cidrs, err := machineconfig.KubernetesCIDRs(wanted)
	isSame := slices.Equal(was.Pods, cidrs.Pods) && slices.Equal(was.Services, cidrs.Services)
	if err != nil || isSame || c.BootstrappedAt.IsZero() {
		return err
	}

	conflict := ""
	err = QueryKubernetes(ctx, r, c.ID, func(ctx context.Context, k *kube.Cluster) (err error) {
		conflict, err = k.CIDRConflict(ctx, cidrs.Pods, cidrs.Services)
		return err
	})
	switch {
	case err != nil && c.Health.API.Failing(): // the change may be what brings the API back
		return nil
	case err != nil || conflict == "":
		return err
	}
	return fleet.Errorf(fleet.Refused, "cluster %s would not survive the new pod or service CIDRs: %s", c.Name, conflict).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
		WithHint("a running cluster can only widen its CIDRs. Find the patch, and change it back: %s",
			fleet.Command("patch list", "cluster/"+c.Name))
}
