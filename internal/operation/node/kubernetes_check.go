package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	clusterPollInterval = 10 * time.Second
	clusterReadyTimeout = 10 * time.Minute
	// maxKubeletSkew is how many minors a kubelet may be older than an API server. Source: the version skew policy of Kubernetes.
	maxKubeletSkew = 3
)

// resolveKubernetesUpgrade picks the target version: the requested one, else the one already wanted, else the default of the
// cluster's Talos.
func resolveKubernetesUpgrade(req kubernetesRequest) (u kubernetesUpgrade, err error) {
	c := req.Cluster
	u.From = c.KubernetesVersion
	requested := req.Options.To
	if u.To = cmp.Or(requested, c.NextKubernetes()); requested+c.WantedKubernetes+c.KubernetesUpgrade.Version == "" {
		if next := machineconfig.DefaultKubernetesFor(c.TalosVersion); fleet.IsOlder(u.From, next) {
			u.To = next
		}
	}
	u.To = "v" + strings.TrimPrefix(u.To, "v")
	if strings.Count(u.To, ".") < 2 {
		return u, fleet.Errorf(fleet.Invalid, "%s is not a Kubernetes release", u.To).WithHint("specify the full version: --kubernetes-version %s", machineconfig.DefaultKubernetes())
	}
	if err := machineconfig.CheckKubernetesRollback(c, u.To); err != nil {
		return u, err
	}
	return u, machineconfig.CheckUpgradeTarget(c.TalosVersion, c.NextTalos(), u.From, u.To) // each node's own version is checked later
}

// checkUpgradeKubernetes refuses a version that the cluster cannot run, and an unhealthy cluster.
func (o *Operations) checkUpgradeKubernetes(ctx context.Context, req kubernetesRequest) error {
	if _, err := rollout.MaxUnavailable(req.Options, 0); err != nil {
		return err
	}
	u, err := resolveKubernetesUpgrade(req)
	if err != nil {
		return err
	}
	if req.Cluster.BootstrappedAt.IsZero() {
		return fleet.Errorf(fleet.Refused, "cluster %s is not running yet", req.Cluster.Name).WithHint("change its initial version: %s", fleet.Command("cluster update", req.Cluster.Name, "--kubernetes-version="+u.To))
	}
	if err := o.checkKubernetesCompatible(ctx, req.Request, u); err != nil {
		return err
	}
	why, err := o.clusterNotReadyReason(ctx, req.Request)
	if err != nil || why == "" {
		return err
	}
	return fleet.Errorf(fleet.Refused, "cluster %s is not ready for an upgrade: %s", req.Cluster.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeNotReady}).WithHint("check the nodes: %s", fleet.Command("cluster health", req.Cluster.Name))
}

// checkKubernetesCompatible refuses a version that is incompatible with a node or a patch.
func (o *Operations) checkKubernetesCompatible(ctx context.Context, req operation.Request, u kubernetesUpgrade) error {
	servers, err := o.rollouts.SelectServers(ctx, req)
	if err != nil {
		return err
	}
	if err := o.layers.CheckKubernetesUpgrade(ctx, req.Cluster, servers, u.To); err != nil {
		return err
	}
	outdated := slices.DeleteFunc(slices.Clone(servers), func(s fleet.Server) bool { return checkTalosNotBehind(s, s.TalosVersion, req.Cluster, u.To) == nil })
	if len(outdated) == 1 { // several are upgraded by a roll-out, as advised below
		s := outdated[0]
		return fmt.Errorf("server %s: %w", s.Name, checkTalosNotBehind(s, s.TalosVersion, req.Cluster, u.To))
	}
	for _, s := range servers {
		if s.TalosVersion != "" && machineconfig.CheckTalosVersion(s.TalosVersion) == nil {
			if err := machineconfig.CheckVersions(s.TalosVersion, u.To); err != nil {
				return fleet.Errorf(fleet.Refused, "server %s: %w", s.Name, err).WithCause(fleet.Cause{Code: fleet.CodeTalosTooOld}).
					WithHint("upgrade Talos first: %s", fleet.Command(verb.UpgradeCluster.Command(), req.Cluster.Name))
			}
		}
		if behind := len(machineconfig.UpgradeMinors(s.KubernetesVersion, u.To)); s.KubernetesVersion != "" && behind > maxKubeletSkew {
			return fleet.Errorf(fleet.Refused, "the kubelet on %s is %s, too old for %s API servers", s.Name, s.KubernetesVersion, u.To).
				WithHint("apply the saved machine config first: %s", fleet.Command(verb.ConfigApplyVerb().Command(), s.Ref()))
		}
		if err := o.checkNoPinnedImages(ctx, s, u.To); err != nil {
			return err
		}
	}
	return nil
}

// checkTalosNotBehind refuses a node that needs its cluster's Talos to run a Kubernetes version, e.g. after a rollback.
func checkTalosNotBehind(s fleet.Server, running string, c fleet.Cluster, kubernetes string) error {
	err := machineconfig.CheckVersions(running, kubernetes)
	if err == nil || running == "" || !fleet.IsOlder(running, c.NextTalos()) || machineconfig.CheckVersions(c.NextTalos(), kubernetes) != nil {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "%w", err).WithCause(fleet.Cause{Code: fleet.CodeTalosTooOld, Servers: []string{s.Name}}).
		WithHint("upgrade Talos first: %s", fleet.Command("server upgrade", s.Ref()))
}

