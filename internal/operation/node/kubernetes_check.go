package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	clusterLook    = 10 * time.Second // how often it is looked whether a cluster is ready for an upgrade
	clusterPatient = 10 * time.Minute
	// oldestKubelet is how many minors a kubelet may be older than an API server. Source: the version skew policy of Kubernetes.
	oldestKubelet = 3
)

// kubernetesFor decides which Kubernetes a cluster is upgraded to: the one that was asked for, or is wanted already, or that its Talos brings.
func kubernetesFor(in operation.Request) (u kubernetesUpgrade, err error) {
	c := in.Cluster
	u.From = c.KubernetesVersion
	asked := in.Options.(verb.KubernetesOptions).To
	if u.To = cmp.Or(asked, c.NextKubernetes()); asked+c.WantedKubernetes+c.KubernetesUpgrade.Version == "" {
		if next := machineconfig.DefaultKubernetesFor(c.TalosVersion); machineconfig.IsOlder(u.From, next) {
			u.To = next
		}
	}
	u.To = "v" + strings.TrimPrefix(u.To, "v")
	if strings.Count(u.To, ".") < 2 {
		return u, fleet.Errorf(fleet.Invalid, "%s is no release of Kubernetes", u.To).WithHint("write all of it: --to %s", machineconfig.DefaultKubernetes())
	}
	if err := machineconfig.CheckKubernetesRollback(c, u.To); err != nil {
		return u, err
	}
	return u, machineconfig.CheckUpgradeTarget(c.TalosVersion, c.NextTalos(), u.From, u.To) // what each node runs is looked at later
}

// mayUpgradeKubernetes refuses what a cluster cannot run, and a cluster that is not well.
func (o *Operations) mayUpgradeKubernetes(ctx context.Context, in operation.Request) error {
	if _, err := rollout.MaxAway(in.Options, 0); err != nil {
		return err
	}
	u, err := kubernetesFor(in)
	if err != nil {
		return err
	}
	if in.Cluster.BootstrappedAt.IsZero() {
		return fleet.Errorf(fleet.Refused, "cluster %s does not run yet", in.Cluster.Name).WithHint("change the version that it begins with: %s", fleet.Command("cluster update", in.Cluster.Name, "--kubernetes-version="+u.To))
	}
	if err := o.fitsKubernetes(ctx, in, u); err != nil {
		return err
	}
	why, err := o.unready(ctx, in)
	if err != nil || why == "" {
		return err
	}
	return fleet.Errorf(fleet.Refused, "cluster %s is not ready for an upgrade: %s", in.Cluster.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeNotReady}).WithHint("look at the nodes: %s", fleet.Command("cluster health", in.Cluster.Name))
}

// fitsKubernetes refuses a version that a node, or a patch of the settings, does not go along with.
func (o *Operations) fitsKubernetes(ctx context.Context, in operation.Request, u kubernetesUpgrade) error {
	servers, err := o.rollouts.Servers(ctx, in)
	if err != nil {
		return err
	}
	if err := o.layers.CheckKubernetes(ctx, in.Cluster, servers, u.To); err != nil {
		return err
	}
	for _, s := range servers {
		if s.TalosVersion != "" && machineconfig.CheckTalosVersion(s.TalosVersion) == nil {
			if err := machineconfig.CheckVersions(s.TalosVersion, u.To); err != nil {
				return fleet.Errorf(fleet.Refused, "server %s: %w", s.Name, err).WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).
					WithHint("upgrade Talos first: %s", fleet.Command(verb.UpgradeCluster.Command(), in.Cluster.Name))
			}
		}
		if behind := len(machineconfig.UpgradeMinors(s.KubernetesVersion, u.To)); s.KubernetesVersion != "" && behind > oldestKubelet {
			return fleet.Errorf(fleet.Refused, "the kubelet of %s is %s, too old for API servers of %s", s.Name, s.KubernetesVersion, u.To).
				WithHint("give it the machine config of the settings first: %s", fleet.Command(verb.GivesConfigs().Command(), s.Name))
		}
		if err := o.takesKubernetes(ctx, s, u.To); err != nil {
			return err
		}
	}
	return nil
}

