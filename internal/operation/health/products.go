package health

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// productFaults warns of the products that a cluster would order again, and whose end Hetzner has announced. It reads the
// cached prices.
func productFaults(ctx context.Context, r *operation.Runner, c fleet.Cluster) ([]fleet.Fault, error) {
	bills, err := r.Store.Bills(rights.Unscoped(ctx))
	if err != nil || len(bills) == 0 {
		return nil, err
	}
	pools, err := r.Store.WorkerGroups(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, WithoutFacts: true})
	if err != nil {
		return nil, err
	}

	var all []fleet.Fault
	check := func(user, accountID, product, location string, hint fleet.Advice) bool {
		end, isAnnounced := bills[accountID].Prices.Ends[product][location]
		if !isAnnounced {
			return false
		}
		if location != "" {
			product += " in " + location
		}
		all = append(all, fleet.Fault{
			Check: fleet.FaultProduct + " " + user, Hint: hint,
			Reason: fmt.Sprintf("%s uses %s, which cannot be ordered after %s", user, product, end.UTC().Format(time.DateOnly)),
		})
		return true
	}
	for _, pool := range pools {
		hint := fleet.Advicef("choose another type: %s", pool.Command("scale", c.Name, "--type", "TYPE"))
		for _, location := range pool.Locations {
			if check("node pool "+pool.Name, pool.AccountID, pool.Type, location, hint) {
				break
			}
		}
	}
	for _, s := range servers {
		if s.Provider == fleet.HetznerCloud && s.Assignment.Role == fleet.ControlPlane {
			check("control plane "+s.Name, s.AccountID, s.Product, s.Location,
				fleet.Advicef("it keeps running. Choose another type for its replacement: %s", fleet.Command("server types", "")))
		}
	}
	orders, err := r.Store.ResourceOrders(ctx, c.ID)
	for _, o := range orders {
		if o.Kind == fleet.BalancerOrder && o.ProviderID == c.Cloud.Balancer.ID {
			check("load balancer "+o.Name, o.AccountID, provider.BalancerType, "",
				fleet.Advicef("it keeps running. To create one after that day, upgrade Talos Manager"))
		}
	}
	return all, err
}
