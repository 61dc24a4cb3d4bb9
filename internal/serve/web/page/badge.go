package page

import (
	"context"
	"slices"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Badge is the worst state of the fleet: a cluster is down, an operation asks, an endpoint is down, or operations run. Every page shows
// it in its top bar, and in the title and icon of its browser tab.
type Badge struct {
	Tone      Tone // "" if nothing runs
	Text      string
	Href      string
	TitleMark string // precedes the title of the page
	IconURL   string
	DrawerKey string // changes when the drawer's content does
}

func (s *Site) loadBadge(ctx context.Context) (Badge, error) {
	ctx = withReadingScope(ctx)
	activity, err := s.LoadActivity(ctx)
	if err != nil {
		return Badge{}, err
	}
	causes, err := s.FleetCauses(ctx)
	if err != nil && ctx.Err() == nil {
		s.Log.Error("read the causes for the top bar", "error", err) // pages that do not show causes must still open
	}

	b := newBadge(causes, activity)
	b.DrawerKey, b.IconURL = activity.DrawerKey, s.Assets.Icon
	if b.Tone != "" {
		b.IconURL = s.Assets.hashedURL("icon-" + string(b.Tone) + ".svg")
	}
	return b, nil
}

func newBadge(causes []condition.Cause, activity Activity) Badge {
	const activeURL = "/operations?state=active"
	down, noEndpoint := downClusters(causes), slices.IndexFunc(causes, condition.Cause.IsEndpointDown)
	switch {
	case len(down) == 1:
		return Badge{Tone: Broken, Text: down[0].Name + " is down", Href: "/clusters/" + down[0].Value, TitleMark: "✕ "}
	case len(down) > 1:
		return Badge{Tone: Broken, Text: fleet.FormatCount(len(down), "cluster") + " are down", Href: "/", TitleMark: "✕ "}
	case activity.Asking > 0:
		text := strconv.Itoa(activity.Asking) + fleet.Plural(activity.Asking, " needs input", " need input")
		return Badge{Tone: Attention, Text: text, Href: activeURL, TitleMark: "! "}
	case noEndpoint >= 0:
		return Badge{Tone: Broken, Text: "Endpoint down", Href: "/clusters/" + causes[noEndpoint].ClusterID, TitleMark: "✕ "}
	case activity.Active > 0:
		return Badge{Tone: Working, Text: fleet.FormatCount(activity.Active, "operation") + " running", Href: activeURL, TitleMark: "↻ "}
	}
	return Badge{Text: "No active operations", Href: activeURL}
}

// downClusters returns the ID and name of each cluster that is down, even if a remedy is running.
func downClusters(causes []condition.Cause) (down []Option) {
	for _, c := range causes {
		if cluster := (Option{c.ClusterID, c.Cluster}); c.IsOutage() && !slices.Contains(down, cluster) {
			down = append(down, cluster)
		}
	}
	return down
}

// affectsBadge reports whether c may change the badge. Health and faults count as changes of their cluster.
func affectsBadge(c store.Change) bool { return c.Table == "operations" || c.Table == "clusters" }

func badgePart(b Badge) Part { return NewPart("running", b, badgeLink) }
