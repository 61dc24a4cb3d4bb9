package configs

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// talosVersionOptions returns the clusters' versions, the newest version and each known minor release.
func (s *Site) talosVersionOptions(ctx context.Context, first ...page.Option) ([]page.Option, error) {
	clusters, err := s.Store.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	used := map[string][]string{}
	for _, c := range clusters {
		used[c.ConfigFormVersion()] = append(used[c.ConfigFormVersion()], c.Name)
	}

	versions := talosMinors()
	for version := range used {
		if !slices.Contains(versions, version) {
			versions = append(versions, version)
		}
	}

	slices.SortStableFunc(versions, func(a, b string) int {
		return cmp.Or(fleet.CompareMinors(b, a), cmp.Compare(b, a))
	})
	out := slices.Clone(first)
	for _, v := range versions {
		name := v
		if names := used[v]; names != nil {
			name += ", used by " + fleet.JoinTruncated(names, 2)
		}
		out = append(out, page.Option{Value: v, Name: name})
	}

	return out, nil
}

// talosMinors returns the newest Talos version, followed by the .0 release of each older supported minor.
func talosMinors() []string {
	newest := machineconfig.NewestTalos()
	out := []string{newest}
	for minor := fleet.Minor(newest) - 1; ; minor-- {
		version := fleet.FormatMinor(minor) + ".0"
		if minor < 0 || machineconfig.CheckTalosVersion(version) != nil {
			return out
		}
		out = append(out, version)
	}
}
