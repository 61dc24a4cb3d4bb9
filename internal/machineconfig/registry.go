package machineconfig

import "bytes"

// KubernetesRegistry serves the images of Kubernetes and etcd, and the pause image that every pod needs.
const KubernetesRegistry = "registry.k8s.io"

// NeedsKubernetesRegistry reports whether a node with this config must reach KubernetesRegistry from its own address.
func NeedsKubernetesRegistry(machineConfig []byte) (bool, error) {
	c, err := loadConfig(machineConfig)
	if err != nil {
		return false, err
	}
	text := bytes.ToLower(machineConfig)
	mentions := func(word string) bool { return bytes.Contains(text, []byte(word)) }

	mirrors := c.RegistryMirrorConfigs()
	hasMirror := mirrors[KubernetesRegistry] != nil || mirrors["*"] != nil
	hasCustomPause := mentions("sandbox_image") || mentions("pinned_images") // in the settings of containerd 1 and 2
	replacesAllImages := hasCustomPause && !mentions(KubernetesRegistry)
	return !hasMirror && !replacesAllImages && !mentions("https_proxy:"), nil
}
