package manage

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// VersionChoices lists the versions available for a new cluster, newest first.
type VersionChoices struct {
	Talos      []string
	Kubernetes []string // defaults of the Talos minors; others in Siderolabs' support matrix work too
	Problem    string   // why the image factory's list is missing, or ""
}

// oldestOfferedTalos is the oldest minor release in the list. Users can still type an older one.
const oldestOfferedTalos = "v1.9.0"

const (
	factoryTimeout    = time.Second // short, because a page waits for it
	factoryRetryDelay = time.Minute // after a failed request
)

// failureCache remembers the image factory's last failure for factoryRetryDelay.
type failureCache struct {
	mu      sync.Mutex
	at      time.Time
	problem string
}

// ListVersions returns the versions that the image factory builds and this program supports. If the factory does not answer
// quickly, it returns only the newest.
func (m *Manager) ListVersions(ctx context.Context) VersionChoices {
	var choices VersionChoices
	newest := machineconfig.NewestTalos()
	if choices.Problem = m.factoryFailure.recent(m.Now()); choices.Problem == "" {
		ctx, cancel := context.WithTimeout(ctx, factoryTimeout)
		defer cancel()
		var err error
		if choices.Talos, err = m.Factory.Releases(ctx, oldestOfferedTalos, newest); err != nil {
			choices.Problem = err.Error()
			m.factoryFailure.record(m.Now(), choices.Problem)
		}
	}
	if len(choices.Talos) == 0 {
		choices.Talos = []string{newest}
	}
	for _, v := range choices.Talos {
		if k := machineconfig.DefaultKubernetesFor(v); !slices.Contains(choices.Kubernetes, k) {
			choices.Kubernetes = append(choices.Kubernetes, k)
		}
	}
	return choices
}

// talosRelease returns the release that a version means for a new cluster. For a minor version that is its newest, unless the
// settings name a disk image of this minor: they can install no other.
func (m *Manager) talosRelease(ctx context.Context, version string) string {
	if machineconfig.IsMinor(version) {
		if image := m.imageTalos(ctx); MeetsVersion(image, version) {
			return image
		}
	}
	return m.Renderer.TalosRelease(ctx, version)
}

// resolveVersions replaces the minor versions in a change of a cluster by their newest releases. It may call the image factory.
func (m *Manager) resolveVersions(ctx context.Context, ref string, change client.ClusterChange) (client.ClusterChange, error) {
	if change.TalosVersion == nil && change.KubernetesVersion == nil {
		return change, nil
	}
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return change, err
	}

	switch v := change.TalosVersion; {
	case v == nil:
	case c.BootstrappedAt.IsZero():
		change.TalosVersion = new(m.talosRelease(ctx, *v))
	default:
		change.TalosVersion = new(m.Renderer.TalosRelease(ctx, *v, c.TalosVersion, c.WantedTalos))
	}
	if v := change.KubernetesVersion; v != nil {
		change.KubernetesVersion = new(machineconfig.KubernetesRelease(*v, c.KubernetesVersion, c.NextKubernetes()))
	}
	return change, nil
}

func (c *failureCache) recent(now time.Time) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.at) < factoryRetryDelay {
		return c.problem
	}
	return ""
}

func (c *failureCache) record(now time.Time, problem string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at, c.problem = now, problem
}

// MeetsVersion reports whether version is the wanted release, or belongs to the wanted minor version. Any meets "".
func MeetsVersion(version, wanted string) bool {
	tag := fleet.ReleaseTag(wanted)
	return wanted == "" || version == tag || machineconfig.IsMinor(wanted) && fleet.SameMinor(version, tag)
}
