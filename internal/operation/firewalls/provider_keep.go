package firewalls

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// providerCheckInterval is how often a provider is asked whether a server still has its rules. Robot is asked about one server at a
// time and about once a minute at most, which leaves most of its calls for changes.
const providerCheckInterval = time.Hour

// KeepProviderFirewalls does what no update of a cluster's firewall does. It restores the firewalls of servers that are members no
// more, goes on taking back changes of updates that have stopped, and notices rules that were changed by hand.
func (o *Operations) KeepProviderFirewalls(ctx context.Context) error {
	records, err := o.Store.ProviderFirewalls(ctx, "")
	if err != nil {
		return err
	}
	byCluster := map[string][]store.ProviderFirewall{}
	for _, f := range records {
		byCluster[f.ClusterID] = append(byCluster[f.ClusterID], f)
	}

	var former, unfinished, settled []store.ProviderFirewall
	for clusterID, records := range byCluster {
		if last, err := o.LastUpdate(ctx, clusterID); err != nil {
			return err
		} else if last.ID != "" && !last.State.IsFinal() {
			continue
		}
		members, err := o.firewallMemberIDs(ctx, clusterID)
		if err != nil {
			return err
		}
		for _, f := range records {
			switch {
			case !members[f.ServerID]:
				if keeps, err := o.guardsPrivateNetwork(ctx, f); err != nil {
					return err
				} else if !keeps {
					former = append(former, f)
				}
			case f.Change != nil:
				unfinished = append(unfinished, f)
			case f.Hash != "":
				settled = append(settled, f)
			}
		}
	}

	errs := []error{o.RestoreProviderFirewalls(ctx, former), o.takeBackProviderFirewalls(ctx, unfinished), o.checkDueFirewalls(ctx, settled)}
	return errors.Join(slices.DeleteFunc(errs, func(err error) bool { return isPause(err) || fleet.KindOf(err) == fleet.Conflict })...)
}

// guardsPrivateNetwork reports whether a former member must keep its rules. A wiped server stays attached to the
// cluster's network, and accepts a machine config from anyone. Only servers that the manager created keep them: the
// owners of others expect their own rules back.
func (o *Operations) guardsPrivateNetwork(ctx context.Context, f store.ProviderFirewall) (bool, error) {
	c, err := o.Store.Cluster(ctx, f.ClusterID)
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	if err != nil || c.Cloud.Network.ID == "" {
		return false, err
	}
	if record, err := o.Store.Firewall(ctx, c.ID); err != nil || !wantsProviderRules(record.Settings) {
		return false, err
	}
	idle := store.ServerFilter{IDs: []string{f.ServerID}, Ordered: true, States: []fleet.State{fleet.Known}}
	n, err := o.Store.CountServers(ctx, idle)
	return n > 0, err
}

// firewallMemberIDs returns the IDs of a cluster's members. It renders no config, and finds none in a cluster that is gone.
func (o *Operations) firewallMemberIDs(ctx context.Context, clusterID string) (map[string]bool, error) {
	active, err := o.activeOperationsByServer(ctx, clusterID)
	if err != nil {
		return nil, err
	}
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: clusterID, WithoutFacts: true})
	ids := map[string]bool{}
	for _, s := range servers {
		m := Member{Server: s, Operation: active[s.ID]}
		ids[s.ID] = m.belongs()
	}
	return ids, err
}

func (o *Operations) checkDueFirewalls(ctx context.Context, records []store.ProviderFirewall) error {
	interval := max(providerCheckInterval, time.Duration(len(records))*time.Minute)
	due := slices.DeleteFunc(records, func(f store.ProviderFirewall) bool { return o.Now().Sub(f.CheckedAt) < o.Paced(interval) })
	groups, err := o.groupFirewalls(ctx, due, func(store.ProviderFirewall) string { return "" })
	errs := []error{err}
	for _, g := range groups {
		if g.IsRobot() {
			g = providerGroup{g.Servers[:1], g.Records[:1]}
		}
		errs = append(errs, o.checkFirewalls(ctx, g))
	}
	return errors.Join(errs...)
}

