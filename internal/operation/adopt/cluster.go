package adopt

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ClusterOptions describes how to reach an externally created cluster and what to adopt from it.
type ClusterOptions struct {
	Talosconfig, Context string
	Secrets              string   // the machine config of a control plane, or a secrets bundle
	Nodes                []string // addresses; if empty, the nodes are discovered
	DryRun, Confirmed    bool     // see takeover.Request
}

// AdoptCluster adopts a cluster that has no record yet. It discovers the nodes from one of them, reads what each runs, and
// creates records that render the same configs. No node is changed.
func (ad *Adopter) AdoptCluster(ctx context.Context, actor, name string, options ClusterOptions) (out Result, err error) {
	if err := fleet.CheckName("cluster", name); err != nil {
		return out, err
	}
	config, addresses, err := takeover.Talosconfig(ad.manager, name, options.Talosconfig, options.Context, options.Secrets)
	if err != nil {
		return out, err
	}
	inventory, err := ad.Store.Servers(ctx, store.ServerFilter{})
	if err != nil {
		return out, err
	}
	f := nodeFinder{ad: ad, config: config, inventory: inventory}
	all, err := f.listNodes(ctx, slices.Concat(options.Nodes, addresses), options.Nodes)
	if err != nil {
		return out, err
	}

	req := takeover.Request{Name: name, DryRun: options.DryRun, Confirmed: options.Confirmed}
	hasEtcdData := false
	found := f.readNodes(ctx, all)
	f.searchInventory(ctx, all, found)
	for _, n := range found {
		if n.err != nil && fleet.KindOf(n.err) != fleet.Unavailable {
			return out, n.err
		}
		if n.err != nil {
			req.Notes = append(req.Notes, n.err.Error()+". Skipped; once it is reachable: talos-manager cluster adopt "+name)
			continue
		}
		hasEtcdData = hasEtcdData || n.hasEtcdData
		req.Nodes = append(req.Nodes, n.FoundNode)
		f.facts = append(f.facts, n.facts)
	}
	if len(req.Nodes) > 0 && !hasEtcdData {
		return out, fleet.Errorf(fleet.Refused, "cluster %s is not running: etcd was never started on any reachable control plane", name).
			WithHint("bootstrap it first: talosctl bootstrap. Or open port 50000 on its control planes to this manager")
	}

	adopted, err := takeover.FromNodes(ctx, ad.manager, actor, req)
	out.Report = adopted.Report
	if err != nil {
		return out, err
	}
	known := map[string]bool{}
	for _, s := range inventory {
		known[s.ID] = true
	}
	for _, s := range adopted.Servers {
		n := Node{Server: s, Added: !known[s.ID]}
		n.Talos, n.Role, n.Hostname, n.UUID = s.TalosVersion, s.Assignment.Role, s.Hostname(), s.LastNodeUUID
		if !options.DryRun {
			n.Server = ad.finishAdoption(ctx, s, f.facts)
		}
		out.Nodes = append(out.Nodes, n)
	}
	return out, ctx.Err()
}

// finishAdoption records an adopted server's facts and readiness. Failures are tolerated, because both are detected again later.
func (ad *Adopter) finishAdoption(ctx context.Context, s fleet.Server, facts []fleet.Facts) fleet.Server {
	i := slices.IndexFunc(facts, func(f fleet.Facts) bool { return f.UUID == s.LastNodeUUID })
	if s.Facts.At.IsZero() && i >= 0 {
		if err := ad.Store.SetFacts(ctx, s.ID, facts[i]); err != nil {
			ad.Log.Warn("cannot save the hardware of an adopted server", "server", s.ID, "error", err)
		}
	}
	if why, err := ad.NotReadyReason(ctx, s); err == nil && why == "" && ad.SetServerState(ctx, s, fleet.Ready) == nil {
		s.State = fleet.Ready
	}
	return s
}
