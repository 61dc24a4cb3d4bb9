package health

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// accessFaults reports access grants that expire soon, and an unfinished CA rotation.
func accessFaults(ctx context.Context, r *operation.Runner, cluster fleet.Cluster) (all []fleet.Fault, err error) {
	grants, err := r.Store.Grants(ctx, cluster.ID)
	if err != nil {
		return nil, err
	}
	for _, g := range grants {
		left, warnBefore := g.ExpiresAt.Sub(r.Now()), min(fleet.GrantRenewalWindow, g.ExpiresAt.Sub(g.At)/4)
		if g.IsDismissed || left <= 0 || left > warnBefore || g.ExpiresAt.Sub(g.At) < minGrantForWarning {
			continue
		}
		all = append(all, fleet.Fault{
			Check:  fleet.FaultAccess + " " + g.ID,
			Reason: fmt.Sprintf("the %sconfig of %s expires on %s", map[fleet.API]string{fleet.TalosAPI: "talos", fleet.KubernetesAPI: "kube"}[g.API], g.Holder, g.ExpiresAt.UTC().Format(time.DateOnly)),
			Hint: fleet.Advicef("renew the certificate in the file that %s got on %s: %s. If the file is no longer used: %s",
				g.Holder, g.At.UTC().Format(time.DateOnly), fleet.Command("cluster access", "renew", cluster.Name, "FILE"),
				fleet.Command("cluster access", "dismiss", cluster.Name, g.ID)),
		})
	}

	rotationFaults, err := caRotationFaults(ctx, r, cluster)
	return append(all, rotationFaults...), err
}

// minGrantForWarning is the shortest grant whose expiry causes a warning. Shorter ones are meant to expire.
const minGrantForWarning = 7 * 24 * time.Hour
