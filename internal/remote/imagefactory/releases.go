package imagefactory

import (
	"context"
	"slices"

	"github.com/blang/semver/v4"
)

// Releases lists the stable versions that the factory builds, newest first. It includes every patch release of the minor
// versions between from and upTo, inclusive.
func (c *Client) Releases(ctx context.Context, from, upTo string) ([]string, error) {
	first, err := semver.ParseTolerant(from)
	if err != nil {
		return nil, checkVersion(from)
	}
	last, err := semver.ParseTolerant(upTo)
	if err != nil {
		return nil, checkVersion(upTo)
	}

	versions, err := cachedList(c, "versions", func() ([]string, error) { return c.Versions(ctx) })
	if err != nil {
		return nil, err
	}
	var found []semver.Version
	for _, text := range versions {
		v, err := semver.ParseTolerant(text)
		if err == nil && len(v.Pre) == 0 && !truncateToMinor(v).LT(truncateToMinor(first)) && !truncateToMinor(v).GT(truncateToMinor(last)) {
			found = append(found, v)
		}
	}

	slices.SortFunc(found, func(a, b semver.Version) int { return b.Compare(a) })
	var out []string
	for _, v := range found {
		out = append(out, "v"+v.String())
	}
	return out, nil
}

func truncateToMinor(v semver.Version) semver.Version {
	return semver.Version{Major: v.Major, Minor: v.Minor}
}
