package balancer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// update reads the load balancer, changes its targets, and stores the outcome.
func (b *balancerRound) update(ctx context.Context) error {
	err := b.changeTargets(ctx)
	if ctx.Err() != nil || fleet.KindOf(err) == fleet.Conflict {
		return err
	}
	problem := ""
	if err != nil {
		problem = err.Error()
	}
	if fleet.KindOf(err) == fleet.Refused && fleet.HintOf(err) != "" {
		problem += ": " + fleet.HintOf(err)
	}
	b.status.Health = b.status.Health.WithResult(problem, b.Now())
	return cmp.Or(b.save(ctx), err)
}

func (b *balancerRound) changeTargets(ctx context.Context) error {
	link := b.cluster.Cloud.Balancer
	driver, err := b.NetworkDriver(ctx, link.AccountID)
	if err != nil {
		return fmt.Errorf("the account of load balancer %s: %w", b.cluster.LoadBalancer, err)
	}
	balancer, err := driver.LoadBalancer(ctx, link.ID)
	if fleet.KindOf(err) == fleet.NotFound {
		b.status.Gone, b.status.Targets, b.status.Others = true, nil, nil
		return fleet.Errorf(fleet.NotFound, "load balancer %s no longer exists", b.cluster.LoadBalancer)
	}
	if err != nil {
		return err
	}

	port, serviceErr := balancer.KubernetesService()
	b.status.Gone = false
	b.sortTargets(balancer, port)
	errs := []error{serviceErr, b.updateOldCheck(ctx, driver, balancer)}
	for _, s := range b.missing() {
		err := b.add(ctx, driver, balancer, s)
		if fleet.KindOf(err) == fleet.Conflict {
			return err
		}
		errs = append(errs, err)
	}
	for _, t := range b.surplus() {
		errs = append(errs, b.remove(ctx, driver, t))
	}
	return cmp.Or(errs...)
}

// updateOldCheck corrects the health check of a load balancer that the manager has created, unless a user has changed it.
func (b *balancerRound) updateOldCheck(ctx context.Context, driver provider.NetworkDriver, balancer provider.LoadBalancer) error {
	i := slices.IndexFunc(balancer.Services, func(s provider.BalancerService) bool {
		return s.HasOldCheck && s.TargetPort == provider.KubernetesPort
	})
	if i < 0 {
		return nil
	}
	orders, err := b.Store.ResourceOrders(ctx, b.cluster.ID)
	isOurs := func(o fleet.ResourceOrder) bool { return o.Kind == fleet.BalancerOrder && o.ProviderID == balancer.ID }
	if !slices.ContainsFunc(orders, isOurs) {
		return err
	}
	if err := driver.UpdateAPICheck(ctx, balancer.ID, balancer.Services[i].ListenPort); err != nil {
		return err
	}
	return b.auditTarget(ctx, "load balancer "+balancer.Name+" now checks /readyz")
}

// sortTargets records the balancer's targets. Ours are those that we added, and those of the cluster's control planes.
func (b *balancerRound) sortTargets(balancer provider.LoadBalancer, port int) {
	known := b.status.Targets
	for _, s := range b.planes {
		for _, address := range []fleet.TargetAddress{b.targetAddress(balancer, s), {IP: s.IPv4}} {
			known = append(known, fleet.BalancerTarget{ServerID: s.ID, Name: s.Hostname(), TargetAddress: address})
		}
	}

	b.status.Targets, b.status.Others = nil, nil
	for _, t := range balancer.Targets {
		i := slices.IndexFunc(known, func(k fleet.BalancerTarget) bool { return k.TargetAddress == t.TargetAddress })
		switch {
		case t.Selector != "":
			b.status.Others = append(b.status.Others, "label "+t.Selector)
		case i < 0:
			b.status.Others = append(b.status.Others, cmp.Or(t.IP, "server "+t.ProviderID))
		default:
			known[i].Health, known[i].Reason = cmp.Or(t.Health[port], fleet.TargetUnknown), t.Reason[port]
			b.status.Targets = append(b.status.Targets, known[i])
		}
	}
	slices.SortFunc(b.status.Targets, func(x, y fleet.BalancerTarget) int { return fleet.CompareNames(x.Name, y.Name) })
}

