package imagefactory

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Releases lists the stable versions that the factory builds, newest first. It includes every patch release of the minor
// versions between from and upTo, inclusive.
func (c *Client) Releases(ctx context.Context, from, upTo string) ([]string, error) {
	first, err := fleet.ParseVersion(from)
	if err != nil {
		return nil, checkVersion(from)
	}
	last, err := fleet.ParseVersion(upTo)
	if err != nil {
		return nil, checkVersion(upTo)
	}

	versions, err := cachedList(c, "versions", func() ([]string, error) { return c.Versions(ctx) })
	if err != nil {
		return nil, err
	}
	var found []fleet.Version
	for _, text := range versions {
		v, err := fleet.ParseVersion(text)
		inRange := !v.Before(first.FirstOfMinor()) && !last.FirstOfMinor().Before(v.FirstOfMinor())
		if err == nil && v.IsStable() && inRange {
			found = append(found, v)
		}
	}

	slices.SortFunc(found, func(a, b fleet.Version) int { return b.Compare(a) })
	var out []string
	for _, v := range found {
		out = append(out, v.String())
	}
	return out, nil
}
