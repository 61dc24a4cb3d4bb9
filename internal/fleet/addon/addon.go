// Package addon describes the built-in add-ons: their charts, and the values that fit them to a cluster.
package addon

import (
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The Secret from which Hetzner's charts read the API token. All built-in add-ons use its namespace.
const (
	Namespace   = "kube-system"
	TokenSecret = "hcloud"
	TokenKey    = "token"
)

const hetznerCharts = "https://charts.hetzner.cloud"

// Builtin is an add-on that the manager knows how to configure.
type Builtin struct {
	Name        string
	Description string
	Source      client.AddonSource // with the recommended version
	HoldsToken  bool
	IsCNI       bool              // nodes are not Ready without it
	CrashCauses map[string]string // what to check first if its pods crash, by kind of workload

	values        func(version string, f Facts) table
	controllerKey string // of the controller's values, if they are nested
	replicasKey   string
	// newestKubernetes is what the makers support, by minor version of the chart. Other versions cause no warning.
	newestKubernetes map[string]string

	fixedIn  string // older versions have knownBug
	knownBug string
}

// Builtins returns the built-in add-ons in install order.
func Builtins() []Builtin {
	return []Builtin{{
		Name:             client.AddonCilium,
		Description:      "Cilium: pod networking, in place of Flannel and kube-proxy",
		Source:           source("https://helm.cilium.io", "cilium", "1.19.6"),
		IsCNI:            true,
		values:           ciliumValues,
		controllerKey:    "operator",
		replicasKey:      "replicas",
		newestKubernetes: map[string]string{"1.19": "1.35"},
	}, {
		Name:             client.AddonCloudController,
		Description:      "Hetzner cloud controller: load balancers for Services",
		Source:           source(hetznerCharts, "hcloud-cloud-controller-manager", "1.35.0"),
		HoldsToken:       true,
		values:           cloudControllerValues,
		replicasKey:      "replicaCount",
		newestKubernetes: map[string]string{"1.35": "1.36"},
		fixedIn:          "1.30.1",
		knownBug:         "can crash because the Cloud API no longer reports datacenters",
		CrashCauses: map[string]string{
			"Deployment": "Check that its Hetzner API token is valid, and that the cluster's network exists",
		},
	}, {
		Name:             client.AddonCSI,
		Description:      "Hetzner CSI driver: volumes for PersistentVolumeClaims",
		Source:           source(hetznerCharts, "hcloud-csi", "2.22.1"),
		HoldsToken:       true,
		values:           csiValues,
		controllerKey:    "controller",
		replicasKey:      "replicaCount",
		newestKubernetes: map[string]string{"2.22": "1.36"},
		fixedIn:          "2.22.1",
		knownBug:         "can create volumes in the wrong location",
		CrashCauses: map[string]string{
			"Deployment": "Check that its Hetzner API token is valid",
			"DaemonSet":  "Check that the node's route to the metadata service (169.254.169.254) uses the public interface",
		},
	}, {
		Name:        client.AddonMetricsServer,
		Description: "Resource metrics for kubectl top and pod autoscaling",
		Source:      source("https://kubernetes-sigs.github.io/metrics-server", "metrics-server", "3.13.1"),
		values:      metricsServerValues,
		replicasKey: "replicas",
	}}
}

func source(repository, chart, version string) client.AddonSource {
	return client.AddonSource{Repository: repository, Chart: chart, Version: version, Namespace: Namespace}
}

// Lookup returns the built-in add-on with the given name. The zero Builtin has no values and no warnings.
func Lookup(name string) (Builtin, bool) {
	for _, b := range Builtins() {
		if b.Name == name {
			return b, true
		}
	}
	return Builtin{}, false
}

// IsBuiltinRepository reports whether a built-in add-on comes from the repository.
func IsBuiltinRepository(url string) bool {
	return slices.ContainsFunc(Builtins(), func(b Builtin) bool { return b.Source.Repository == url })
}

// Recommended returns the version that this manager proposes, or "" if the given one is at least as new.
func (b Builtin) Recommended(version string) string {
	if isOlder(version, b.Source.Version) {
		return b.Source.Version
	}
	return ""
}

// Warnings returns the known bugs of a chart version.
func (b Builtin) Warnings(version string) []string {
	if !isOlder(version, b.fixedIn) {
		return nil
	}
	return []string{fmt.Sprintf("%s %s %s: upgrade to %s or later", b.Name, version, b.knownBug, b.fixedIn)}
}

// KubernetesWarnings warns if the makers do not support a chart version on that Kubernetes.
func (b Builtin) KubernetesWarnings(version, kubernetes string) []string {
	newest, minor := b.newestKubernetes[minorOf(version)], minorOf(kubernetes)
	if !isOlder(newest+".0", minor+".0") {
		return nil
	}
	return []string{fmt.Sprintf("version %s is supported up to Kubernetes %s, not on %s", version, newest, minor)}
}

func minorOf(version string) string {
	v, _ := fleet.ParseVersion(version)
	return fmt.Sprintf("%d.%d", v.Major, v.Minor)
}

// isOlder reports false if either version is invalid.
func isOlder(version, than string) bool {
	a, errA := fleet.ParseVersion(version)
	b, errB := fleet.ParseVersion(than)
	return errA == nil && errB == nil && a.Before(b)
}
