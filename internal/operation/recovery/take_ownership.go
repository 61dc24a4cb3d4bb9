package recovery

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/teardown"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type ownershipRequest = operation.TypedRequest[verb.TakeOwnershipOptions]

func (rc *recoverer) ownershipDefinition() operation.Definition {
	take := func(ctx context.Context, run *workflow.Run, req ownershipRequest) error {
		confirmed, err := operation.ConfirmedLosses(run)
		if err != nil {
			return err
		}
		return rc.takeOwnership(ctx, run, req.Cluster, confirmed)
	}
	return operation.Definition{
		Verb: verb.TakeOwnership, Confirmation: operation.TypedPreview(rc.ownershipQuestion),
		Precheck: operation.TypedCheck(func(ctx context.Context, req ownershipRequest) error {
			_, err := rc.ownershipQuestion(ctx, req)
			return err
		}),
		CheckRights: func(ctx context.Context, _ fleet.Operation, _ []byte) error { return cloud.CheckMayOrder(ctx) },
		Steps:       operation.FixedSteps(workflow.Step{Name: "take ownership", Do: operation.TypedStep(rc.runner, take), Timeout: stepTimeout}),
	}
}

func (rc *recoverer) ownershipQuestion(ctx context.Context, req ownershipRequest) (fleet.Question, error) {
	c := req.Cluster
	if err := cloud.CheckMayOrder(ctx); err != nil { // a dry run reads the project too
		return fleet.Question{}, err
	}
	found, err := rc.findInheritance(ctx, c)
	titles := titlesOf(found)
	if err != nil || len(titles) == 0 {
		return fleet.Question{Title: "No other manager owns a resource of " + c.Name + "."}, err
	}
	confirm := fleet.Command(verb.TakeOwnership.Command(), c.Name, "--predecessor-stopped")
	if err := checkPredecessorStopped(req.Options.Predecessor, titles, confirm); err != nil {
		return fleet.Question{}, err
	}

	plan := client.ResourcePlan{
		Summary: "Take ownership of the resources of " + c.Name + "?", Rows: ownershipRows(found),
		Notes: []string{"Only their labels change. This manager can then replace and delete them."},
	}
	req.SetResources(plan)
	req.NameLosses(ownershipTerms(titles))
	text := plan.Summary + operation.JoinSentences(resourceplan.Sentences(plan)[1:])
	return fleet.Question{Title: plan.Summary, Text: text, Answers: []string{c.Name}}, nil
}

// checkPredecessorStopped needs the user's word, because nothing shows whether another manager still runs.
func checkPredecessorStopped(options verb.Predecessor, titles []string, confirm fleet.Remedy) error {
	if len(titles) == 0 || options.PredecessorStopped {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "a previous manager created %s. If it still runs, both would order and delete servers",
		fleet.JoinTruncated(titles, maxNames)).WithSuggestedField("predecessorStopped").
		WithHint("make sure that it is stopped for good, then: %s", confirm)
}

// projectsOf returns the Cloud projects in which a cluster has or orders servers.
func (rc *recoverer) projectsOf(ctx context.Context, c fleet.Cluster) (all []*cloudproject.Project, prefixes []string, err error) {
	spec, specErr := rc.Store.ClusterSpec(ctx, c.ID)
	pools, poolsErr := rc.Store.WorkerGroups(ctx, c.ID)
	servers, serversErr := rc.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err := cmp.Or(specErr, poolsErr, serversErr); err != nil {
		return nil, nil, err
	}
	ids := []string{spec.AccountID, c.Cloud.Network.AccountID, c.Cloud.Balancer.AccountID}
	prefixes = []string{cloud.NamePrefix(c.Name, fleet.ControlPlane), cloud.NamePrefix(c.Name, fleet.Worker)}
	for _, g := range pools {
		ids, prefixes = append(ids, g.AccountID), append(prefixes, c.Name+"-"+g.Name)
	}
	for _, s := range lists.Filter(servers, func(s fleet.Server) bool { return s.Provider == fleet.HetznerCloud }) {
		ids = append(ids, s.AccountID)
	}

	accounts, err := rc.Store.Accounts(rights.Unscoped(ctx))
	for _, a := range lists.Filter(accounts, func(a fleet.Account) bool { return slices.Contains(ids, a.ID) }) {
		p, err := cloudproject.Open(ctx, rc.Store, rc.Drivers, a.ID)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, p)
	}
	return all, prefixes, err
}

// findInheritance refuses the resources of another cluster that merely has the same name.
func (rc *recoverer) findInheritance(ctx context.Context, c fleet.Cluster) (all []cloudproject.Inheritance, err error) {
	projects, prefixes, err := rc.projectsOf(ctx, c)
	for _, p := range projects {
		found, err := rc.Orphans.FindInheritance(ctx, p, c, prefixes)
		if err != nil {
			return nil, err
		}
		isForeign := make([]bool, len(found.Servers))
		operation.ForEachParallel(len(isForeign), func(i int) {
			if s := found.Servers[i].Server; !s.IsNode() && s.Power != fleet.PowerOff && rc.runner.Prober.Talos(ctx, s).Configured {
				_, err := rc.runner.IdentifyNode(ctx, &c, s)
				isForeign[i] = talos.IsUnknownCA(err)
			}
		})
		if i := slices.Index(isForeign, true); i >= 0 {
			return nil, fleet.Errorf(fleet.Refused, "server %s is named after cluster %s, but is a node with other secrets",
				found.Servers[i].Name, c.Name).WithCause(fleet.Cause{Code: fleet.CodeOtherMachine}).
				WithHint("it belongs to another cluster of that name, or the CA was rotated: use its current secrets")
		}
		all = append(all, found)
	}
	return all, err
}

// titlesOf returns "server prod-web-1", "network prod" and so on.
func titlesOf(all []cloudproject.Inheritance) (titles []string) {
	for _, in := range all {
		for _, s := range in.Servers {
			titles = append(titles, "server "+s.Name)
		}
		titles = append(titles, lists.Map(in.Resources, provider.Resource.Title)...)
	}
	return titles
}

func ownershipTerms(titles []string) []string {
	return lists.Map(titles, func(title string) string { return "the ownership of " + title })
}

func ownershipRows(all []cloudproject.Inheritance) (rows []client.ResourceChange) {
	for _, in := range all {
		for _, s := range in.Servers {
			row := serverRow(s.Server, s.Order.Role, client.ActionAdopt)
			row.Monthly = resourceplan.Price(s.Order.Agreed)
			rows = append(rows, row)
		}
		rows = append(rows, teardown.ResourceRows(client.ActionAdopt, in.Resources)...)
	}
	for i := range rows {
		rows[i].After = resourceplan.Owned
	}
	return rows
}

// takeOwnership refuses what the confirmed terms lack.
func (rc *recoverer) takeOwnership(ctx context.Context, run *workflow.Run, c fleet.Cluster, confirmed []string) error {
	found, err := rc.findInheritance(ctx, c)
	if err != nil {
		return err
	}
	titles := titlesOf(found)
	if err := checkConfirmed(ownershipTerms(titles), confirmed); err != nil || len(titles) == 0 {
		return err
	}
	for _, in := range found {
		if err := in.Take(ctx, run.Operation().Actor, c); err != nil {
			return err
		}
		if _, err := in.Project.UnknownServers(ctx, rc.Now()); err != nil { // this ends their alert
			return err
		}
	}
	run.Log(ctx, "this manager now owns %s", fleet.JoinTruncated(titles, maxNames))
	return nil
}