// targetAddress returns how the balancer names a server. A dedicated one is reached privately if its vSwitch is part of the network.
func (b *balancerRound) targetAddress(balancer provider.LoadBalancer, s fleet.Server) fleet.TargetAddress {
	if s.Provider == fleet.HetznerCloud {
		return fleet.TargetAddress{ProviderID: s.ProviderID}
	}
	link := b.cluster.Cloud.Network
	network, networkErr := netip.ParsePrefix(link.Range)
	ip, ipErr := netip.ParseAddr(s.Assignment.PrivateIP)
	if errors.Join(networkErr, ipErr) == nil && network.Contains(ip) && isInNetwork(balancer, link.ID) {
		return fleet.TargetAddress{IP: ip.String()}
	}
	return fleet.TargetAddress{IP: s.Address()}
}

func isInNetwork(balancer provider.LoadBalancer, networkID string) bool {
	return slices.ContainsFunc(balancer.Networks, func(a provider.Attachment) bool { return a.NetworkID == networkID })
}

func (b *balancerRound) add(ctx context.Context, driver provider.NetworkDriver, balancer provider.LoadBalancer, s fleet.Server) error {
	if s.Provider == fleet.HetznerCloud && s.AccountID != b.cluster.Cloud.Balancer.AccountID {
		return fleet.Errorf(fleet.Refused, "%s is not in the same project as load balancer %s", s.Name, balancer.Name)
	}
	private, err := sharesNetwork(ctx, driver, balancer, s)
	if err != nil {
		return err
	}

	// Stored first, so that it counts as ours whatever happens to the call.
	target := fleet.BalancerTarget{ServerID: s.ID, Name: s.Hostname(), TargetAddress: b.targetAddress(balancer, s)}
	b.status.Targets = append(b.status.Targets, target)
	if err := b.save(ctx); err != nil {
		return err
	}
	if err := driver.AddTarget(ctx, balancer.ID, target.TargetAddress, private); err != nil {
		return fmt.Errorf("%s is not in load balancer %s: %w", s.Name, balancer.Name, err)
	}
	b.status.Targets[len(b.status.Targets)-1].Health = fleet.TargetUnknown
	return b.auditTarget(ctx, "added "+target.Name+" to load balancer "+balancer.Name)
}

// sharesNetwork reports whether a Cloud server is in a network of the balancer, and its node uses its address there.
func sharesNetwork(ctx context.Context, driver provider.NetworkDriver, balancer provider.LoadBalancer, s fleet.Server) (bool, error) {
	if s.Provider != fleet.HetznerCloud || len(balancer.Networks) == 0 {
		return false, nil
	}
	attachments, err := driver.Attachments(ctx, s.ProviderID)
	return slices.ContainsFunc(attachments, func(a provider.Attachment) bool {
		return isInNetwork(balancer, a.NetworkID) && (s.HasAddress(a.IP) || s.Observed != nil && slices.Contains(s.Observed.Addresses, a.IP))
	}), err
}

func (b *balancerRound) remove(ctx context.Context, driver provider.NetworkDriver, t fleet.BalancerTarget) error {
	if err := driver.RemoveTarget(ctx, b.status.ID, t.TargetAddress); err != nil {
		return fmt.Errorf("%s is still in load balancer %s: %w", t.Name, b.cluster.LoadBalancer, err)
	}
	b.status.Targets = slices.DeleteFunc(b.status.Targets, func(other fleet.BalancerTarget) bool { return other.TargetAddress == t.TargetAddress })
	return b.auditTarget(ctx, fmt.Sprintf("removed %s from load balancer %s: %s", t.Name, b.cluster.LoadBalancer, b.reasonToRemove(t)))
}

func (b *balancerRound) auditTarget(ctx context.Context, text string) error {
	return b.Audit(ctx, balancerActor, "cluster.balancer", "cluster", b.cluster.ID, text)
}
