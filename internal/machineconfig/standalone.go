package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
)

// A standalone node serves the Talos API with its cluster's certificates, but joins neither Kubernetes nor etcd. It gets no
// pods and has no vote, so it can reboot at any time. Talos applies both settings without a reboot.

// noAddresses is a subnet filter that selects nothing. Talos does not start etcd before it has an address to advertise. Source:
// talos controllers/etcd/spec.go.
var noAddresses = []string{"!0.0.0.0/0", "!::/0"}

// Standalone returns a machine config that keeps its node out of Kubernetes and etcd.
func Standalone(text []byte) ([]byte, error) {
	c, err := loadConfig(text)
	if err != nil {
		return nil, err
	}
	return withJoinSettings(c, true, noAddresses)
}

// IsStandalone reports whether a machine config keeps its node out of Kubernetes and etcd.
func IsStandalone(text []byte) bool {
	c, err := loadConfig(text)
	if err != nil || !skipsRegistration(c) {
		return false
	}
	return !c.Machine().Type().IsControlPlane() || slices.Equal(c.Cluster().Etcd().AdvertisedSubnets(), noAddresses)
}

// EndStandalone undoes Standalone, with the values of the wanted config. Other differences stay, because they may need a reboot.
func EndStandalone(running, wanted []byte) ([]byte, error) {
	c, err := loadConfig(running)
	if err != nil {
		return nil, err
	}
	w, err := loadConfig(wanted)
	if err != nil {
		return nil, err
	}
	return withJoinSettings(c, skipsRegistration(w), w.Cluster().Etcd().AdvertisedSubnets())
}

// UsesDiscoveryService reports whether a node learns the addresses of its control planes without Kubernetes.
func UsesDiscoveryService(text []byte) bool {
	c, err := loadConfig(text)
	return err == nil && len(c.DiscoveryServiceConfigs()) > 0
}

func skipsRegistration(c config.Provider) bool {
	return c.K8sNodeConfig() != nil && c.K8sNodeConfig().SkipNodeRegistration()
}

func withJoinSettings(c config.Provider, skipRegistration bool, etcdSubnets []string) ([]byte, error) {
	var skip *bool
	if skipRegistration {
		skip = &skipRegistration
	}
	all := c.Clone().Documents()
	if hasDocument(c, k8s.KubeletConfig) && !hasDocument(c, k8s.KubeNodeConfig) { // that document excludes machine.kubelet
		all = append(all, k8s.NewKubeNodeConfigV1Alpha1())
	}
	hasNodeDocument := slices.ContainsFunc(all, func(d coreconfig.Document) bool { return d.Kind() == k8s.KubeNodeConfig })

	for _, document := range all {
		switch d := document.(type) {
		case *k8s.KubeNodeConfigV1Alpha1:
			d.SkipNodeRegistrationConfig = skip
		case *v1alpha1.Config:
			if !hasNodeDocument {
				ensure(&ensure(&d.MachineConfig).MachineKubelet).KubeletSkipNodeRegistration = skip
			}
			if c.Machine().Type().IsControlPlane() {
				ensure(&ensure(&d.ClusterConfig).EtcdConfig).EtcdAdvertisedSubnets = etcdSubnets
			}
		}
	}

	changed, err := container.New(all...)
	if err != nil {
		return nil, err
	}
	return encodeConfig(changed)
}

// ensure returns *p, and allocates it first if it is nil.
func ensure[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}
