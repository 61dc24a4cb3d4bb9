package manage

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// loadRetriedFirewallUpdates returns the failed updates that a new one is repeating. Their alerts last until one succeeds.
func loadRetriedFirewallUpdates(ctx context.Context, s *store.Store) (failed []fleet.Operation, err error) {
	active, err := s.Operations(ctx, store.OperationFilter{Kind: verb.Firewall.Kind, Active: true})
	for _, op := range active {
		before, err := s.Operations(ctx, store.OperationFilter{ClusterID: op.ClusterID, Kind: op.Kind, Before: op.ID, Limit: 1})
		if err != nil {
			return nil, err
		}
		if len(before) > 0 && before[0].State == fleet.Failed {
			failed = append(failed, before[0])
		}
	}
	return failed, err
}

// loadFirewallStates returns condition.Snapshot.Firewalls.
func loadFirewallStates(ctx context.Context, s *store.Store, now time.Time) (map[string]string, error) {
	firewalls, err := s.Firewalls(ctx)
	states := map[string]string{}
	for _, f := range firewalls {
		if f.Ingress.ControlPlanes.Hash == "" {
			continue
		}
		addresses, err := s.ManagerAddresses(ctx, f.ClusterID)
		if err != nil {
			return nil, err
		}
		states[f.ClusterID] = ""
		unproven := firewall.UnprovenAddresses(addresses, now)
		if len(unproven) == 0 {
			continue
		}
		planes, err := s.Servers(ctx, store.ServerFilter{ClusterID: f.ClusterID, Role: fleet.ControlPlane, WithoutFacts: true})
		if err != nil {
			return nil, err
		}
		for _, node := range planes {
			if a := firewall.BlockedAddress(unproven, node, f.Ingress); a.IsValid() {
				states[f.ClusterID] = a.String()
			}
		}
	}
	return states, err
}
