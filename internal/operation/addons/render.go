package addons

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/remote/chart"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// rendering holds an add-on's objects in install order, and the inputs that are recorded with them.
type rendering struct {
	manifests []map[string]any
	defaults  map[string]any
	location  string
}

// render needs k only if the cluster is bootstrapped.
func (p *Applier) render(
	ctx context.Context, k *kube.Cluster, c fleet.Cluster, a fleet.Addon, archive []byte,
) (rendering, error) {
	facts := addon.Facts{
		Location: a.Location, NetworkID: c.Cloud.Network.ID,
		TokenRevision: fmt.Sprintf("%.6x", sha256.Sum256([]byte(a.Token))), // the same on every manager
	}
	if c.CloudNetwork != "" || c.VSwitchID != "" { // a vSwitch, which has the lower MTU, can join a network later
		facts.MTU = cmp.Or(c.PrivateMTU, firewall.VSwitchMTU)
	}
	builtin, isBuiltin := addon.Lookup(a.Name)
	if isBuiltin && !c.BootstrappedAt.IsZero() {
		if err := p.addClusterFacts(ctx, k, c, a, &facts); err != nil {
			return rendering{}, err
		}
	}

	defaults := builtin.Values(a.Version, facts)
	manifests, err := p.ops.Charts.Render(ctx, archive, chart.Release{
		Name: a.Name, Namespace: a.Namespace, KubernetesVersion: c.KubernetesVersion, Defaults: defaults, Values: a.Values,
	})
	if err != nil {
		return rendering{}, sensitiveError{err, "the chart does not render"}
	}
	if a.Token != "" {
		secret := emptyManifest(tokenSecret)
		secret["data"] = map[string]any{addon.TokenKey: base64.StdEncoding.EncodeToString([]byte(a.Token))}
		manifests = slices.Insert(manifests, 0, secret)
	}
	return rendering{manifests, defaults, facts.Location}, nil
}

// addNamespace does what --create-namespace does in Helm.
func (r *rendering) addNamespace(ref fleet.ObjectRef) {
	if !slices.ContainsFunc(r.manifests, func(m map[string]any) bool { return kube.RefOf(m, "") == ref }) {
		r.manifests = slices.Insert(r.manifests, 0, emptyManifest(ref))
	}
}

func emptyManifest(ref fleet.ObjectRef) map[string]any {
	return map[string]any{"apiVersion": ref.APIVersion, "kind": ref.Kind, "metadata": map[string]any{"name": ref.Name}}
}

// addClusterFacts adds the facts that only a running cluster has, as far as the add-on uses them.
func (p *Applier) addClusterFacts(
	ctx context.Context, k *kube.Cluster, c fleet.Cluster, a fleet.Addon, f *addon.Facts,
) error {
	servers, err := p.ops.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, WithoutFacts: true})
	if err != nil {
		return err
	}
	if a.Token != "" && isInOtherProject(c, servers, a.AccountID) {
		return fleet.Errorf(fleet.Refused, "the saved token is not for the Cloud project of cluster %s", c.Name)
	}
	f.Location = cmp.Or(f.Location, mainLocation(servers))
	planes := lists.Filter(servers, func(s fleet.Server) bool { return s.Assignment.Role == fleet.ControlPlane })
	if builtin, _ := addon.Lookup(a.Name); a.AppliedAt.IsZero() {
		f.IsRedundant = len(planes) >= placement.ControlPlanes
	} else { // it keeps its replicas, also while a control plane is being replaced
		f.IsRedundant = len(planes) > 1 && builtin.WasRedundant(a.Defaults)
	}
	nodes := lists.Filter(servers, func(s fleet.Server) bool { return s.IsNode() })

	switch a.Name {
	case client.AddonCloudController:
		layer, err := p.ops.Store.Layer(ctx, fleet.ScopeCluster, c.ID)
		hasPublicNode := slices.ContainsFunc(nodes, func(s fleet.Server) bool { return !s.InNetwork })
		f.PrivateTargets = layer.NodeNetwork().IsValid() || !hasPublicNode
		return err
	case client.AddonCSI:
		managerID, idErr := p.ops.Store.ManagerID(ctx)
		classes, err := k.DefaultStorageClasses(ctx)
		f.VolumeLabels = provider.ClusterLabels(managerID, c.ID)
		f.HasDefaultClass = slices.ContainsFunc(classes, func(name string) bool { return name != addon.StorageClass })
		return cmp.Or(idErr, err)
	}

	// Servers that are still being installed count too, or the values would depend on the moment.
	var configs []machineconfig.JoinFacts
	for _, s := range servers {
		config, err := p.ops.JoinFacts(ctx, s.ID)
		if err != nil && !s.IsNode() { // a patch may need facts that only its install reads
			continue
		}
		if err != nil {
			return sensitiveError{err, "the machine config of " + s.Name + " does not render"}
		}
		if config.HasFlannel && s.IsNode() && a.Name == client.AddonCilium {
			return fleet.Errorf(fleet.Refused, "cluster %s runs Flannel, so it cannot also run Cilium", c.Name).
				WithHint("keep Flannel, or create a new cluster with --cni cilium")
		}
		configs = append(configs, config)
	}
	isUnsigned := func(config machineconfig.JoinFacts) bool { return !config.SignedKubelet }
	f.SignedKubelets = len(configs) > 0 && !slices.ContainsFunc(configs, isUnsigned)
	return nil
}

// isInOtherProject reports whether a cluster has Cloud servers, but uses nothing of the account. Its servers may have
// been ordered after the token was saved.
func isInOtherProject(c fleet.Cluster, servers []fleet.Server, accountID string) bool {
	cloud := lists.Filter(servers, func(s fleet.Server) bool { return s.Provider == fleet.HetznerCloud })
	used := lists.Map(cloud, func(s fleet.Server) string { return s.AccountID })
	used = append(used, c.Cloud.Network.AccountID, c.Cloud.Balancer.AccountID)
	return len(cloud) > 0 && !slices.Contains(used, accountID)
}

// mainLocation returns the Hetzner location with the most servers. Robot names a datacenter in it, like FSN1-DC8.
func mainLocation(servers []fleet.Server) (main string) {
	counts := map[string]int{}
	for _, s := range servers {
		if s.Provider == fleet.Manual {
			continue
		}
		location, _, _ := strings.Cut(strings.ToLower(s.Location), "-")
		if counts[location]++; counts[location] > counts[main] {
			main = location
		}
	}
	return main
}
