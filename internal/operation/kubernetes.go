package operation

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// FetchKubeconfig fetches an admin kubeconfig from the first control plane that answers.
func (r *Runner) FetchKubeconfig(ctx context.Context, clusterRef string) ([]byte, error) {
	cluster, err := r.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return nil, err
	}
	planes, err := r.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return nil, err
	}

	if len(planes) == 0 {
		return nil, fleet.Errorf(fleet.Unavailable, "cluster %s has no control plane that runs Talos yet", cluster.Name)
	}
	type answer struct {
		config []byte
		err    error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // stops the slower requests
	answers := make(chan answer, len(planes))
	for _, s := range planes {
		go func() {
			var a answer
			a.err = panics.Catch(r.Log, "fetch kubeconfig", func() (err error) {
				a.config, err = r.fetchKubeconfigFrom(ctx, &cluster, s)
				return err
			})
			answers <- a
		}()
	}

	var problems []error
	for range planes {
		a := <-answers
		if a.err == nil {
			return a.config, nil
		}
		problems = append(problems, a.err)
	}
	return nil, fleet.Errorf(fleet.Unavailable, "no control plane of cluster %s returned a kubeconfig: %w", cluster.Name, errors.Join(problems...)).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable}).
		WithHint("a login kubeconfig does not need the Talos API: %s", fleet.Command("cluster kubeconfig", cluster.Name, "--login"))
}

func (r *Runner) fetchKubeconfigFrom(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) ([]byte, error) {
	var config []byte
	err := r.WithClusterNode(ctx, cluster, s, func(ctx context.Context, node *talos.Node) (err error) {
		config, err = node.Kubeconfig(ctx)
		return err
	})
	return config, err
}

// Kubernetes connects to a cluster's API at its endpoint, falling back to its control planes. The admin kubeconfig is cached for
// only an hour, because its certificate expires and the cluster's CA may be rotated.
func (r *Runner) Kubernetes(ctx context.Context, clusterID string) (*kube.Cluster, error) {
	cluster, err := r.Store.Cluster(ctx, clusterID)
	if err != nil {
		return nil, err
	}
	config, err := r.cachedKubeconfig(ctx, cluster)
	if err != nil {
		return nil, err
	}
	planes, err := r.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return nil, err
	}
	var fallbacks []string
	for _, s := range planes {
		if !s.IsLost() { // a lost server's API would answer from the old etcd
			fallbacks = append(fallbacks, net.JoinHostPort(s.Address(), APIPort))
		}
	}
	return kube.Open(config, r.ClientDialer(), r.Prober.Timeout(probe.Series), fallbacks...)
}

// QueryKubernetes calls do with a cluster's API, within the time limit of a query.
func QueryKubernetes(ctx context.Context, r *Runner, clusterID string, do func(context.Context, *kube.Cluster) error) error {
	return r.Prober.Query(ctx, func(ctx context.Context) error {
		k, err := r.Kubernetes(ctx, clusterID)
		if err != nil {
			return err
		}
		defer k.Close()
		return do(ctx, k)
	})
}

func (r *Runner) cachedKubeconfig(ctx context.Context, cluster fleet.Cluster) ([]byte, error) {
	return r.kubeconfigs.get(cluster.ID+" "+cluster.Endpoint+fmt.Sprintf(" %x", sha256.Sum256(slices.Concat(cluster.Secrets, cluster.AcceptedSecrets))), r.Now(), func() ([]byte, error) {
		config, err := r.FetchKubeconfig(ctx, cluster.ID)
		if fleet.CauseOf(err).Code != fleet.CodeTalosUnreachable || cluster.BootstrappedAt.IsZero() {
			return config, err
		}
		// Kubernetes may still answer: a firewall may block only the Talos port.
		return machineconfig.AdminKubeconfig(&cluster, 24*time.Hour)
	})
}

// APIPort is the port of the Kubernetes API server on a Talos control plane.
const APIPort = "6443"

// KubernetesAt connects to the cluster's API server at url, without falling back to other addresses.
func (r *Runner) KubernetesAt(ctx context.Context, cluster fleet.Cluster, url string) (*kube.Cluster, error) {
	config, err := r.cachedKubeconfig(ctx, cluster)
	if err != nil {
		return nil, err
	}
	if config, err = kube.WithServer(config, url); err != nil {
		return nil, err
	}
	return kube.Open(config, r.ClientDialer(), r.Prober.Timeout(probe.Series))
}

// KubernetesVersionAt queries the version of the cluster's API server at url, without falling back to other addresses.
func (r *Runner) KubernetesVersionAt(ctx context.Context, cluster fleet.Cluster, url string) (version string, err error) {
	k, err := r.KubernetesAt(ctx, cluster, url)
	if err != nil {
		return "", err
	}
	defer k.Close()
	err = r.Prober.Query(ctx, func(ctx context.Context) error {
		version, err = k.Version(ctx)
		return err
	})
	return version, err
}

