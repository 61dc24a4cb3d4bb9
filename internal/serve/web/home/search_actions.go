package home

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// subjects are the clusters and servers that a query may be about.
type subjects struct {
	clusters []fleet.Cluster
	servers  []fleet.Server
	status   manage.FleetStatus

	extensionOwners map[string]bool
}

// findSubjects returns all clusters, and the servers that a word of q names. If none does, it returns a few nodes, so that a verb
// alone finds the actions of servers too.
func (s *Site) findSubjects(ctx context.Context, q query) (found subjects, err error) {
	if found.clusters, err = s.Store.Clusters(ctx); err != nil {
		return found, err
	}
	if found.status, err = s.LoadStanding(ctx); err != nil {
		return found, err
	}
	if found.extensionOwners, err = s.ExtensionOwners(ctx); err != nil {
		return found, err
	}
	for _, word := range q.typed {
		servers, err := s.Store.Servers(ctx, store.ServerFilter{Search: word, WithoutFacts: true, Limit: maxHits})
		if err == nil {
			servers, err = s.putMatchesFirst(ctx, servers, word)
		}
		if err != nil {
			return found, err
		}
		for _, v := range servers {
			if !slices.ContainsFunc(found.servers, func(other fleet.Server) bool { return other.ID == v.ID }) {
				found.servers = append(found.servers, v)
			}
		}
	}
	if len(found.servers) == 0 {
		found.servers, err = s.Store.Servers(ctx, store.ServerFilter{States: []fleet.State{fleet.Ready, fleet.Unhealthy}, WithoutFacts: true, Limit: maxHits})
	}
	return found, err
}

// matchActions returns the best matches among the actions of the subjects, and among their pages.
func (found subjects) matchActions(ctx context.Context, q query) (actions, pages []hit) {
	add := func(to *[]hit, name string, all ...hit) {
		for _, h := range all {
			if h.rank = q.rank(h, name); h.rank > 0 {
				*to = append(*to, h)
			}
		}
	}
	for _, c := range found.clusters {
		offered := page.Actions(ctx, page.Subject{Cluster: &c, HasExtension: found.extensionOwners[c.ID]})
		if q.mentionsNode { // "delete node" does not mean the cluster
			offered = slices.DeleteFunc(offered, func(a page.Action) bool { return a.LosesData })
		}
		add(&actions, c.Name, actionHits(offered, q.spellsOut)...)
		add(&pages, c.Name, clusterPageHits(c)...)
	}
	for _, v := range found.servers {
		name := v.Name
		if slices.Contains(q.words, strings.ToLower(v.Hostname())) {
			name = v.Hostname()
		}
		subject := records.ServerSubject(&v, found.status)
		subject.HasExtension = found.extensionOwners[v.ID]
		isSpelledOut := func(title string) bool { return q.spellsOut(strings.Replace(title, v.Name, name, 1)) }
		add(&actions, name, actionHits(page.Actions(ctx, subject), isSpelledOut)...)
		add(&pages, name, serverPageHits(v)...)
	}
	return bestHits(actions), bestHits(pages)
}

func bestHits(all []hit) []hit {
	slices.SortStableFunc(all, func(a, b hit) int { return cmp.Compare(b.rank, a.rank) })
	return all[:min(len(all), maxHits)]
}

// actionHits converts actions to hits. Destructive ones come last, so that Enter does not choose one by chance. An action
// starts without its page only if the user typed its title, which includes its target.
func actionHits(all []page.Action, isSpelledOut func(title string) bool) (hits []hit) {
	for _, losesData := range []bool{false, true} {
		for _, a := range all {
			if a.LosesData == losesData {
				hits = append(hits, actionHit(a, a.Immediate && isSpelledOut(a.Title)))
			}
		}
	}
	return hits
}

func actionHit(a page.Action, startsAtOnce bool) hit {
	h := hit{Icon: "do", Title: cmp.Or(a.Title, a.Label), Href: a.Href, Keywords: strings.Join(a.Keywords, " ")}
	if startsAtOnce {
		h.Href, h.Post, h.Detail = "", a.Href, "Starts immediately"
	}
	return h
}

// addCauses answers a query that asks why: with the causes of the server or cluster that it names, or else with all causes.
func (s *Site) addCauses(ctx context.Context, d *searchData, q query, found subjects) error {
	causes, err := s.FleetCauses(ctx)
	if err != nil {
		return err
	}
	nothing := hit{Icon: "ok", Title: "Nothing needs attention", Href: "/"}
	isNamed := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(q.words, strings.ToLower(name)) })
	}
	if i := slices.IndexFunc(found.servers, func(v fleet.Server) bool { return isNamed(v.Name, v.Hostname()) }); i >= 0 {
		v := found.servers[i]
		causes = slices.DeleteFunc(causes, func(c condition.Cause) bool { return !slices.Contains(c.ServerIDs, v.ID) })
		status := page.ConditionStatus(found.status.ServerCondition(v))
		nothing = hit{Icon: "server", Title: v.Name, Detail: status.Detail, Href: "/servers/" + v.ID, Status: status}
	} else if i := slices.IndexFunc(found.clusters, func(c fleet.Cluster) bool { return isNamed(c.Name) }); i >= 0 {
		cluster := found.clusters[i]
		causes = slices.DeleteFunc(causes, func(c condition.Cause) bool { return c.ClusterID != cluster.ID })
		nothing.Title, nothing.Href = "Nothing in "+cluster.Name+" needs attention", "/clusters/"+cluster.ID
	}
	if len(causes) == 0 {
		d.add("Problems", nothing)
	}

	for _, c := range causes[:min(len(causes), maxHits)] {
		h := hit{Icon: string(c.Level), Cause: &c, Title: c.Sentence(time.Now().UTC()), Detail: c.Meaning, Href: "/"}
		if c.ClusterID != "" {
			h.Href = "/clusters/" + c.ClusterID
		}
		d.add("Problems", h)
		if len(c.Remedies) == 0 || c.Remedies[0].LosesData {
			continue
		}
		if a, ok := page.RemedyAction(ctx, c.Remedies[0]); ok {
			remedy := actionHit(a, false)
			remedy.Title, remedy.Detail = a.Label, page.JoinNonEmpty(c.Fact, c.Remedies[0].Note)
			d.add("Actions", remedy)
		}
	}
	return nil
}
