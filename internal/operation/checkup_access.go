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
func (o *Runner) accessEnds(ctx context.Context, cluster fleet.Cluster) (all []fleet.Trouble, err error) {
	grants, err := o.Store.Grants(ctx, cluster.ID)
	if err != nil {
		return nil, err
	}
	for i, g := range grants { // the newest first
		later := slices.ContainsFunc(grants[:i], func(o fleet.Grant) bool { return o.For == g.For && o.Opens == g.Opens && slices.Equal(o.As, g.As) })
		left, soon := g.Until.Sub(o.Now()), min(fleet.GrantEndsSoon, g.Until.Sub(g.At)/4)
		if later || left <= 0 || left > soon || g.Until.Sub(g.At) < shortAccess {
			continue
		}
		all = append(all, fleet.Trouble{
			Check: fmt.Sprintf("%s %s of %s as %s", fleet.TroubleAccess, g.Opens, g.For, strings.Join(g.As, ", ")),
			Why:   fmt.Sprintf("the %sconfig of %s ends on %s", map[fleet.API]string{fleet.TalosAPI: "talos", fleet.KubernetesAPI: "kube"}[g.Opens], g.For, g.Until.UTC().Format(time.DateOnly)),
			Hint:  fleet.Advise("put a new certificate into the file that %s has: %s", g.For, fleet.Do("cluster access", "renew", cluster.Name, "FILE")),
		})
	}

	half, err := o.halfExchanged(ctx, cluster)
	return append(all, half...), err
}

// shortAccess is access that is meant to end: nobody is told of that before.
const shortAccess = 7 * 24 * time.Hour