// EndpointPointsTo reports whether the endpoint's host is one of the server's addresses.
func EndpointPointsTo(endpoint string, s fleet.Server) bool {
	u, err := url.Parse(endpoint)
	return err == nil && s.HasAddress(u.Hostname())
}

// EndpointProblem explains why the cluster's endpoint does not answer, or returns "" if it does. The message assumes that the
// control planes answer.
func (r *Runner) EndpointProblem(ctx context.Context, cluster fleet.Cluster) string {
	_, err := r.KubernetesVersionAt(ctx, cluster, cluster.Endpoint)
	if err == nil {
		return ""
	}
	return fmt.Sprintf("the control planes of %s are reachable, but its endpoint %s is not (%s), and kubectl needs it. It must forward to port %s on the control planes. Or set another one: talos-manager cluster endpoint %s https://HOST:6443",
		cluster.Name, cluster.Endpoint, talos.ErrorText(err), APIPort, cluster.Name)
}

// RecordKubernetesVersion records the Kubernetes version that a cluster runs, so that new nodes join with it whatever was
// configured. It ignores the versions of an upgrade in progress, during which API servers of both versions answer.
func (r *Runner) RecordKubernetesVersion(ctx context.Context, clusterID, version string) error {
	cluster, err := r.Store.Cluster(ctx, clusterID)
	if err != nil || cluster.KubernetesVersion == version || cluster.KubernetesUpgrade.InvolvesVersion(version) { // an upgrade records its own progress
		return err
	}
	previous := cluster.KubernetesVersion
	if err := r.Store.SetKubernetesVersions(ctx, cluster, version, stillWantedVersion(cluster.WantedKubernetes, version), fleet.KubernetesUpgrade{}); err != nil {
		return err
	}
	return r.Audit(ctx, "talos-manager", "cluster.kubernetes", "cluster", cluster.ID, cluster.Name+" runs Kubernetes "+version+", previously recorded as "+previous)
}

// RecordTalosVersion records the Talos version that all nodes of a cluster run, however they got it, so that the next node gets
// it too. The form of the machine configs stays unless the version is too old for it. A version newer than this program supports
// is not recorded.
func (r *Runner) RecordTalosVersion(ctx context.Context, clusterID, version string) error {
	cluster, err := r.Store.Cluster(ctx, clusterID)
	if err != nil || cluster.TalosVersion == version || machineconfig.CheckTalosVersion(version) != nil {
		return err
	}
	installing, err := r.Store.CountServers(ctx, store.ServerFilter{ClusterID: clusterID, States: []fleet.State{fleet.Installing}, IncludeMissing: true})
	if err != nil || installing > 0 { // installs in progress use the recorded version
		return err
	}

	previous, form := cluster, cluster.ConfigFormVersion()
	cluster.TalosVersion, cluster.ConfigForm = version, ""
	if fleet.IsNewerMinor(version, form) {
		cluster.ConfigForm = form
	}
	cluster.WantedTalos = stillWantedVersion(cluster.WantedTalos, version)
	if err := r.Store.PatchCluster(ctx, previous, cluster); err != nil {
		return err
	}
	return r.Audit(ctx, "talos-manager", "cluster.talos", "cluster", cluster.ID, cluster.Name+" runs Talos "+version+", previously recorded as "+previous.TalosVersion)
}

// stillWantedVersion returns wanted, or "" if the cluster already runs that version or a later minor.
func stillWantedVersion(wanted, running string) string {
	if wanted == running || fleet.IsNewerMinor(running, wanted) {
		return ""
	}
	return wanted
}

// configCache caches kubeconfigs or talosconfigs in memory.
type configCache struct {
	mu      sync.Mutex
	entries map[string]configCacheEntry
}

type configCacheEntry struct {
	value     []byte
	fetchedAt time.Time
}

const configCacheTTL = time.Hour

// get returns the cached value, calling fetch if it is older than configCacheTTL. If fetch fails, get returns the stale value.
func (c *configCache) get(key string, now time.Time, fetch func() ([]byte, error)) ([]byte, error) {
	c.mu.Lock()
	cached := c.entries[key]
	c.mu.Unlock()
	if cached.value != nil && now.Sub(cached.fetchedAt) < configCacheTTL {
		return cached.value, nil
	}
	fresh, err := fetch()
	if err != nil {
		if cached.value != nil {
			return cached.value, nil
		}
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries[key] = configCacheEntry{fresh, now}
	return fresh, nil
}

// CheckEndpointStep is the first step of an endpoint change. It changes nothing.
const CheckEndpointStep = "look at the control planes"
