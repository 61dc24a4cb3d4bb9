package imagefactory

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// listTTL is how long a list is cached. The lists of a released version never change, and new versions appear a few times a month.
const listTTL = 10 * time.Minute

// listCache holds recent responses of the factory. Bulk operations request the same list for every server.
type listCache struct {
	mu      sync.Mutex
	entries map[string]listCacheEntry
}

type listCacheEntry struct {
	fetchedAt time.Time
	items     any
}

// cachedList returns the cached list for key, or calls fetch. If the factory is unavailable, it falls back to an expired list.
func cachedList[T any](c *Client, key string, fetch func() ([]T, error)) ([]T, error) {
	c.listCache.mu.Lock()
	cached, ok := c.listCache.entries[key]
	c.listCache.mu.Unlock()
	if ok && time.Since(cached.fetchedAt) < listTTL {
		return slices.Clone(cached.items.([]T)), nil
	}
	items, err := fetch()
	if err != nil {
		if ok && fleet.KindOf(err) == fleet.Unavailable {
			return slices.Clone(cached.items.([]T)), nil
		}
		return nil, err
	}
	c.listCache.mu.Lock()
	defer c.listCache.mu.Unlock()
	if c.listCache.entries == nil || len(c.listCache.entries) > 500 {
		c.listCache.entries = map[string]listCacheEntry{}
	}
	c.listCache.entries[key] = listCacheEntry{time.Now(), items}
	return slices.Clone(items), nil
}

// Versions lists the Talos versions that the factory builds, such as "v1.14.1", oldest first. It includes pre-releases.
func (c *Client) Versions(ctx context.Context) ([]string, error) {
	versions, err := c.api.Versions(ctx)
	if err == nil && len(versions) == 0 {
		err = errors.New("the list is empty")
	}
	return versions, c.wrapError(ctx, err, "list Talos versions")
}

// LatestRelease returns the newest stable version that the factory builds and that is not above upTo.
func (c *Client) LatestRelease(ctx context.Context, upTo string) (string, error) {
	limit, err := fleet.ParseVersion(upTo)
	if err != nil {
		return "", checkVersion(upTo)
	}
	versions, err := cachedList(c, "versions", func() ([]string, error) { return c.Versions(ctx) })
	if err != nil {
		return "", err
	}
	var newest fleet.Version
	for _, text := range versions {
		v, err := fleet.ParseVersion(text)
		if err == nil && v.IsStable() && !limit.Before(v) && newest.Before(v) {
			newest = v
		}
	}
	if newest.IsZero() {
		return "", fleet.Errorf(fleet.NotFound, "image factory: no release up to %s is available", upTo).WithHint("check that %s is an Image Factory", c.base)
	}
	return newest.String(), nil
}

// Extensions lists the official extensions for a Talos version.
func (c *Client) Extensions(ctx context.Context, version string) ([]client.Extension, error) {
	if err := checkVersion(version); err != nil {
		return nil, err
	}
	return cachedList(c, "extensions "+versionTag(version), func() ([]client.Extension, error) {
		found, err := c.api.ExtensionsVersions(ctx, versionTag(version))
		if err != nil {
			return nil, c.wrapError(ctx, err, "list extensions of Talos %s", version)
		}
		extensions := make([]client.Extension, len(found))
		for i, e := range found {
			extensions[i] = client.Extension(e)
		}
		return extensions, nil
	})
}

// Overlays lists the official overlays for a Talos version. Versions before 1.7 have none.
func (c *Client) Overlays(ctx context.Context, version string) ([]client.OfficialOverlay, error) {
	if err := checkVersion(version); err != nil {
		return nil, err
	}
	return cachedList(c, "overlays "+versionTag(version), func() ([]client.OfficialOverlay, error) {
		found, err := c.api.OverlaysVersions(ctx, versionTag(version))
		if err != nil {
			return nil, c.wrapError(ctx, err, "list overlays of Talos %s", version)
		}
		overlays := make([]client.OfficialOverlay, len(found))
		for i, o := range found {
			overlays[i] = client.OfficialOverlay(o)
		}
		return overlays, nil
	})
}
