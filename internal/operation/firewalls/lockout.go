package firewalls

import (
	"bytes"
	"context"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// BlockedAddress returns a new address of the manager that the rules on a node do not admit, or an invalid one.
func (p *Plan) BlockedAddress(m Member) netip.Addr {
	return firewall.BlockedAddress(p.unproven, m.Server, p.Record.Ingress)
}

// Lockout returns the address at which the nodes' rules lock the manager out. It is invalid while the health check
// reaches a control plane.
func (p *Plan) Lockout() netip.Addr {
	for _, m := range p.Members {
		if a := p.BlockedAddress(m); a.IsValid() && p.Cluster.Health.Talos.Failing() {
			return a
		}
	}
	return netip.Addr{}
}

// lockoutError explains why the manager reaches no node from an address.
func lockoutError(address netip.Addr) error {
	return fleet.Errorf(fleet.Refused, "the firewall rules on the nodes do not allow the manager's new address %s", address).
		WithHint(`run the manager at an allowed address, or see "Recover from a lockout" in docs/guides/firewall.md`)
}

// CheckAdmitsManager refuses to install a server whose ingress rules would close the Talos API to this replica.
func (o *Operations) CheckAdmitsManager(ctx context.Context, s fleet.Server) error {
	record, err := o.Store.Firewall(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	if record.Settings.On {
		return o.checkFirewallAdmitsManager(ctx, s, record)
	}

	cfg, err := o.Renderer.MachineConfig(ctx, s)
	if fleet.KindOf(err) == fleet.Invalid { // it needs facts that the install reads later
		return nil
	}
	isBeingTurnedOff := cfg.Input.Ingress.Hash != ""
	if err != nil || isBeingTurnedOff || !bytes.Contains(cfg.YAML, []byte("kind: Network")) {
		return err
	}
	source, err := o.sourceAddress(ctx, s)
	if err != nil || !machineconfig.BlocksTalosAPI(cfg.YAML, source) {
		return err
	}
	reason := "they were generated for another manager"
	if source.IsValid() {
		reason = "they close port 50000 to " + source.String()
	}
	return fleet.Errorf(fleet.Refused, "the ingress rules in the patches of %s would lock the manager out: %s", s.Name, reason).
		WithHint("correct the patch, or let the manager generate the rules: %s", fleet.Command("cluster firewall", cfg.Cluster.Name, "on"))
}

func (o *Operations) checkFirewallAdmitsManager(ctx context.Context, s fleet.Server, record fleet.Firewall) error {
	source, err := o.sourceAddress(ctx, s)
	if err != nil || !source.IsValid() {
		return err
	}
	if hasRules := record.Ingress.ControlPlanes.Hash != ""; hasRules && firewall.AdmitsManager(record.Ingress, source) {
		return nil
	}
	plan, err := o.LoadPlan(ctx, record.ClusterID)
	switch {
	case err != nil || plan.Allows(s.Assignment.Role, fleet.TCP, firewall.TalosPort, source):
		return err
	case len(record.Settings.Manager) > 0:
		return shutOutError(plan.Cluster, source.String())
	}
	return o.MeasureManager(ctx, plan.Cluster) // the install then waits for rules with the new address
}

// sourceAddress returns the address at which a server sees this replica. It is invalid if NAT may hide it.
func (o *Operations) sourceAddress(ctx context.Context, s fleet.Server) (netip.Addr, error) {
	known, err := o.Store.ManagerAddresses(ctx, s.Assignment.ClusterID)
	local := o.localAddress(ctx, s)
	for _, a := range slices.Backward(firewall.AddressesInUse(known, o.Now())) {
		if a.Host == o.Host && a.Local == local && a.Seen.IsValid() {
			return a.Seen, nil
		}
	}

	target, _ := netip.ParseAddr(s.Address())
	isPrivate := local.IsPrivate() || netip.MustParsePrefix("100.64.0.0/10").Contains(local)
	if isSameNetwork := netip.PrefixFrom(local, local.BitLen()/2).Contains(target); isPrivate && !isSameNetwork {
		return netip.Addr{}, err
	}
	return local, err
}
