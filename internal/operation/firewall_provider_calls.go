package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	// MaxRobotBatch limits the servers that change at once. Each poll of each takes one of Robot's 500 calls an hour.
	MaxRobotBatch = 10

	robotPollInterval       = 15 * time.Second
	cloudPollInterval       = 3 * time.Second
	providerFirewallTimeout = 10 * time.Minute
)

// FirewallGroup holds servers of one account, with records of one cluster, that a driver handles in one call.
type FirewallGroup struct {
	Servers []fleet.Server
	Records []store.ProviderFirewall
}

// Names returns the servers' names for a message.
func (g FirewallGroup) Names() string {
	names := make([]string, len(g.Servers))
	for i, s := range g.Servers {
		names[i] = s.Name
	}
	return fleet.JoinTruncated(names, 5)
}

// IsRobot reports whether the servers are dedicated ones.
func (g FirewallGroup) IsRobot() bool { return g.Servers[0].Provider == fleet.HetznerRobot }

func (g FirewallGroup) providerIDs() []string {
	ids := make([]string, len(g.Servers))
	for i, s := range g.Servers {
		ids[i] = s.ProviderID
	}
	return ids
}

// GroupFirewalls groups records by account, cluster and key.
func (r *Runner) GroupFirewalls(ctx context.Context, records []store.ProviderFirewall, key func(store.ProviderFirewall) string) (groups []FirewallGroup, err error) {
	index := map[[3]string]int{}
	for _, record := range records {
		s, err := r.Store.Server(ctx, record.ServerID)
		if err != nil {
			return nil, err
		}
		k := [3]string{s.AccountID, record.ClusterID, key(record)}
		if _, ok := index[k]; !ok {
			index[k], groups = len(groups), append(groups, FirewallGroup{})
		}
		g := &groups[index[k]]
		g.Servers, g.Records = append(g.Servers, s), append(g.Records, record)
	}
	return groups, nil
}

func (r *Runner) firewallDriver(ctx context.Context, g FirewallGroup) (provider.FirewallDriver, error) {
	driver, err := r.Drivers.Driver(ctx, g.Servers[0].AccountID)
	if err != nil {
		return nil, err
	}
	if d, ok := driver.(provider.FirewallDriver); ok {
		return d, nil
	}
	return nil, fleet.Errorf(fleet.Invalid, "the provider of %s has no firewall", g.Names())
}

// ReadProviderFirewalls asks the provider for the firewalls of a group, by provider ID. It leaves out servers that are gone.
func (r *Runner) ReadProviderFirewalls(ctx context.Context, g FirewallGroup) (map[string]provider.FirewallState, error) {
	driver, err := r.firewallDriver(ctx, g)
	if err != nil {
		return nil, err
	}
	states, err := driver.Firewalls(ctx, g.Records[0].ClusterID, g.providerIDs())
	return states, r.explainFirewallError(ctx, g, err)
}

// SendProviderFirewall gives a group a firewall. It returns a workflow.Pause until that is in effect.
func (r *Runner) SendProviderFirewall(ctx context.Context, g FirewallGroup, f provider.Firewall) error {
	driver, err := r.firewallDriver(ctx, g)
	if err != nil {
		return err
	}
	err = driver.SetFirewall(ctx, g.Records[0].ClusterID, g.providerIDs(), f)
	if errors.Is(err, provider.ErrFirewallPending) {
		return r.ProviderFirewallPause(g)
	}
	return r.explainFirewallError(ctx, g, err)
}

// ProviderFirewallPause waits for the provider to finish a change.
func (r *Runner) ProviderFirewallPause(g FirewallGroup) *workflow.Pause {
	name, interval := "the Cloud", cloudPollInterval
	if g.IsRobot() {
		name, interval = "Robot", robotPollInterval
	}
	return workflow.Wait(name+" to change the firewall of "+g.Names(), r.Paced(interval))
}

// WithProviderTimeout limits a pause for a provider. Other errors pass through.
func (r *Runner) WithProviderTimeout(err error) error {
	if pause, ok := errors.AsType[*workflow.Pause](err); ok {
		return pause.WithTimeout(r.Paced(providerFirewallTimeout)).WithHint("look at the server's firewall in Hetzner's console, and at https://status.hetzner.com")
	}
	return err
}

