package home

import (
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// heading answers whether all is well.
type heading struct {
	Title   string
	Summary string    // whole sentences
	Checked time.Time // the oldest of the clusters' last health checks; zero if unknown
}

func newHeading(causes []condition.Cause, clusters []clusterSummary, checked time.Time) heading {
	healthy, stale := 0, 0
	for _, c := range clusters {
		if c.Status.Tone == page.Ok {
			healthy++
		}
		if c.isStale {
			stale++
		}
	}

	h := heading{Title: headingTitle(causes, len(clusters), healthy, stale), Checked: checked}
	switch {
	case len(clusters) == 0:
	case stale > 0: // checks may still run, but their results are not what the page shows
		h.Summary, h.Checked = "The state of "+fleet.FormatCount(stale, "cluster")+" is stale.", time.Time{}
	case healthy == 0 || healthy == len(clusters):
		h.Summary = fleet.FormatCount(len(clusters), "cluster") + ", " + fleet.FormatCount(countServers(clusters), "server") + "."
	default:
		h.Summary = fmt.Sprintf("%d of %d clusters %s healthy.", healthy, len(clusters), fleet.Plural(healthy, "is", "are"))
	}
	return h
}

// oldestCheck returns the earliest of the running clusters' last health checks. It is zero if one has not been checked yet.
func (s *Site) oldestCheck(clusters []clusterSummary) time.Time {
	var times []time.Time
	for _, c := range clusters {
		if !c.cluster.BootstrappedAt.IsZero() {
			times = append(times, s.Reconciler.LastCheckupAt(c.ID))
		}
	}
	if len(times) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// headingTitle says "All is well" only if every cluster is known to be healthy.
func headingTitle(causes []condition.Cause, clusters, healthy, stale int) string {
	waiting := slices.DeleteFunc(slices.Clone(causes), func(c condition.Cause) bool { return c.Level == page.Working })
	needy, affected := clusterNames(waiting), clusterNames(causes)
	switch {
	case len(needy) == 1:
		return needy[0] + " needs attention"
	case len(needy) > 1:
		return fmt.Sprintf("%d of %d clusters need attention", len(needy), clusters)
	case len(waiting) > 0:
		return fleet.FormatCount(len(waiting), "problem") + fleet.Plural(len(waiting), " needs attention", " need attention")
	case stale > 0:
		return "Health is unknown"
	case len(affected) == 1:
		return affected[0] + " is recovering"
	case len(affected) > 1:
		return fleet.FormatCount(len(affected), "cluster") + " are recovering"
	case clusters == 0:
		return "Overview"
	case healthy < clusters:
		return "Nothing needs attention"
	}
	return "All clusters are healthy"
}

// clusterNames returns the distinct clusters of causes.
func clusterNames(causes []condition.Cause) (names []string) {
	for _, c := range causes {
		if c.Cluster != "" && !slices.Contains(names, c.Cluster) {
			names = append(names, c.Cluster)
		}
	}
	return names
}
