package operation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// accessEnds says whose access to a cluster ends soon, and whether its authorities are half exchanged.
func (o *Runner) accessEnds(ctx context.Context, cluster fleet.Cluster) (all []fleet.Fault, err error) {
	grants, err := o.Store.Grants(ctx, cluster.ID)
	if err != nil {
		return nil, err
	}
	for i, g := range grants { // the newest first
		later := slices.ContainsFunc(grants[:i], func(o fleet.Grant) bool {
			return o.Holder == g.Holder && o.API == g.API && slices.Equal(o.Roles, g.Roles)
		})
		left, soon := g.ExpiresAt.Sub(o.Now()), min(fleet.GrantRenewalWindow, g.ExpiresAt.Sub(g.At)/4)
		if later || left <= 0 || left > soon || g.ExpiresAt.Sub(g.At) < shortAccess {
			continue
		}
		all = append(all, fleet.Fault{
			Check:  fmt.Sprintf("%s %s of %s as %s", fleet.FaultAccess, g.API, g.Holder, strings.Join(g.Roles, ", ")),
			Reason: fmt.Sprintf("the %sconfig of %s ends on %s", map[fleet.API]string{fleet.TalosAPI: "talos", fleet.KubernetesAPI: "kube"}[g.API], g.Holder, g.ExpiresAt.UTC().Format(time.DateOnly)),
			Hint:   fleet.Advicef("put a new certificate into the file that %s has: %s", g.Holder, fleet.Command("cluster access", "renew", cluster.Name, "FILE")),
		})
	}

	half, err := o.halfExchanged(ctx, cluster)
	return append(all, half...), err
}

// shortAccess is access that is meant to end: nobody is told of that before.
const shortAccess = 7 * 24 * time.Hour