// checkFirewalls marks the servers whose rules differ, so that an update follows. It claims the check first: other replicas then
// skip it, and a provider that refuses is not asked again at once.
func (o *Operations) checkFirewalls(ctx context.Context, g providerGroup) error {
	for i := range g.Records {
		g.Records[i].CheckedAt = o.Now()
		if err := o.Store.SaveProviderFirewall(ctx, &g.Records[i]); err != nil {
			return err
		}
	}
	states, err := o.readProviderFirewalls(ctx, g)
	if err != nil {
		return err
	}

	for i, s := range g.Servers {
		f := g.Records[i]
		state, ok := states[s.ProviderID]
		if !ok || state.Hash() == f.Hash && slices.Equal(state.Others, f.Others) {
			continue
		}
		if f.Others = state.Others; state.Hash() != f.Hash {
			f.Hash = ""
			if err := o.Audit(ctx, Actor, "server.firewall", "server", s.ID, "the firewall of "+s.Name+" was changed at its provider and is being restored"); err != nil {
				return err
			}
		}
		if err := o.Store.SaveProviderFirewall(ctx, &f); err != nil {
			return err
		}
	}
	return nil
}

// restoreIfNoMember pauses until a server is rid of rules that no update will open: those of a cluster that it is no member of, or
// whose firewall is off. They would keep the manager out of its rescue system.
func (o *Operations) restoreIfNoMember(ctx context.Context, op fleet.Operation) error {
	f, err := o.Store.ProviderFirewall(ctx, op.ServerID)
	if err != nil || f.Revision == 0 {
		return err
	}
	s, err := o.Store.Server(ctx, op.ServerID)
	if err != nil {
		return err
	}
	if m := (Member{Server: s, Operation: op}); m.belongs() && s.Assignment.ClusterID == f.ClusterID {
		if record, err := o.Store.Firewall(ctx, f.ClusterID); err != nil || record.Settings.On {
			return err
		}
	}
	return o.RestoreProviderFirewalls(ctx, []store.ProviderFirewall{f})
}

// previewRobotFirewalls looks at some of the dedicated servers that the plan changes for the first time. It refuses the plan if the
// account may not read firewalls, and notes whose own rules would be replaced.
func (o *Operations) previewRobotFirewalls(ctx context.Context, plan *Plan) error {
	all, err := o.ProviderFirewalls(ctx, *plan)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(f ProviderFirewall) bool {
		return !f.IsOn() || f.Member.Provider != fleet.HetznerRobot || f.Record.Revision > 0
	})

	asked := all[:min(len(all), maxRobotBatch)]
	if !rights.May(ctx, rights.Level{Role: rights.Administrator}, plan.Cluster.ID) { // a rollback may need Robot's few calls
		asked = nil
	}
	var names []string
	for _, f := range asked {
		states, err := o.readProviderFirewalls(ctx, providerGroup{[]fleet.Server{f.Member.Server}, []store.ProviderFirewall{{ClusterID: plan.Cluster.ID}}})
		if fleet.KindOf(err) == fleet.Forbidden {
			return fleet.Errorf(fleet.Refused, "%w", err).WithHint("%s", fleet.AdviceOf(err))
		}
		if err != nil { // the update waits for Robot, and says so
			break
		}
		if isPeoplesFirewall(states[f.Member.ProviderID].Firewall) {
			names = append(names, f.Member.Name)
		}
	}

	const replaced = "are replaced. They are restored when the firewall is disabled or the server leaves."
	if len(all) > len(asked) {
		plan.Notes = append(plan.Notes, "Any existing Robot rules on the dedicated servers "+replaced)
	} else if len(names) > 0 {
		plan.Notes = append(plan.Notes, fmt.Sprintf("The existing Robot rules on %s %s", fleet.JoinTruncated(names, 5), replaced))
	}
	return nil
}