// checkNoPinnedImages refuses settings that would keep a Kubernetes component at another version.
func (o *Operations) checkNoPinnedImages(ctx context.Context, s fleet.Server, version string) error {
	config, err := o.Renderer.RenderWithKubernetes(ctx, s, version)
	if err != nil {
		return fleet.Errorf(fleet.Refused, "%s cannot run Kubernetes %s with its saved config: %w", s.Name, version, err).WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("%s", fleet.AdviceOf(err))
	}
	images, err := machineconfig.KubernetesImages(config)
	if err != nil {
		return err
	}
	for _, component := range fleet.KubernetesComponents() {
		if image := images[component]; image != "" && machineconfig.ImageVersion(image) != version {
			return fleet.Errorf(fleet.Refused, "a patch of %s pins %s to the image %s", s.Name, component, image).
				WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
				WithHint("replace the version with ${kubernetes_version}, or omit the image. To find the patch: %s", fleet.Command("machine-config explain", s.Ref()))
		}
	}
	return nil
}

// clusterNotReadyReason explains why the cluster cannot be upgraded now, or returns "".
func (o *Operations) clusterNotReadyReason(ctx context.Context, req operation.Request) (why string, err error) {
	unreachable, drifted, err := o.findDriftedNodes(ctx, req)
	switch {
	case err != nil:
		return "", err
	case len(unreachable) > 0:
		return "these nodes are unreachable: " + fleet.JoinTruncated(unreachable, maxNamesInSentence), nil
	case len(drifted) > 0:
		return "", fleet.Errorf(fleet.Refused, "these nodes have config drift: %s. The upgrade would also apply those changes", fleet.JoinTruncated(drifted, maxNamesInSentence)).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("apply the saved machine config first: %s", fleet.Command(verb.ApplyCluster.Command(), req.Cluster.Name))
	}

	servers, err := o.rollouts.SelectServers(ctx, req)
	if err != nil {
		return "", err
	}
	k, err := o.Kubernetes(ctx, req.Cluster.ID)
	if err != nil {
		return talos.ErrorText(err), nil
	}
	defer k.Close()
	nodes, err := k.Nodes(ctx)
	if err != nil {
		return talos.ErrorText(err), nil
	}
	names := lists.Map(servers, func(s fleet.Server) string { return s.Hostname() })
	if waits := kube.DescribeUnready(nodes, names...); waits != "" {
		return "it is waiting for " + waits, nil
	}

	controlPlanes := slices.DeleteFunc(servers, func(s fleet.Server) bool { return s.Assignment.Role != fleet.ControlPlane })
	if why := o.Etcd.Inspect(ctx, req.Cluster, controlPlanes).UnsettledReason(func(etcd.Member) bool { return true }); why != "" {
		return "etcd: " + why, nil
	}
	return "", ctx.Err()
}

// findDriftedNodes returns the nodes that do not answer, and the nodes that differ from the settings by more than the Kubernetes images.
func (o *Operations) findDriftedNodes(ctx context.Context, req operation.Request) (unreachable, drifted []string, err error) {
	var mu sync.Mutex
	series := o.kubernetesSeries()
	series.Preview = func(ctx context.Context, _ any, req operation.Request) (change rollout.Change, err error) {
		plan, err := o.planApply(ctx, operation.Typed[verb.ApplyOptions](req))
		if err != nil || plan.runsWanted || !slices.ContainsFunc(plan.Diff.ChangeNames(), func(name string) bool { return !slices.Contains(kubernetesImageFields, name) }) {
			return change, err
		}
		mu.Lock()
		defer mu.Unlock()
		drifted = append(drifted, req.Server.Name)
		return change, nil
	}
	_, unreachable, err = o.rollouts.PlanNodes(ctx, req, series)
	slices.SortFunc(drifted, fleet.CompareNames)
	return unreachable, drifted, err
}

// kubernetesImageFields are the names of the Kubernetes image fields in a config diff, for both config forms.
var kubernetesImageFields = []string{
	"cluster.apiServer.image", "cluster.controllerManager.image", "cluster.scheduler.image", "cluster.proxy.image", "machine.kubelet.image",
	"KubeAPIServerConfig image", "KubeControllerManagerConfig image", "KubeSchedulerConfig image", "KubeProxyConfig image", "KubeletConfig image",
}

func (o *Operations) waitUntilUpgradable(ctx context.Context, run *workflow.Run) error {
	req, u, err := o.loadKubernetesUpgrade(ctx, run)
	if err != nil {
		return err
	}
	if err := o.checkKubernetesCompatible(ctx, req, u); err != nil {
		return err
	}
	why, err := o.clusterNotReadyReason(ctx, req)
	if err != nil || why == "" {
		return err
	}
	return o.clusterNotReadyPause(req, why)
}

func (o *Operations) clusterNotReadyPause(req operation.Request, why string) error {
	return o.WaitAtMost(fmt.Sprintf("%s to be ready for the upgrade: %s", req.Cluster.Name, why),
		clusterPollInterval, clusterReadyTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeNotReady}).WithHint("check the nodes: %s", fleet.Command("cluster health", req.Cluster.Name))
}
