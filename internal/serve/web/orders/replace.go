package orders

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
)

// proposeReplacement fills the form with one control plane like the server oldID, in the location of its network zone
// that has the fewest control planes.
func (s *Site) proposeReplacement(ctx context.Context, d *createData, c fleet.Cluster, oldID string) error {
	planes, err := s.Store.ControlPlanes(ctx, c, fleet.NodeStates...)
	i := slices.IndexFunc(planes, func(v fleet.Server) bool { return v.ID == oldID })
	if i < 0 {
		return err
	}
	old, used := planes[i], map[string]int{}
	for _, v := range planes {
		used[placement.CloudLocation(v.Location)]++
	}

	d.Form.Summary = "The new control plane joins first. Then remove " + old.Name + ". Its own patches are not copied."
	d.Values.Set("controlPlanes", "1")
	d.Values.Set("workers", "0")
	d.Values.Set("type", old.Product)
	if nearby := d.Catalog.locationsNear(placement.CloudLocation(old.Location)); len(nearby) > 0 {
		d.Values.Set("location", slices.MinFunc(nearby, func(a, b string) int { return used[a] - used[b] }))
	}
	return nil
}

func (c catalog) locationsNear(location string) []string {
	zones := map[string]string{}
	for _, t := range c.Types {
		for _, o := range t.Offers {
			zones[o.Location] = o.Zone
		}
	}
	return lists.Filter(c.Locations, func(other string) bool { return zones[other] == zones[location] })
}
