package hcloud

import (
	"cmp"
	"context"
	"slices"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// placeholderImage returns the name of an image for a new server. The API requires one, although the install overwrites it.
// Hetzner withdraws old images, so no name can be built in.
func (d *Driver) placeholderImage(ctx context.Context) (string, error) {
	images, err := d.api.Image.AllWithOpts(ctx, hcloud.ImageListOpts{
		ListOpts: hcloud.ListOpts{PerPage: pageSize},
		Type:     []hcloud.ImageType{hcloud.ImageTypeSystem}, Status: []hcloud.ImageStatus{hcloud.ImageStatusAvailable},
	})
	if err != nil {
		return "", d.wrapError(ctx, err, "list system images")
	}
	if len(images) == 0 {
		return "", fleet.Errorf(fleet.Unavailable, "hcloud: no system image is available").WithHint("see https://status.hetzner.com")
	}

	// The API resolves a name for the server's architecture, so the name must exist for all. Then prefer the newest Debian.
	architectures, flavorRank := map[string]int{}, map[string]int{"debian": 2, "ubuntu": 1}
	for _, image := range images {
		architectures[image.Name]++
	}
	return slices.MaxFunc(images, func(a, b *hcloud.Image) int {
		return cmp.Or(
			cmp.Compare(architectures[a.Name], architectures[b.Name]),
			cmp.Compare(flavorRank[a.OSFlavor], flavorRank[b.OSFlavor]),
			cmp.Compare(a.ID, b.ID),
		)
	}).Name, nil
}
