package cluster

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

// WholeOptions say how a cluster that somebody else made is reached, and what of it is taken over.
type WholeOptions struct {
	Talosconfig, Context string
	Secrets              string   // the machine config of a control plane, or a secrets bundle
	Nodes                []string // addresses; none: the nodes themselves say who there is
	Try, Sure            bool     // see manage.AdoptRequest
}

// AdoptWhole takes over a cluster that is in no record yet: it asks one node for the others, reads from each what it runs, and puts all of it
// into records that make the same. No node changes.
func (o *Operations) AdoptWhole(ctx context.Context, m *manage.Manager, actor, name string, options WholeOptions) (out Adoption, err error) {
	if err := fleet.CheckName("cluster", name); err != nil {
		return out, err
	}
	config, addresses, err := m.AdoptionTalosconfig(name, options.Talosconfig, options.Context, options.Secrets)
	if err != nil {
		return out, err
	}
	inventory, err := o.Store.Servers(ctx, store.ServerFilter{})
	if err != nil {
		return out, err
	}
	f := finder{o: o, config: config, inventory: inventory}
	all, err := f.nodes(ctx, slices.Concat(options.Nodes, addresses), options.Nodes)
	if err != nil {
		return out, err
	}

	whole := manage.AdoptRequest{Name: name, DryRun: options.Try, Confirmed: options.Sure}
	started := false
	found := f.readAll(ctx, all)
	f.askOthers(ctx, all, found)
	for _, n := range found {
		if n.err != nil && fleet.KindOf(n.err) != fleet.Unavailable {
			return out, n.err
		}
		if n.err != nil {
			whole.Notes = append(whole.Notes, n.err.Error()+". It is left out; when it answers: talos-manager cluster adopt "+name)
			continue
		}
		started = started || n.etcd
		whole.Nodes = append(whole.Nodes, n.FoundNode)
		f.facts = append(f.facts, n.facts)
	}
	if len(whole.Nodes) > 0 && !started {
		return out, fleet.Errorf(fleet.Refused, "cluster %s does not run: etcd was never started on a control plane that answers", name).
			WithHint("start it first: talosctl bootstrap. Or open port 50000 of its control planes to this manager")
	}

	taken, err := m.AdoptCluster(ctx, actor, whole)
	out.TakeoverReport = taken.TakeoverReport
	if err != nil {
		return out, err
	}
	known := map[string]bool{}
	for _, s := range inventory {
		known[s.ID] = true
	}
	for _, s := range taken.Servers {
		n := AdoptedNode{Server: s, Added: !known[s.ID]}
		n.Talos, n.Role, n.Hostname, n.UUID = s.TalosVersion, s.Assignment.Role, s.Hostname(), s.LastNodeUUID
		if !options.Try {
			n.Server = o.settle(ctx, s, f.facts)
		}
		out.Nodes = append(out.Nodes, n)
	}
	return out, ctx.Err()
}

// settle notes what else is known of a server that was taken over. What fails here is found out later.
func (o *Operations) settle(ctx context.Context, s fleet.Server, facts []fleet.Facts) fleet.Server {
	i := slices.IndexFunc(facts, func(f fleet.Facts) bool { return f.UUID == s.LastNodeUUID })
	if s.Facts.At.IsZero() && i >= 0 {
		if err := o.Store.SetFacts(ctx, s.ID, facts[i]); err != nil {
			o.Log.Warn("facts of a server that was taken over are not noted", "server", s.ID, "error", err)
		}
	}
	if why, err := o.NotReadyReason(ctx, s); err == nil && why == "" && o.SetServerState(ctx, s, fleet.Ready) == nil {
		s.State = fleet.Ready
	}
	return s
}
