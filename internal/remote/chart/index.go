package chart

import (
	"net/url"
	"slices"
	"sort"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// entry is a chart version in a repository's index.yaml.
type entry struct {
	version, digest string
	url             *url.URL
}

func findEntry(index []byte, indexURL *url.URL, source client.AddonSource) (entry, error) {
	shown := fleet.RedactURL(indexURL.String())
	roots, err := yamlnode.Parse(string(index), yamlnode.File)
	if limit := yamlnode.AsLimit(err); limit != nil {
		return entry{}, fleet.Errorf(fleet.Invalid, "%s is too large: %s", shown, limit.Reason).WithHint(useOtherTool)
	}
	if err != nil || len(roots) == 0 || yamlnode.Get(roots[0], "entries") == nil {
		return entry{}, fleet.Errorf(fleet.Invalid, "%s is not a chart repository index", shown).WithHint(checkURLHint)
	}
	items := yamlnode.Items(roots[0], "entries", source.Chart)
	if len(items) == 0 {
		return entry{}, fleet.Errorf(fleet.Invalid, "%s lists no chart %q", shown, source.Chart).
			WithHint("check the chart's name and repository")
	}
	item, err := selectVersion(items, source)
	if err != nil {
		return entry{}, err
	}

	found := entry{
		version: yamlnode.Text(item, "version"),
		digest:  strings.TrimPrefix(strings.ToLower(yamlnode.Text(item, "digest")), "sha256:"),
	}
	for _, link := range yamlnode.Items(item, "urls") {
		found.url, err = indexURL.Parse(yamlnode.Text(link))
		isHTTP := err == nil && (found.url.Scheme == "https" || found.url.Scheme == "http")
		if isHTTP && found.digest != "" {
			return found, nil
		}
	}
	return entry{}, fleet.Errorf(fleet.Invalid, "%s lists chart %s %s without a digest or an http(s) URL",
		shown, source.Chart, found.version).WithHint(useOtherTool)
}

func selectVersion(items []*yaml.Node, source client.AddonSource) (*yaml.Node, error) {
	type candidate struct {
		version fleet.Version
		item    *yaml.Node
	}
	var stable []candidate
	for _, item := range items {
		text := yamlnode.Text(item, "version")
		version, err := fleet.ParseVersion(text)
		switch {
		case err != nil: // Helm skips it too
		case fleet.NormalizeVersion(text) == fleet.NormalizeVersion(source.Version):
			return item, nil
		case version.IsStable():
			stable = append(stable, candidate{version, item})
		}
	}
	unknown := fleet.Errorf(fleet.Invalid, "chart %s has no version %q", source.Chart, source.Version)
	if len(stable) == 0 {
		return nil, unknown.WithHint("it has only prereleases: specify one exactly")
	}
	slices.SortFunc(stable, func(a, b candidate) int { return a.version.Compare(b.version) })
	if source.Version == "" {
		return stable[len(stable)-1].item, nil
	}

	next := len(stable)
	if wanted, err := fleet.ParseVersion(source.Version); err == nil {
		next = sort.Search(len(stable), func(i int) bool { return wanted.Before(stable[i].version) })
	}
	var nearest []string
	for _, c := range stable[max(0, next-2):min(len(stable), next+2)] {
		nearest = append(nearest, yamlnode.Text(c.item, "version"))
	}
	return nil, unknown.WithHint("nearest versions: %s", strings.Join(nearest, ", "))
}
