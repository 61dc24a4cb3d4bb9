package operations

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// nextSteps is what a run offers once it has succeeded. The offers describe the present, so they disappear when they are taken.
type nextSteps struct {
	Offers []offer
	Back   []page.Option // the pages of its server and cluster
}

type offer struct {
	Title, Meaning string
	Actions        []page.Action
	Primary        bool
}

// loadNextSteps returns the offers after op, which worked on its own server or on nodes.
func (s *Site) loadNextSteps(ctx context.Context, op fleet.Operation, nodes []runNode) (next nextSteps, err error) {
	v := verb.ByKind(op.Kind)
	if op.ServerID != "" {
		server, err := s.Store.Server(ctx, op.ServerID)
		if err == nil {
			next.Back = append(next.Back, page.Option{Value: "/servers/" + server.ID, Name: server.Name})
		} else if fleet.KindOf(err) != fleet.NotFound {
			return next, err
		}
		nodes = []runNode{{OperationID: op.ID, Done: true}}
	}

	cluster, err := s.Store.Cluster(ctx, op.ClusterID)
	if err == nil {
		next.Back = append(next.Back, page.Option{Value: "/clusters/" + cluster.ID, Name: cluster.Name})
		if v.Kind == verb.Firewall.Kind {
			next.Back = []page.Option{{Value: "/clusters/" + cluster.ID + "/firewall", Name: "the firewall of " + cluster.Name}}
		}
		if v.Kind == verb.Addons.Kind {
			next.Back = []page.Option{{Value: "/clusters/" + cluster.ID + "/addons", Name: "the add-ons of " + cluster.Name}}
		}
		if v.IsRollout() && countDone(nodes) < len(nodes) {
			next.Offers = skippedNodesOffers(ctx, v, cluster)
		} else {
			next.Offers, err = s.loadUpgradeOffers(ctx, v, cluster)
		}
	}
	if err != nil && fleet.KindOf(err) != fleet.NotFound {
		return next, err
	}
	if len(next.Back) == 0 {
		next.Back = []page.Option{{Value: "/servers", Name: "servers"}}
	}

	billed, err := s.loadBilledOffers(ctx, v, nodes)
	if err != nil {
		return next, err
	}
	next.Offers = append(next.Offers, billed...)
	serverOffer, err := s.loadServerOffer(ctx, v.FollowUp, nodes)
	if len(serverOffer.Actions) > 0 {
		next.Offers = append(next.Offers, serverOffer)
	}
	return next, err
}

// loadBilledOffers returns a reminder for each Cloud server that done has removed from its cluster, but not deleted.
func (s *Site) loadBilledOffers(ctx context.Context, done verb.Verb, nodes []runNode) (all []offer, err error) {
	if !done.Wipes || !done.StopsNode {
		return nil, nil
	}
	servers, err := s.loadUntouchedServers(ctx, nodes[:min(len(nodes), page.MaxNodeRows)])
	for _, v := range servers {
		if v.Provider != fleet.HetznerCloud || v.Assignment.Assigned() {
			continue
		}
		order, err := s.OrderOf(ctx, v)
		if err != nil {
			return nil, err
		}
		actions := page.Actions(ctx, page.Subject{Server: &v, HasOrder: order.ID != ""})
		actions = slices.DeleteFunc(actions, func(a page.Action) bool { return a.Command != "server destroy" })
		all = append(all, offer{Title: v.Name + " is still billed", Meaning: s.DescribeBilling(ctx, v), Actions: actions})
	}
	return all, err
}

// skippedNodesOffers offers to repeat a rollout that skipped nodes, if the user may start it.
func skippedNodesOffers(ctx context.Context, v verb.Verb, c fleet.Cluster) []offer {
	command := v.Command()
	if v.Kind == verb.KubernetesUpgradeVerb().Kind { // the machine configs have the new version already
		command = "cluster apply"
	}
	actions := slices.DeleteFunc(page.Actions(ctx, page.Subject{Cluster: &c}), func(a page.Action) bool { return a.Command != command })
	if len(actions) == 0 {
		return nil
	}
	return []offer{{Title: "Skipped nodes", Meaning: "They do not have this change. Roll it out to them when they are ready.", Actions: actions, Primary: true}}
}