// takesKubernetes refuses settings that would keep a part of Kubernetes at another version.
func (o *Operations) takesKubernetes(ctx context.Context, s fleet.Server, version string) error {
	config, err := o.Renderer.WithKubernetes(ctx, s, version)
	if err != nil {
		return fleet.Errorf(fleet.Refused, "%s cannot run Kubernetes %s with its settings: %w", s.Name, version, err).WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("%s", fleet.AdviceOf(err))
	}
	images, err := machineconfig.KubernetesImages(config)
	if err != nil {
		return err
	}
	for _, part := range fleet.KubernetesComponents() {
		if image := images[part]; image != "" && machineconfig.ImageVersion(image) != version {
			return fleet.Errorf(fleet.Refused, "a patch of %s gives %s the image %s, whatever the cluster runs", s.Name, part, image).
				WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
				WithHint("write ${kubernetes_version} there instead of the version, or leave the image out. To see which patch it is: %s", fleet.Command("machine-config explain", s.Name))
		}
	}
	return nil
}

// unready says why a cluster cannot be upgraded now, "" if it can.
func (o *Operations) unready(ctx context.Context, in operation.Request) (why string, err error) {
	silent, others, err := o.driftsFrom(ctx, in)
	switch {
	case err != nil:
		return "", err
	case len(silent) > 0:
		return "these nodes do not answer: " + fleet.JoinTruncated(silent, mostNames), nil
	case len(others) > 0:
		return "", fleet.Errorf(fleet.Refused, "these nodes do not run the machine config of the settings: %s. They would get more than a new Kubernetes", fleet.JoinTruncated(others, mostNames)).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("give it to them first: %s", fleet.Command(verb.ApplyCluster.Command(), in.Cluster.Name))
	}

	servers, err := o.rollouts.Servers(ctx, in)
	if err != nil {
		return "", err
	}
	k, err := o.Kubernetes(ctx, in.Cluster.ID)
	if err != nil {
		return talos.ErrorText(err), nil
	}
	defer k.Close()
	nodes, err := k.Nodes(ctx)
	if err != nil {
		return talos.ErrorText(err), nil
	}
	var names []string
	for _, s := range servers {
		names = append(names, s.Hostname())
	}
	if waits := kube.DescribeUnready(nodes, names...); waits != "" {
		return "it waits for " + waits, nil
	}

	planes := slices.DeleteFunc(servers, func(s fleet.Server) bool { return s.Assignment.Role != fleet.ControlPlane })
	if why := o.Etcd.Inspect(ctx, in.Cluster, planes).UnsettledReason(func(etcd.Member) bool { return true }); why != "" {
		return "etcd: " + why, nil
	}
	return "", ctx.Err()
}

// driftsFrom names the nodes that differ from the settings by more than the images of Kubernetes, and those that do not answer.
func (o *Operations) driftsFrom(ctx context.Context, in operation.Request) (silent, others []string, err error) {
	var mu sync.Mutex
	sr := o.kubernetesSeries()
	sr.Preview = func(ctx context.Context, _ any, in operation.Request) (g rollout.Change, err error) {
		l, err := o.outlook(ctx, in)
		if err != nil || l.runs || !slices.ContainsFunc(l.Diff.ChangeNames(), func(name string) bool { return !slices.Contains(imagesOfKubernetes, name) }) {
			return g, err
		}
		mu.Lock()
		defer mu.Unlock()
		others = append(others, in.Server.Name)
		return g, nil
	}
	_, silent, err = o.rollouts.Scan(ctx, in, sr)
	slices.SortFunc(others, fleet.CompareNames)
	return silent, others, err
}

// imagesOfKubernetes are how a difference of machine configs names the images of the parts of Kubernetes, in both forms of configs.
var imagesOfKubernetes = []string{
	"cluster.apiServer.image", "cluster.controllerManager.image", "cluster.scheduler.image", "cluster.proxy.image", "machine.kubelet.image",
	"KubeAPIServerConfig image", "KubeControllerManagerConfig image", "KubeSchedulerConfig image", "KubeProxyConfig image", "KubeletConfig image",
}

// checkKubernetes waits until the cluster is ready for the upgrade.
func (o *Operations) checkKubernetes(ctx context.Context, run *workflow.Run) error {
	in, u, err := o.wantedUpgrade(ctx, run)
	if err != nil {
		return err
	}
	if err := o.fitsKubernetes(ctx, in, u); err != nil {
		return err
	}
	why, err := o.unready(ctx, in)
	if err != nil || why == "" {
		return err
	}
	return o.awaitNodes(in, why)
}

func (o *Operations) awaitNodes(in operation.Request, why string) error {
	return workflow.Wait(fmt.Sprintf("%s to be ready for the upgrade: %s", in.Cluster.Name, why), o.Paced(clusterLook)).Within(o.Paced(clusterPatient)).
		Because(fleet.Cause{Code: fleet.CodeNotReady}).WithHint("look at the nodes: %s", fleet.Command("cluster health", in.Cluster.Name))
}
