package firewalls

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	// maxRobotBatch limits the servers that change at once. Each poll of each takes one of Robot's 500 calls an hour.
	maxRobotBatch = 10

	robotPollInterval       = 15 * time.Second
	cloudPollInterval       = 3 * time.Second
	providerFirewallTimeout = 10 * time.Minute
)

// providerGroup holds servers of one account, with records of one cluster, that a driver handles in one call.
type providerGroup struct {
	Servers []fleet.Server
	Records []store.ProviderFirewall
}

// Names returns the servers' names for a message.
func (g providerGroup) Names() string {
	names := fleet.ServerNames(g.Servers)
	return fleet.JoinTruncated(names, 5)
}

// IsRobot reports whether the servers are dedicated ones.
func (g providerGroup) IsRobot() bool { return g.Servers[0].Provider == fleet.HetznerRobot }

func (g providerGroup) providerIDs() []string {
	return lists.Map(g.Servers, func(s fleet.Server) string { return s.ProviderID })
}

// groupFirewalls groups records by account, cluster and key.
func (o *Operations) groupFirewalls(ctx context.Context, records []store.ProviderFirewall, key func(store.ProviderFirewall) string) (groups []providerGroup, err error) {
	index := map[[3]string]int{}
	for _, record := range records {
		s, err := o.Store.Server(ctx, record.ServerID)
		if err != nil {
			return nil, err
		}
		k := [3]string{s.AccountID, record.ClusterID, key(record)}
		if _, ok := index[k]; !ok {
			index[k], groups = len(groups), append(groups, providerGroup{})
		}
		g := &groups[index[k]]
		g.Servers, g.Records = append(g.Servers, s), append(g.Records, record)
	}
	return groups, nil
}

func (o *Operations) firewallDriver(ctx context.Context, g providerGroup) (provider.FirewallDriver, error) {
	driver, err := o.Drivers.Driver(ctx, g.Servers[0].AccountID)
	if err != nil {
		return nil, err
	}
	if d, ok := driver.(provider.FirewallDriver); ok {
		return d, nil
	}
	return nil, fleet.Errorf(fleet.Invalid, "the provider of %s has no firewall", g.Names())
}

// readProviderFirewalls asks the provider for the firewalls of a group, by provider ID. It leaves out servers that are gone.
func (o *Operations) readProviderFirewalls(ctx context.Context, g providerGroup) (map[string]provider.FirewallState, error) {
	driver, err := o.firewallDriver(ctx, g)
	if err != nil {
		return nil, err
	}
	states, err := driver.Firewalls(ctx, g.Records[0].ClusterID, g.providerIDs())
	return states, o.explainFirewallError(ctx, g, err)
}

// sendProviderFirewall gives a group a firewall. It returns a workflow.Pause until that is in effect.
func (o *Operations) sendProviderFirewall(ctx context.Context, g providerGroup, f provider.Firewall) error {
	driver, err := o.firewallDriver(ctx, g)
	if err != nil {
		return err
	}
	err = driver.SetFirewall(ctx, g.Records[0].ClusterID, g.providerIDs(), f)
	if errors.Is(err, provider.ErrFirewallPending) {
		return o.providerFirewallPause(g)
	}
	return o.explainFirewallError(ctx, g, err)
}

// providerFirewallPause waits for the provider to finish a change.
func (o *Operations) providerFirewallPause(g providerGroup) *workflow.Pause {
	name, interval := "Hetzner Cloud", cloudPollInterval
	if g.IsRobot() {
		name, interval = "Robot", robotPollInterval
	}
	return o.Wait(name+" to change the firewall of "+g.Names(), interval)
}

// withProviderTimeout limits a pause for a provider. Other errors pass through.
func (o *Operations) withProviderTimeout(err error) error {
	if pause, ok := errors.AsType[*workflow.Pause](err); ok {
		return pause.WithTimeout(o.Paced(providerFirewallTimeout)).WithHint("check the server's firewall at Hetzner, and https://status.hetzner.com")
	}
	return err
}