// loadUpgradeOffers returns the cluster's further upgrades, if done is an upgrade.
func (s *Site) loadUpgradeOffers(ctx context.Context, done verb.Verb, c fleet.Cluster) (all []offer, err error) {
	if !done.Upgrades {
		return nil, nil
	}
	kubernetesKind := verb.KubernetesUpgradeVerb().Kind
	stopped, err := s.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: kubernetesKind, Latest: true, States: []fleet.OperationState{fleet.Failed, fleet.Asking}})
	if err != nil {
		return nil, err
	}
	if len(stopped) > 0 {
		return []offer{continueOffer(stopped[0], c)}, nil
	}
	if done.Target() == verb.Server {
		return nil, nil
	}

	talos, kubernetes := s.ClusterVersions(ctx, c)
	if kubernetes.Href != "" {
		all = append(all, offer{
			Title: "Kubernetes " + kubernetes.Newer + " is available", Meaning: c.Name + " runs " + kubernetes.Running + ". The upgrade needs no reboot.",
			Actions: []page.Action{{Label: "Upgrade Kubernetes…", Href: kubernetes.Href}}, Primary: true,
		})
	}
	if talos.Href != "" {
		all = append(all, offer{
			Title: "Talos " + talos.Newer + " is available", Meaning: c.Name + " runs " + talos.Running + ". Nodes reboot one at a time.",
			Actions: []page.Action{{Label: "Upgrade Talos…", Href: talos.Href}}, Primary: len(all) == 0,
		})
	}

	policy, err := s.Store.Policy(ctx, c.ID)
	if done.Kind != kubernetesKind && policy.Channel == fleet.NoChannel && page.May(ctx, "set-policy", c.ID) {
		all = append(all, offer{
			Title: "Install patch releases automatically", Meaning: "Talos Manager can upgrade " + c.Name + " during maintenance windows.",
			Actions: []page.Action{{Label: "Automatic upgrades…", Href: "/clusters/" + c.ID + "/settings#at-policy"}},
		})
	}
	return all, err
}

// continueOffer offers to continue an upgrade of Kubernetes that has stopped, usually because a node needed a newer Talos.
func continueOffer(upgrade fleet.Operation, c fleet.Cluster) offer {
	action := page.Action{Label: "Resume upgrade", Href: operationURL(upgrade.ID) + "/retry", Immediate: true}
	if upgrade.State == fleet.Asking {
		action = page.Action{Label: "Respond…", Href: operationURL(upgrade.ID)}
	}
	return offer{
		Title: "The Kubernetes upgrade of " + c.Name + " is incomplete", Meaning: "It stopped at " + page.QuoteStep(upgrade.Step) + " and resumes there.",
		Actions: []page.Action{action}, Primary: true,
	}
}

// maxOfferButtons is the number of servers whose buttons fit into an offer.
const maxOfferButtons = 6

// loadServerOffer returns a follow-up, with a button for each server that it still applies to. It has no buttons if
// there are too many servers.
func (s *Site) loadServerOffer(ctx context.Context, f verb.FollowUp, nodes []runNode) (offer, error) {
	if f.Command == "" || len(nodes) > page.MaxNodeRows {
		return offer{}, nil
	}
	servers, err := s.loadUntouchedServers(ctx, nodes)
	if err != nil {
		return offer{}, err
	}
	isCordoned := func(string) bool { return false }
	if f.CordonedOnly {
		status, err := s.LoadStanding(ctx)
		if err != nil {
			return offer{}, err
		}
		isCordoned = status.IsCordoned
	}

	o := offer{Title: f.Title, Meaning: f.Meaning}
	for _, server := range servers {
		if f.WorkersOnly && server.Assignment.Role == fleet.ControlPlane {
			continue
		}
		actions := page.Actions(ctx, page.Subject{Server: &server, Cordoned: isCordoned(server.ID)})
		if i := slices.IndexFunc(actions, func(a page.Action) bool { return a.Command == f.Command }); i >= 0 {
			o.Actions = append(o.Actions, labelWithTarget(actions[i]))
		}
	}
	if len(o.Actions) > maxOfferButtons {
		return offer{}, nil
	}
	return o, nil
}

func labelWithTarget(a page.Action) page.Action {
	if a.Label = a.Title; !a.Immediate {
		a.Label += "…"
	}
	return a
}

// loadUntouchedServers returns the servers of the nodes that are done, unless a later operation has worked on them.
func (s *Site) loadUntouchedServers(ctx context.Context, nodes []runNode) ([]fleet.Server, error) {
	var operationIDs, serverIDs []string
	for _, n := range nodes {
		if n.Done {
			operationIDs = append(operationIDs, n.OperationID)
		}
	}
	ops, err := s.Store.OperationsByID(ctx, operationIDs)
	if err != nil {
		return nil, err
	}
	for _, op := range ops {
		latest, err := s.Store.Operations(ctx, store.OperationFilter{ServerID: op.ServerID, Limit: 1})
		if err != nil {
			return nil, err
		}
		if indexOf(latest, op.ID) == 0 {
			serverIDs = append(serverIDs, op.ServerID)
		}
	}
	if len(serverIDs) == 0 {
		return nil, nil
	}
	return s.Store.Servers(ctx, store.ServerFilter{IDs: serverIDs, WithoutFacts: true})
}
