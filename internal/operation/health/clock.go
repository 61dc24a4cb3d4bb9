package health

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// clockWarning leaves some of fleet.MaxClockSkew, beyond which new certificates are refused.
const clockWarning = 3 * time.Minute

// clockFaults reports control planes whose clock differs from the manager's, because clients say only "Unauthorized" then. It
// skips those whose API certificateFaults could not reach, and marks them as unchecked in the report.
func clockFaults(ctx context.Context, r *operation.Runner, cluster fleet.Cluster, report ClusterReport) []fleet.Fault {
	found := make([][]fleet.Fault, len(report.Nodes))
	operation.ForEachParallel(len(report.Nodes), func(i int) {
		n := &report.Nodes[i]
		if n.Server.Assignment.Role != fleet.ControlPlane || n.Problem != "" {
			return
		}
		offset, known := clockOffset(ctx, r, cluster, *n)
		switch {
		case !known:
			n.Unchecked = append(n.Unchecked, fleet.FaultClock)
		case offset.Abs() > clockWarning:
			found[i] = []fleet.Fault{clockFault(n.Server, offset)}
		}
	})
	return slices.Concat(found...)
}

func clockOffset(ctx context.Context, r *operation.Runner, cluster fleet.Cluster, n operation.NodeReport) (offset time.Duration, known bool) {
	if cluster.BootstrappedAt.IsZero() || slices.Contains(n.Unchecked, fleet.FaultCertificate+" "+kubernetesService) {
		return 0, false
	}
	k, err := r.KubernetesAt(ctx, cluster, "https://"+net.JoinHostPort(n.Server.Address(), operation.APIPort))
	if err != nil {
		return 0, false
	}
	defer k.Close()
	err = r.Prober.Query(ctx, func(ctx context.Context) error {
		offset, err = k.ClockOffset(ctx)
		return err
	})
	return offset, err == nil
}

func clockFault(s fleet.Server, offset time.Duration) fleet.Fault {
	effect := "ahead of the manager's: it treats certificates as expired too early"
	if offset < 0 {
		effect = fmt.Sprintf("behind the manager's: at %s or more, it rejects new certificates", fleet.FormatDuration(fleet.MaxClockSkew))
	}
	return fleet.Fault{
		ServerID: s.ID, Node: s.Hostname(), Check: fleet.FaultClock,
		Reason: fmt.Sprintf("its clock is %s %s", fleet.FormatDuration(offset.Abs().Round(time.Minute)), effect),
		Hint:   fleet.Advicef("check the manager's clock, and whether the node reaches its time server: %s", fleet.ExternalCommand("talosctl -n %s time", s.Address())),
	}
}
