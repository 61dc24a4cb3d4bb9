package access

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// Authorize checks that the caller of r may do an action to the record that r's path names. Every route and page calls it once.
// In the context that it returns, the store shows only the clusters in which the caller may do the action, so a request cannot
// reach another cluster through a name in its body.
func (a *Access) Authorize(r *http.Request, action string) (context.Context, error) {
	noteAction(r, action)
	ctx, err := a.checkRule(r, action)
	if err != nil {
		return ctx, err
	}
	return ctx, a.beginAudit(r, action)
}

func (a *Access) checkRule(r *http.Request, action string) (context.Context, error) {
	ctx := r.Context()
	caller := rights.CallerOf(ctx)
	rule, _ := rights.RuleOf(action)
	if caller.Rights.Allows(rule.Level, rights.Everywhere) {
		return ctx, nil
	}
	scope := caller.Rights.Scope(rule.Level)
	if rule.Everywhere || len(caller.Rights) == 0 {
		if rule.FirstStepOf != "" {
			rule, _ = rights.RuleOf(rule.FirstStepOf)
		}
		return ctx, rights.Check(ctx, rule.Level)
	}
	if rule.Level == (rights.Level{Role: rights.Reader}) { // ctx has that scope already
		return ctx, nil
	}

	clusterIDs, named, err := a.targetClusters(r)
	switch {
	case err != nil:
	case named:
		err = rights.Check(ctx, rule.Level, clusterIDs...)
	case len(scope.ClusterIDs) == 0:
		err = rights.Check(ctx, rule.Level, caller.Rights[0].ClusterID)
	}
	return rights.WithScope(ctx, scope), err
}

// targetClusters returns the clusters of the record that r's path names, and whether it names one. The routes of the API and the
// pages have the same forms.
func (a *Access) targetClusters(r *http.Request) (ids []string, named bool, err error) {
	before, _, named := strings.Cut(r.Pattern, "/{")
	if !named {
		return nil, false, nil
	}
	noun, ref := before[strings.LastIndexByte(before, '/')+1:], r.PathValue("ref")
	ctx := r.Context()
	switch noun {
	case "layers":
		scope := fleet.Scope(r.PathValue("scope"))
		if scope == fleet.ScopeRole {
			scope = fleet.ScopeCluster
		}
		ids, err = a.clustersOf(ctx, string(scope)+"s", r.PathValue("owner"))
	case "operations", "rules":
		ids, err = a.clustersOf(ctx, noun, r.PathValue("id"))
	case "clusters", "servers", "nodes", "configs", "schematics":
		ids, err = a.clustersOf(ctx, noun, ref)
	default:
		return nil, false, nil
	}
	return ids, true, err
}

// clustersOf returns the clusters that a record belongs to. A record without any needs the right everywhere.
func (a *Access) clustersOf(ctx context.Context, noun, ref string) ([]string, error) {
	switch noun {
	case "clusters":
		c, err := a.store.Cluster(ctx, ref)
		return []string{c.ID}, err
	case "servers", "nodes":
		s, err := a.store.Server(ctx, ref)
		return []string{s.Assignment.ClusterID}, err
	case "operations":
		op, err := a.store.Operation(ctx, ref)
		return []string{op.ClusterID}, err
	case "rules":
		r, err := a.store.Rule(ctx, ref)
		return []string{r.ClusterID}, err
	case "configs":
		c, err := a.store.Config(ctx, ref)
		if err != nil {
			return nil, err
		}
		return a.store.ClustersOfConfig(ctx, c.ID)
	case "schematics":
		s, err := a.store.Schematic(ctx, ref)
		if err != nil {
			return nil, err
		}
		return a.store.ClustersOfSchematic(ctx, s.ID)
	}
	return nil, nil
}

// maxNamedPeople limits the people that a refusal names.
const maxNamedPeople = 5

// refuse returns the error for a caller who lacks a level in a cluster. It says what the caller has, and who could do it.
func (a *Access) refuse(ctx context.Context, need rights.Level, clusterID string) error {
	note(ctx, func(q *auditedRequest) { q.need = &rights.Binding{Level: need, ClusterID: clusterID} })
	caller := rights.CallerOf(ctx)
	names, err := a.store.ClusterNames(rights.WithCaller(ctx, caller)) // only those that the caller may see
	if err != nil {
		return err
	}
	people, err := a.store.PeopleWith(ctx, need, clusterID)
	if err != nil {
		return err
	}

	where := "in cluster " + names[clusterID]
	switch {
	case clusterID == rights.Everywhere:
		where = "globally"
	case !caller.Rights.Allows(rights.Level{Role: rights.Reader}, clusterID):
		where = "in another affected cluster"
	}
	who := caller.Person
	if caller.Token != "" {
		who = "token " + caller.Token
	}
	has := "is " + caller.Rights.Describe(names)
	if len(caller.Rights) == 0 {
		has = "has no role"
	}
	text := fmt.Sprintf("this requires the role %s %s, but %s %s", need, where, who, has)
	return fleet.Errorf(fleet.Forbidden, "%s", text).WithHint("ask a user with that role: %s", fleet.JoinTruncated(people, maxNamedPeople))
}
