package operation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// accessFaults reports access grants that expire soon, and an unfinished CA rotation.
func (o *Runner) accessFaults(ctx context.Context, cluster fleet.Cluster) (all []fleet.Fault, err error) {
	grants, err := o.Store.Grants(ctx, cluster.ID)
	if err != nil {
		return nil, err
	}
	for i, g := range grants { // newest first
		later := slices.ContainsFunc(grants[:i], func(o fleet.Grant) bool {
			return o.Holder == g.Holder && o.API == g.API && slices.Equal(o.Roles, g.Roles)
		})
		left, soon := g.ExpiresAt.Sub(o.Now()), min(fleet.GrantRenewalWindow, g.ExpiresAt.Sub(g.At)/4)
		if later || left <= 0 || left > soon || g.ExpiresAt.Sub(g.At) < minGrantForWarning {
			continue
		}
		all = append(all, fleet.Fault{
			Check:  fmt.Sprintf("%s %s of %s as %s", fleet.FaultAccess, g.API, g.Holder, strings.Join(g.Roles, ", ")),
			Reason: fmt.Sprintf("the %sconfig of %s ends on %s", map[fleet.API]string{fleet.TalosAPI: "talos", fleet.KubernetesAPI: "kube"}[g.API], g.Holder, g.ExpiresAt.UTC().Format(time.DateOnly)),
			Hint:   fleet.Advicef("put a new certificate into the file that %s has: %s", g.Holder, fleet.Command("cluster access", "renew", cluster.Name, "FILE")),
		})
	}

	half, err := o.caRotationFaults(ctx, cluster)
	return append(all, half...), err
}

// minGrantForWarning is the shortest grant whose expiry causes a warning. Shorter ones are meant to expire.
const minGrantForWarning = 7 * 24 * time.Hour
