package actions

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func (req request) runningTalos() string {
	return cmp.Or(req.server.TalosVersion, req.cluster.TalosVersion)
}

// describeVersionChange returns "From v1.13.9 to v1.14.1.", or "" if the request changes no version.
func (req request) describeVersionChange() string {
	o, ok := req.optionOf(verb.TalosVersions, verb.KubernetesVersions)
	from, to := req.runningTalos(), req.values[o.Name]
	if o.Source == verb.KubernetesVersions {
		from = req.cluster.KubernetesVersion
	}
	if !ok || from == "" || from == to || to == verb.Current {
		return ""
	}
	return "From " + from + " to " + to + "."
}

// extensionsOf returns the own extensions that a new Talos must fit.
func (s *Site) extensionsOf(ctx context.Context, req request) ([]fleet.Extension, error) {
	if req.Target() == verb.Server {
		return s.Store.ExtensionsOf(ctx, req.server)
	}
	return s.Operations.ClusterExtensions(ctx, req.cluster.ID)
}

// talosChoices offers the version that the cluster is moving to, then the newest release of each minor. Releases that need a
// later Kubernetes, or that an own extension does not fit, come last. releases are sorted newest first.
func talosChoices(req request, releases []string, extensions []fleet.Extension) []page.Choice {
	running, target := req.runningTalos(), req.cluster.NextTalos()
	var possible, blocked []page.Choice
	if fleet.IsOlder(running, target) {
		possible = append(possible, page.Choice{Value: target, Name: target, Meaning: "The target version of " + req.cluster.Name})
	}

	for i, release := range releases {
		isLatestOfMinor := i == 0 || fleet.IsNewerMinor(releases[i-1], release)
		if !isLatestOfMinor || release == target || !fleet.IsOlder(running, release) {
			continue
		}
		choice := page.Choice{Value: release, Name: release}
		switch conflict := fleet.TalosConflict(extensions, release); {
		case conflict != "":
			choice.Meaning = "Not yet: " + conflict
			blocked = append(blocked, choice)
			continue
		case machineconfig.CheckVersions(release, req.cluster.KubernetesVersion) != nil:
			choice.Meaning = "Requires a newer Kubernetes version"
			blocked = append(blocked, choice)
			continue
		case i == 0:
			choice.Meaning = "Latest"
		case !fleet.IsNewerMinor(release, running):
			choice.Meaning = "Patch release of the current minor version"
		}
		possible = append(possible, choice)
	}

	if len(possible) == 0 {
		possible = []page.Choice{{Value: running, Name: running, Meaning: "Current version, to change extensions or kernel arguments"}}
	}
	return append(possible, blocked...)
}

// withCurrentChoice puts verb.Current first, in place of the running version.
func withCurrentChoice(choices []page.Choice, running string) []page.Choice {
	current := page.Choice{Value: verb.Current, Name: "Current version", Meaning: "Only the schematic and the extensions change"}
	return append([]page.Choice{current}, slices.DeleteFunc(choices, func(c page.Choice) bool { return c.Value == running })...)
}

// kubernetesChoices offers an unfinished upgrade, then the version that comes with the cluster's Talos. An upgrade advances by one
// minor at most.
func kubernetesChoices(c fleet.Cluster) (all []page.Choice) {
	for _, offer := range []page.Choice{
		{Value: c.NextKubernetes(), Meaning: "The target version of " + c.Name},
		{Value: machineconfig.DefaultKubernetesFor(c.TalosVersion), Meaning: "Default for Talos " + c.TalosVersion},
		{Value: machineconfig.DefaultKubernetes(), Meaning: "Latest"},
	} {
		if !fleet.IsOlder(c.KubernetesVersion, offer.Value) {
			continue
		}
		if next := machineconfig.NextKubernetes(c.KubernetesVersion, offer.Value); next != offer.Value {
			offer = page.Choice{Value: next, Meaning: "The next minor version, on the way to " + offer.Value}
		}
		offer.Name = offer.Value
		if machineconfig.CheckVersions(c.TalosVersion, offer.Value) == nil && !slices.ContainsFunc(all, func(c page.Choice) bool { return c.Value == offer.Value }) {
			all = append(all, offer)
		}
	}
	if len(all) == 0 {
		all = []page.Choice{{Value: c.KubernetesVersion, Name: c.KubernetesVersion, Meaning: "Current version"}}
	}
	return all
}