// explainFirewallError names the servers, and offers the way around a provider that refuses.
func (r *Runner) explainFirewallError(ctx context.Context, g FirewallGroup, err error) error {
	if err == nil {
		return nil
	}
	kind := fleet.KindOf(err)
	c, clusterErr := r.Store.Cluster(ctx, g.Records[0].ClusterID)
	if clusterErr != nil || kind != fleet.Forbidden && kind != fleet.Invalid && kind != fleet.NotFound {
		return fmt.Errorf("the provider's firewall of %s: %w", g.Names(), err)
	}
	return fleet.Errorf(kind, "the provider's firewall of %s: %w", g.Names(), err).WithCause(fleet.CauseOf(err)).WithHint("%s. Or use only Talos' rules: %s",
		cmp.Or(fleet.HintOf(err), "look at it in Hetzner's console"), fleet.Command("cluster firewall", c.Name, "on", "--talos-only"))
}

// RestoreProviderFirewalls gives servers the firewall that they had before the manager's first change, and deletes their records. It
// returns a workflow.Pause until all have it.
func (r *Runner) RestoreProviderFirewalls(ctx context.Context, records []store.ProviderFirewall) error {
	records = slices.Clone(records)
	for i := range records {
		if f := &records[i]; f.Hash != "" || f.Change != nil { // the server may become a member again before this is over
			f.Hash, f.Change = "", nil
			if err := r.Store.SaveProviderFirewall(ctx, f); err != nil {
				return err
			}
		}
	}
	return r.sendStored(ctx, records, func(f store.ProviderFirewall) provider.Firewall { return f.Original },
		func(f store.ProviderFirewall) error { return r.Store.RemoveProviderFirewall(ctx, f) })
}

// TakeBackProviderFirewalls sends the old rules of each unfinished change again. It returns a workflow.Pause until all are in effect.
func (r *Runner) TakeBackProviderFirewalls(ctx context.Context, records []store.ProviderFirewall) error {
	records = slices.DeleteFunc(slices.Clone(records), func(f store.ProviderFirewall) bool { return f.Change == nil })
	for i := range records {
		if f := &records[i]; !f.Change.TakenBack {
			f.Change.TakenBack = true
			if err := r.Store.SaveProviderFirewall(ctx, f); err != nil {
				return err
			}
		}
	}
	return r.sendStored(ctx, records, func(f store.ProviderFirewall) provider.Firewall { return f.Change.Old }, func(f store.ProviderFirewall) error {
		if f.Change.Old.Hash() == f.Original.Hash() {
			return r.Store.RemoveProviderFirewall(ctx, f)
		}
		f.Change = nil
		return r.Store.SaveProviderFirewall(ctx, &f)
	})
}

// sendStored sends each server a firewall from its record, and calls done once that is in effect. One account's failure does not
// hold up the others.
func (r *Runner) sendStored(ctx context.Context, records []store.ProviderFirewall, pick func(store.ProviderFirewall) provider.Firewall, done func(store.ProviderFirewall) error) error {
	groups, err := r.GroupFirewalls(ctx, records, func(f store.ProviderFirewall) string { return fmt.Sprint(pick(f)) })
	if err != nil {
		return err
	}

	var pause, failure error
	for _, g := range groups {
		isCut := g.IsRobot() && len(g.Servers) > MaxRobotBatch
		if isCut {
			g = FirewallGroup{g.Servers[:MaxRobotBatch], g.Records[:MaxRobotBatch]}
		}
		err := r.SendProviderFirewall(ctx, g, pick(g.Records[0]))
		for _, record := range g.Records {
			if err != nil {
				break
			}
			if err = done(record); fleet.KindOf(err) == fleet.Conflict { // the reconciler of some replica was faster
				err = r.ProviderFirewallPause(g)
			}
		}
		switch {
		case IsPause(err):
			pause = cmp.Or(pause, r.WithProviderTimeout(err))
		case err != nil:
			failure = cmp.Or(failure, err)
		case isCut: // without a timeout, so that the next batch gets its own
			pause = workflow.Wait("the next servers", time.Millisecond)
		}
	}
	return cmp.Or(pause, failure)
}

// IsPause reports whether err only asks to be called again.
func IsPause(err error) bool {
	_, ok := errors.AsType[*workflow.Pause](err)
	return ok
}
