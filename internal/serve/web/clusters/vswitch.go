package clusters

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// vswitchData shows which servers of a cluster are in its vSwitch.
type vswitchData struct {
	Name    string // "" if the cluster has none
	Missing bool   // its account does not list it any more
	Members int
	Total   int
	Rows    []vswitchRow // at most page.MaxNodeRows; servers outside the vSwitch are preferred
}

type vswitchRow struct {
	ID, Name, PrivateIP string
	Status              page.Status
}

func (s *Site) loadVSwitchPart(ctx context.Context, f frame) (page.Part, error) {
	if f.Cluster.VSwitchID == "" {
		return page.NewPart("cluster-vswitch", vswitchData{}, vswitchCard), nil
	}
	vswitch, err := s.Store.VSwitch(ctx, f.Cluster.VSwitchID)
	if err != nil {
		return page.Part{}, err
	}

	d := vswitchData{Name: records.VSwitchTitle(vswitch), Missing: !vswitch.MissingAt.IsZero(), Total: f.header.Row.Size()}
	var outside, inside []string
	for _, g := range f.nodes {
		if g.Sample.VSwitchID == vswitch.ID {
			inside, d.Members = append(inside, g.Sample.ID), d.Members+g.Count
		} else {
			outside = append(outside, g.Sample.ID)
		}
	}
	servers, err := s.loadServers(ctx, append(outside, inside...)[:min(len(f.nodes), page.MaxNodeRows)])
	slices.SortFunc(servers, func(a, b fleet.Server) int { return fleet.CompareNames(a.Name, b.Name) })
	for _, n := range servers {
		d.Rows = append(d.Rows, vswitchRow{ID: n.ID, Name: n.Name, PrivateIP: n.Assignment.PrivateIP, Status: vswitchStatus(n, vswitch.ID)})
	}
	return page.NewPart("cluster-vswitch", d, vswitchCard), err
}

func vswitchStatus(n fleet.Server, vswitchID string) page.Status {
	switch {
	case n.Provider != fleet.HetznerRobot:
		return page.Status{Label: "Not a dedicated server"}
	case n.VSwitchID == vswitchID:
		return page.Status{Tone: page.Ok, Label: "Attached"}
	case n.VSwitchID == "":
		return page.Status{Tone: page.Attention, Label: "Not attached"}
	}
	return page.Status{Tone: page.Attention, Label: "In another vSwitch"}
}
