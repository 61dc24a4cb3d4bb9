package home

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// The causes in this file and in overview_configs.go concern future work, and harm no running cluster.
// Only the first page shows them.

// maxNamedServers is the most servers that a sentence names.
const maxNamedServers = 2

// loadBudgetCauses returns a cause for each budget of provider calls that is used up. It ends by itself.
func (s *Site) loadBudgetCauses(ctx context.Context, accounts []fleet.Account) (causes []condition.Cause, err error) {
	for _, a := range accounts {
		if a.Provider == fleet.Manual || a.Problem != "" {
			continue
		}
		budgets, err := s.Manager.Budgets(ctx, a.ID)
		if err != nil {
			return nil, err
		}
		for _, b := range budgets {
			if b.Remaining() > 0 {
				continue
			}
			used := fmt.Sprintf("%s: all %d used", b.Description, b.Limit.Calls)
			if !b.RefilledAt.IsZero() {
				used += ", resets in " + fleet.FormatDuration(max(time.Until(b.RefilledAt).Round(time.Minute), time.Minute))
			}
			causes = append(causes, condition.Cause{
				ID: "budget " + a.ID + " " + b.Group, Level: page.Working, Fact: "Account " + a.Name + " has reached a rate limit",
				Meaning: used + ". Affected operations wait, then continue automatically.",
			})
		}
	}
	return causes, nil
}

// loadInstallObstacles returns causes for servers that are not nodes: unusable UUIDs, draft assignments, and servers
// that were left in the rescue system or on the bill.
func (s *Site) loadInstallObstacles(ctx context.Context) ([]condition.Cause, error) {
	return s.obstacles.Get(ctx, s.Store, serverScanMaxAge, s.findInstallObstacles)
}

func (s *Site) findInstallObstacles(ctx context.Context) (causes []condition.Cause, err error) {
	inRescue := store.ServerFilter{States: []fleet.State{fleet.Known}}
	if err := manage.FilterByCondition(ctx, s.Store, &inRescue, []condition.Code{condition.InRescue}); err != nil {
		return nil, err
	}
	list := func(flag, value string) fleet.Remedy { return fleet.Command("server list", "", flag, value) }
	for _, kind := range []struct {
		filter                store.ServerFilter
		one, several, meaning string
		list                  fleet.Remedy
	}{
		{
			store.ServerFilter{Problem: fleet.ProblemUUID, States: []fleet.State{fleet.Known, fleet.Broken}},
			"%s has no unique UUID", "%s have no unique UUID",
			"The UUID is missing, a placeholder or a duplicate. Set a unique one on the server's page before you install.",
			list("--problem", string(fleet.ProblemUUID)),
		},
		{
			store.ServerFilter{Problem: fleet.ProblemDraft},
			"The assignment of %s is a draft", "The assignments of %s are drafts", "Publish a draft before you install.",
			list("--problem", string(fleet.ProblemDraft)),
		},
		{
			inRescue, "%s is still in the rescue system", "%s are still in the rescue system",
			"Install Talos, or exit the rescue system.", list("--state", string(condition.InRescue)),
		},
		{
			store.ServerFilter{Unassigned: true, Ordered: true},
			"%s is unassigned and still billed", "%s are unassigned and still billed",
			"Delete the Cloud servers that you no longer need, or add them to a cluster.", fleet.Command("account leftovers", ""),
		},
	} {
		names, count, err := s.listServerNames(ctx, kind.filter)
		if err != nil {
			return nil, err
		}
		if count == 0 {
			continue
		}
		remedy := condition.Remedy{Remedy: fleet.Command("server show", names[0]), Label: "Open " + names[0]}
		if count > 1 {
			remedy = condition.Remedy{Remedy: kind.list, Label: "View servers"}
		}
		causes = append(causes, condition.Cause{
			ID: kind.list.Command, Level: page.Attention, Meaning: kind.meaning, Remedies: []condition.Remedy{remedy},
			Fact: fmt.Sprintf(fleet.Plural(count, kind.one, kind.several), describeServers(names, count)),
		})
	}
	return causes, nil
}

// listServerNames returns the first few names of the servers that match filter, and the number of all.
func (s *Site) listServerNames(ctx context.Context, filter store.ServerFilter) (names []string, count int, err error) {
	filter.Limit, filter.WithoutFacts = maxNamedServers+1, true
	servers, err := s.Store.Servers(ctx, filter)
	for _, v := range servers {
		names = append(names, v.Ref())
	}
	if len(names) < filter.Limit {
		return names, len(names), err
	}
	count, err = s.Store.CountServers(ctx, filter)
	return names, count, err
}

// describeServers names a few servers, or counts many.
func describeServers(names []string, count int) string {
	if count > maxNamedServers {
		return fleet.FormatCount(count, "server")
	}
	return strings.Join(names, " and ")
}
