package records

import (
	"context"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Version is the version of Talos or Kubernetes that a cluster runs, and the upgrade that it is offered.
type Version struct {
	Running string
	Newer   string // "" if there is none
	Href    string // the page of the upgrade to Newer
	Blocker string // why there is no Href: "v1.37 needs Talos v1.14"
}

// ClusterVersions returns the versions of a cluster. It offers no upgrade before the cluster runs, or while it is being upgraded.
// It reads no servers, and never waits for the network.
func (s *Site) ClusterVersions(ctx context.Context, c fleet.Cluster) (talos, kubernetes Version) {
	talos, kubernetes = talosOffer(c, s.KnownVersions().Talos), kubernetesOffer(c)
	if c.BootstrappedAt.IsZero() || talos.Newer+kubernetes.Newer == "" || s.isUpgrading(ctx, c) {
		return Version{Running: c.TalosVersion}, Version{Running: c.KubernetesVersion}
	}

	actions := page.Actions(ctx, page.Subject{Cluster: &c})
	return talos.withHref(actions, upgradeVerb("Talos"), "talos"), kubernetes.withHref(actions, upgradeVerb("Kubernetes"), "to")
}

// talosOffer picks the newest release that supports the cluster's Kubernetes. releases are sorted newest first.
func talosOffer(c fleet.Cluster, releases []string) Version {
	offer := Version{Running: c.TalosVersion}
	for _, release := range releases {
		if !fleet.IsOlder(c.TalosVersion, release) {
			break
		}
		if machineconfig.CheckVersions(release, c.KubernetesVersion) == nil {
			return Version{Running: c.TalosVersion, Newer: release}
		}
		if needed := machineconfig.MinKubernetesForTalos(release, c.KubernetesVersion); needed != "" {
			offer.Newer, offer.Blocker = release, fleet.TrimPatch(release)+" needs Kubernetes "+fleet.TrimPatch(needed)
		}
	}
	return offer
}

// kubernetesOffer picks the next Kubernetes version. An upgrade advances by one minor at most, and an unfinished one comes first.
func kubernetesOffer(c fleet.Cluster) Version {
	offer := Version{Running: c.KubernetesVersion}
	targets := []string{c.NextKubernetes(), machineconfig.DefaultKubernetesFor(c.TalosVersion), machineconfig.DefaultKubernetes()}
	i := slices.IndexFunc(targets, func(target string) bool { return fleet.IsOlder(c.KubernetesVersion, target) })
	if i < 0 {
		return offer
	}

	offer.Newer = machineconfig.NextKubernetes(c.KubernetesVersion, targets[i])
	if needed := machineconfig.MinTalosForKubernetes(c.TalosVersion, offer.Newer); needed != c.TalosVersion {
		offer.Blocker = fleet.TrimPatch(offer.Newer) + " needs Talos " + fleet.TrimPatch(needed)
	}
	return offer
}

// upgradeVerb returns the operation that upgrades a part of a cluster: "Talos" or "Kubernetes".
func upgradeVerb(part string) verb.Verb {
	all := verb.GeneratedFor(verb.Cluster)
	return all[slices.IndexFunc(all, func(v verb.Verb) bool { return v.Part == part })]
}

// withHref links v to the page of upgrade, if that is among the actions. option is the name of the page's version field.
func (v Version) withHref(actions []page.Action, upgrade verb.Verb, option string) Version {
	if a := page.FindAction(actions, upgrade.Command()); a.Href != "" && v.Newer != "" && v.Blocker == "" {
		v.Href = a.Href + "?" + url.Values{option: {v.Newer}}.Encode()
	}
	return v
}

// isUpgrading reports whether Talos or Kubernetes of c is being upgraded. A failed read counts as yes, which only hides an offer.
func (s *Site) isUpgrading(ctx context.Context, c fleet.Cluster) bool {
	return slices.ContainsFunc([]string{upgradeVerb("Talos").Kind, upgradeVerb("Kubernetes").Kind}, func(kind string) bool {
		active, err := s.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: kind, Active: true, WholeCluster: true, Limit: 1})
		return err != nil || len(active) > 0
	})
}

// releaseRefreshInterval may be short, because the factory's client has a cache of its own.
const releaseRefreshInterval = time.Minute

// releaseCache holds the image factory's last list of releases.
type releaseCache struct {
	mu          sync.Mutex
	versions    manage.VersionChoices
	requestedAt time.Time
}

// KnownVersions is like Manager.ListVersions, but returns the last answer at once and refreshes it in the background. Until the
// factory has answered, the only known release is this program's built-in one.
func (s *Site) KnownVersions() manage.VersionChoices {
	cache := &s.releases
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if time.Since(cache.requestedAt) > releaseRefreshInterval {
		cache.requestedAt = time.Now()
		go s.refreshReleases()
	}
	if cache.versions.Talos == nil {
		return manage.VersionChoices{Talos: []string{machineconfig.NewestTalos()}, Kubernetes: []string{machineconfig.DefaultKubernetes()}}
	}
	return cache.versions
}

// refreshReleases outlives the request that started it. ListVersions limits how long it takes.
func (s *Site) refreshReleases() {
	defer panics.Recover(s.Log, "list versions")
	versions := s.Manager.ListVersions(context.Background())
	s.releases.mu.Lock()
	defer s.releases.mu.Unlock()
	if versions.Problem == "" || s.releases.versions.Talos == nil {
		s.releases.versions = versions
	}
}