// explainFirewallError names the servers, and offers the way around a provider that refuses.
func (o *Operations) explainFirewallError(ctx context.Context, g providerGroup, err error) error {
	if err == nil {
		return nil
	}
	kind := fleet.KindOf(err)
	c, clusterErr := o.Store.Cluster(ctx, g.Records[0].ClusterID)
	if clusterErr != nil || kind != fleet.Forbidden && kind != fleet.Invalid && kind != fleet.NotFound {
		return fmt.Errorf("provider firewall of %s: %w", g.Names(), err)
	}
	return fleet.Errorf(kind, "provider firewall of %s: %w", g.Names(), err).WithCause(fleet.CauseOf(err)).WithHint("%s. Or use only the Talos firewall: %s",
		cmp.Or(fleet.HintOf(err), "check it at Hetzner"), fleet.Command("cluster firewall", c.Name, "on", "--talos-only"))
}

// RestoreProviderFirewalls gives servers the firewall that they had before the manager's first change, and deletes their records. It
// returns a workflow.Pause until all have it.
func (o *Operations) RestoreProviderFirewalls(ctx context.Context, records []store.ProviderFirewall) error {
	records = slices.Clone(records)
	for i := range records {
		if f := &records[i]; f.Hash != "" || f.Change != nil { // the server may become a member again before this is over
			f.Hash, f.Change = "", nil
			if err := o.Store.SaveProviderFirewall(ctx, f); err != nil {
				return err
			}
		}
	}
	return o.sendStored(ctx, records, func(f store.ProviderFirewall) provider.Firewall { return f.Original },
		func(f store.ProviderFirewall) error { return o.Store.RemoveProviderFirewall(ctx, f) })
}

// takeBackProviderFirewalls sends the old rules of each unfinished change again. It returns a workflow.Pause until all are in effect.
func (o *Operations) takeBackProviderFirewalls(ctx context.Context, records []store.ProviderFirewall) error {
	records = slices.DeleteFunc(slices.Clone(records), func(f store.ProviderFirewall) bool { return f.Change == nil })
	for i := range records {
		if f := &records[i]; !f.Change.TakenBack {
			f.Change.TakenBack = true
			if err := o.Store.SaveProviderFirewall(ctx, f); err != nil {
				return err
			}
		}
	}
	return o.sendStored(ctx, records, func(f store.ProviderFirewall) provider.Firewall { return f.Change.Old }, func(f store.ProviderFirewall) error {
		if f.Change.Old.Hash() == f.Original.Hash() {
			return o.Store.RemoveProviderFirewall(ctx, f)
		}
		f.Change = nil
		return o.Store.SaveProviderFirewall(ctx, &f)
	})
}

// sendStored sends each server a firewall from its record, and calls done once that is in effect. One account's failure does not
// hold up the others.
func (o *Operations) sendStored(ctx context.Context, records []store.ProviderFirewall, pick func(store.ProviderFirewall) provider.Firewall, done func(store.ProviderFirewall) error) error {
	groups, err := o.groupFirewalls(ctx, records, func(f store.ProviderFirewall) string { return fmt.Sprint(pick(f)) })
	if err != nil {
		return err
	}

	var pause, failure error
	for _, g := range groups {
		isCut := g.IsRobot() && len(g.Servers) > maxRobotBatch
		if isCut {
			g = providerGroup{g.Servers[:maxRobotBatch], g.Records[:maxRobotBatch]}
		}
		err := o.sendProviderFirewall(ctx, g, pick(g.Records[0]))
		for _, record := range g.Records {
			if err != nil {
				break
			}
			if err = done(record); fleet.KindOf(err) == fleet.Conflict { // the reconciler of some replica was faster
				err = o.providerFirewallPause(g)
			}
		}
		switch {
		case isPause(err):
			if pause == nil {
				pause = o.withProviderTimeout(err)
			}
		case err != nil:
			failure = cmp.Or(failure, err)
		case isCut: // without a timeout, so that the next batch gets its own
			pause = workflow.Wait("the next servers", time.Millisecond)
		}
	}
	return cmp.Or(pause, failure)
}

// isPause reports whether err only asks to be called again.
func isPause(err error) bool {
	_, ok := errors.AsType[*workflow.Pause](err)
	return ok
}
