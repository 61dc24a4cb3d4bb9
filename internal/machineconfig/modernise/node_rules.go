package modernise

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

func nodeRules() []rule {
	const kubelet = "the kubelet is configured by generated documents"
	const labels = "labels, annotations and taints are in the generated KubeNodeConfig"
	const kernel = "kernel settings are separate documents"
	return []rule{
		{"machine.kubelet.nodeIP", minorKubernetesDocs, minorKubernetesDocs, "KubeNodeConfig", kubelet, moveToPath("KubeNodeConfig", "nodeIP")},
		{"machine.kubelet.registerWithFQDN", minorKubernetesDocs, minorKubernetesDocs, "KubeNodeConfig", kubelet, moveToPath("KubeNodeConfig", "registerWithFQDN")},
		{"machine.kubelet.skipNodeRegistration", minorKubernetesDocs, minorKubernetesDocs, "KubeNodeConfig", kubelet, moveToPath("KubeNodeConfig", "skipNodeRegistration")},
		{"machine.kubelet", minorKubernetesDocs, minorKubernetesDocs, "KubeletConfig", kubelet, moveKubelet},
		{"machine.nodeLabels", minorKubernetesDocs, minorKubernetesDocs, "KubeNodeConfig", labels, moveLabelsTo("labels")},
		{"machine.nodeAnnotations", minorKubernetesDocs, minorKubernetesDocs, "KubeNodeConfig", labels, moveToPath("KubeNodeConfig", "annotations")},
		{"machine.nodeTaints", minorKubernetesDocs, minorKubernetesDocs, "KubeNodeConfig", labels, moveToPath("KubeNodeConfig", "taints")},
		{"machine.pods", minorKubernetesDocs, 0, "", "static pods are separate documents", movePods},
		{"machine.features.kubePrism", minorKubernetesDocs, minorKubernetesDocs, "KubePrismConfig", "KubePrism is a generated document", moveKubePrism},
		{"machine.features.rbac", minorMultiDocument, 0, "", "always enabled", dropField},
		{"machine.features.apidCheckExtKeyUsage", minorMultiDocument, 0, "", "always enabled", dropField},
		{"machine.features.imageCache", minorKubernetesDocs, 0, "", "the image cache is a separate document", moveImageCache},
		{"machine.env", minorKubeSpanDoc, 0, "", "environment variables are a separate document", moveToPath("EnvironmentConfig", "variables")},
		{"machine.sysctls", minorKubernetesDocs, 0, "", kernel, moveToPath("SysctlConfig", "params")},
		{"machine.sysfs", minorKubernetesDocs, 0, "", kernel, moveToPath("SysfsConfig", "params")},
		{"machine.kernel.modules", minorKubernetesDocs, 0, "", kernel, moveModules},
		{"machine.udev.rules", minorKubernetesDocs, 0, "", kernel, moveToPath("UdevRulesConfig", "rules")},
	}
}

// dropField is the mover for fields that no longer have an effect.
func dropField(*rewriter, legacyField) {}

// moveLabelsTo returns a mover for labels. It deletes labels that only control planes have from control planes alone.
func moveLabelsTo(path string) func(*rewriter, legacyField) {
	return func(w *rewriter, f legacyField) {
		if !containsDelete(f.val) {
			w.ensureDocument("KubeNodeConfig", "", allNodes).set(f.key, f.val, path)
			return
		}
		for _, p := range keyValuePairs(f.val) {
			target := allNodes
			if isDelete(p[1]) && p[0].Value == constants.LabelExcludeFromExternalLB {
				target = controlPlanes // workers lack this label, and deleting a missing key fails
			}
			if p[0].Value == "$patch" {
				w.ensureDocument("KubeNodeConfig", "", controlPlanes).set(f.key, deleteDirective(), path)
				continue
			}
			w.ensureDocument("KubeNodeConfig", "", target).set(p[0], p[1], path, p[0].Value)
		}
	}
}

// extraMountsKey names the setting of the legacy kubelet section that KubeletConfig lacks.
const extraMountsKey = "extraMounts"

func moveKubelet(w *rewriter, f legacyField) {
	if isDelete(f.val) {
		w.addNote(ByHand, f, "a deleted kubelet section has no equivalent: set overrides in a KubeletConfig")
		return
	}
	if n := yamlnode.Get(f.val, extraMountsKey); n != nil && len(n.Content) > 0 {
		w.keepLegacyKubelet(f)
		return
	}

	for _, p := range keyValuePairs(f.val) {
		if p[0].Value == keyValuePairs(f.val)[0][0].Value {
			p[0].HeadComment = joinComments(f.key.HeadComment, p[0].HeadComment)
		}
		switch p[0].Value {
		case extraMountsKey: // an empty list
		case "extraConfig":
			w.ensureDocument("KubeletConfig", "", allNodes).set(p[0], p[1], "config")
		case "credentialProviderConfig":
			w.ensureDocument("KubeCredentialProviderConfig", "", allNodes).set(p[0], p[1], "configuration")
		case "disableManifestsDirectory":
			if disabled, known := parseBool(p[1]); known && !disabled {
				w.addNote(ByHand, f, "the kubelet no longer reads /etc/kubernetes/manifests: use KubeStaticPodConfig")
			}
		default:
			w.ensureDocument("KubeletConfig", "", allNodes).set(p[0], p[1], p[0].Value)
		}
	}
}

