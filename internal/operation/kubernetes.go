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

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// Kubeconfig fetches an admin kubeconfig of a cluster from its control planes: the first that answers gives it.
func (o *Runner) Kubeconfig(ctx context.Context, clusterRef string) ([]byte, error) {
	cluster, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return nil, err
	}
	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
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
	defer cancel() // of those that were slower
	answers := make(chan answer, len(planes))
	for _, s := range planes {
		go func() {
			config, err := o.kubeconfigFrom(ctx, &cluster, s)
			answers <- answer{config, err}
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
	return nil, fleet.Errorf(fleet.Unavailable, "no control plane of cluster %s gives a kubeconfig: %w", cluster.Name, errors.Join(problems...)).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable})
}

func (o *Runner) kubeconfigFrom(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) ([]byte, error) {
	node, err := o.Node(ctx, cluster, s)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	var config []byte
	err = talos.Look(ctx, func(ctx context.Context) error {
		config, err = node.Kubeconfig(ctx)
		return err
	})
	return config, err
}

// Kubernetes opens the API of a cluster: at its endpoint, or where that does not answer, at one of its control planes. The
// admin kubeconfig is fetched once an hour and kept in memory: its certificate ends one day, and the cluster's authority may
// be exchanged.
func (o *Runner) Kubernetes(ctx context.Context, clusterID string) (*kube.Cluster, error) {
	cluster, err := o.Store.Cluster(ctx, clusterID)
	if err != nil {
		return nil, err
	}
	config, err := o.keptKubeconfig(ctx, cluster)
	if err != nil {
		return nil, err
	}
	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return nil, err
	}
	var others []string
	for _, s := range planes {
		if !s.IsLost() { // its API server would answer from the old etcd
			others = append(others, net.JoinHostPort(s.Address(), APIPort))
		}
	}
	return kube.Open(config, o.Dial, others...)
}

func (o *Runner) keptKubeconfig(ctx context.Context, cluster fleet.Cluster) ([]byte, error) {
	return o.kubeconfigs.get(cluster.ID+fmt.Sprintf(" %x", sha256.Sum256(slices.Concat(cluster.Secrets, cluster.AcceptedSecrets))), o.Now(), func() ([]byte, error) {
		config, err := o.Kubeconfig(ctx, cluster.ID)
		if fleet.CauseOf(err).Code != fleet.CodeTalosUnreachable || cluster.BootstrappedAt.IsZero() {
			return config, err
		}
		// Kubernetes may answer all the same: a firewall can have closed the port of Talos only.
		return machineconfig.AdminKubeconfig(&cluster, 24*time.Hour)
	})
}

// APIPort is where Talos has the API server of a control plane listen.
const APIPort = "6443"

// VersionAt asks for the version of a cluster's Kubernetes API at one address, and at no other.
func (o *Runner) VersionAt(ctx context.Context, cluster fleet.Cluster, url string) (version string, err error) {
	config, err := o.keptKubeconfig(ctx, cluster)
	if err != nil {
		return "", err
	}
	if config, err = kube.WithServer(config, url); err != nil {
		return "", err
	}
	k, err := kube.Open(config, o.Dial)
	if err != nil {
		return "", err
	}
	defer k.Close()
	err = talos.Look(ctx, func(ctx context.Context) error {
		version, err = k.Version(ctx)
		return err
	})
	return version, err
}

// LeadsTo says whether an endpoint is an address of a server.
func LeadsTo(endpoint string, s fleet.Server) bool {
	u, err := url.Parse(endpoint)
	return err == nil && s.HasAddress(u.Hostname())
}

// EndpointProblem says why the endpoint of a cluster does not answer though its control planes do, "" if it does.
func (o *Runner) EndpointProblem(ctx context.Context, cluster fleet.Cluster) string {
	_, err := o.VersionAt(ctx, cluster, cluster.Endpoint)
	if err == nil {
		return ""
	}
	return fmt.Sprintf("the control planes of %s answer, its endpoint %s does not (%s): kubectl needs it. It must lead to port %s of the control planes. Or choose another one: talos-manager cluster endpoint %s https://HOST:6443",
		cluster.Name, cluster.Endpoint, talos.ErrorText(err), APIPort, cluster.Name)
}

// RunsKubernetes notes which Kubernetes a cluster runs: nodes join it with that version, whatever was configured. While it is upgraded here, API
// servers of both versions answer.
func (o *Runner) RunsKubernetes(ctx context.Context, clusterID, version string) error {
	cluster, err := o.Store.Cluster(ctx, clusterID)
	if err != nil || cluster.KubernetesVersion == version || cluster.KubernetesUpgrade.Involves(version) { // an upgrade notes itself how far it is
		return err
	}
	was := cluster.KubernetesVersion
	if err := o.Store.SetKubernetes(ctx, cluster, version, unmet(cluster.WantedKubernetes, version), fleet.KubernetesUpgrade{}); err != nil {
		return err
	}
	return o.Audit(ctx, "talos-manager", "cluster.kubernetes", "cluster", cluster.ID, cluster.Name+" runs Kubernetes "+version+", our records had "+was)
}

// RunsTalos notes which Talos all nodes of a cluster run, however they came to it: the next node gets that, too. The form of their
// machine configs stays, unless an older Talos does not know it. A version that is newer than this program is left out of the record.
func (o *Runner) RunsTalos(ctx context.Context, clusterID, version string) error {
	cluster, err := o.Store.Cluster(ctx, clusterID)
	if err != nil || cluster.TalosVersion == version || machineconfig.CheckTalosVersion(version) != nil {
		return err
	}
	installing, err := o.Store.CountServers(ctx, store.ServerFilter{ClusterID: clusterID, States: []fleet.State{fleet.Installing}, IncludeMissing: true})
	if err != nil || installing > 0 { // with the version that the record has
		return err
	}

	was, form := cluster, cluster.ConfigFormVersion()
	cluster.TalosVersion, cluster.ConfigForm = version, ""
	if machineconfig.IsNewerMinor(version, form) {
		cluster.ConfigForm = form
	}
	cluster.WantedTalos = unmet(cluster.WantedTalos, version)
	if err := o.Store.ChangeCluster(ctx, was, cluster); err != nil {
		return err
	}
	return o.Audit(ctx, "talos-manager", "cluster.talos", "cluster", cluster.ID, cluster.Name+" runs Talos "+version+", our records had "+was.TalosVersion)
}

// unmet is what is still wanted of a cluster that runs a version: nothing once it has that, or a later minor.
func unmet(wanted, runs string) string {
	if wanted == runs || machineconfig.IsNewerMinor(runs, wanted) {
		return ""
	}
	return wanted
}

// keep remembers for a while what was fetched.
type keep struct {
	mu  sync.Mutex
	all map[string]kept
}

type kept struct {
	value []byte
	at    time.Time
}

const keepFor = time.Hour

// get gives what was fetched less than an hour ago, or fetches it. What is older serves while it cannot be had anew.
func (k *keep) get(key string, now time.Time, fetch func() ([]byte, error)) ([]byte, error) {
	k.mu.Lock()
	have := k.all[key]
	k.mu.Unlock()
	if have.value != nil && now.Sub(have.at) < keepFor {
		return have.value, nil
	}
	got, err := fetch()
	if err != nil {
		if have.value != nil {
			return have.value, nil
		}
		return nil, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.all[key] = kept{got, now}
	return got, nil
}