// keepLegacyKubelet keeps the whole v1alpha1 kubelet section and deletes the generated document, because only the section
// supports extra mounts.
func (w *rewriter) keepLegacyKubelet(f legacyField) {
	if w.keepOnConflict(f, "KubeletConfig") {
		return
	}
	w.deleteGenerated("KubeletConfig", "", allNodes, nil)
	whole := yamlnode.Mapping()
	for name, val := range map[string]*yaml.Node{
		"image": yamlnode.String(w.kubernetesImage("ghcr.io/siderolabs/kubelet")), "defaultRuntimeSeccompProfileEnabled": boolNode(true),
		"disableManifestsDirectory": boolNode(true),
	} {
		if yamlnode.Get(f.val, name) == nil {
			mergeKey(whole, yamlnode.String(name), val)
		}
	}
	sortKeys(whole)
	whole.Content = append(whole.Content, f.val.Content...)
	w.putBack(f.path, f.key, whole)
	w.addNote(Hint, f, "extraMounts has no document: the legacy kubelet section replaces the generated KubeletConfig; "+
		"the manager merges other KubeletConfig patches into it. Prefer a UserVolumeConfig, which the kubelet sees under /var/mnt")
}

// kubernetesImage returns repository tagged with the cluster's Kubernetes version.
func (w *rewriter) kubernetesImage(repository string) string {
	if w.opts.KubernetesVersion != "" {
		return repository + ":" + w.opts.KubernetesVersion
	}
	return repository + ":${kubernetes_version}"
}

func sortKeys(m *yaml.Node) {
	all := keyValuePairs(m)
	slices.SortFunc(all, func(a, b [2]*yaml.Node) int {
		switch {
		case a[0].Value < b[0].Value:
			return -1
		case a[0].Value > b[0].Value:
			return 1
		}
		return 0
	})
	m.Content = nil
	for _, p := range all {
		m.Content = append(m.Content, p[0], p[1])
	}
}

func movePods(w *rewriter, f legacyField) {
	for _, pod := range yamlnode.Items(f.val) {
		namespace, name := yamlnode.Text(pod, "metadata", "namespace"), yamlnode.Text(pod, "metadata", "name")
		if namespace == "" {
			namespace = "default"
		}
		if name == "" {
			name = "default"
		}
		d := w.ensureDocument("KubeStaticPodConfig", namespace+"-"+name, allNodes)
		d.adoptComments(pod, f)
		d.set(nil, pod, "pod")
	}
}

func moveKubePrism(w *rewriter, f legacyField) {
	enabled, known := parseBool(yamlnode.Get(f.val, "enabled"))
	if isDelete(f.val) || known && !enabled {
		w.deleteGenerated("KubePrismConfig", "", allNodes, f.key)
		return
	}
	d := w.ensureDocument("KubePrismConfig", "", allNodes)
	if !known {
		w.addNote(ByHand, f, "KubePrism is enabled if a KubePrismConfig exists, and disabled if it is deleted")
	}
	key, port := yamlnode.Delete(f.val, "port")
	if port == nil {
		key, port = f.key, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!int", Value: "7445"}
	}
	d.set(key, port, "port")
}

func moveImageCache(w *rewriter, f legacyField) {
	if key, val := yamlnode.Delete(f.val, "localEnabled"); val != nil {
		key.HeadComment = joinComments(f.key.HeadComment, key.HeadComment)
		w.ensureDocument("ImageCacheConfig", "", allNodes).set(key, val, "local", "enabled")
	}
}

func moveModules(w *rewriter, f legacyField) {
	for _, m := range yamlnode.Items(f.val) {
		if isDelete(m) {
			w.deleteGenerated("KernelModuleConfig", yamlnode.Text(m, "name"), allNodes, nil)
			continue
		}
		d := w.ensureDocument("KernelModuleConfig", yamlnode.Text(m, "name"), allNodes)
		d.adoptComments(m, f)
		if key, parameters := yamlnode.Delete(m, "parameters"); parameters != nil {
			d.set(key, parameters, "parameters")
		}
	}
}
