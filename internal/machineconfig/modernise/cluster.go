package modernise

import (
	"encoding/base64"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

func clusterRules() []rule {
	const components = "the Kubernetes components are generated documents"
	const discovery = "discovery is a generated document"
	const cluster = "the cluster's name and endpoint are in the generated KubeClusterConfig"
	const secret = "the cluster's secrets are documents generated from its secrets bundle"
	rules := []rule{
		{"cluster.network", 0, 0, "KubeNetworkConfig", "the cluster's network is in generated documents", moveClusterNetwork},
		{"cluster.proxy", 0, 0, "KubeProxyConfig", components, moveProxy},
		{"cluster.apiServer", 0, 0, "KubeAPIServerConfig", components, moveAPIServer},
		{"cluster.controllerManager", 0, 0, "KubeControllerManagerConfig", components, moveComponentTo("KubeControllerManagerConfig", "registry.k8s.io/kube-controller-manager")},
		{"cluster.scheduler", 0, 0, "KubeSchedulerConfig", components, moveComponentTo("KubeSchedulerConfig", "registry.k8s.io/kube-scheduler")},
		{"machine.controlPlane.controllerManager", 0, 0, "KubeControllerManagerConfig", components, moveToggleTo("KubeControllerManagerConfig")},
		{"machine.controlPlane.scheduler", 0, 0, "KubeSchedulerConfig", components, moveToggleTo("KubeSchedulerConfig")},
		{"cluster.coreDNS", 0, 0, "KubeCoreDNSConfig", components, moveToggleTo("KubeCoreDNSConfig")},
		{"cluster.discovery", 0, 0, "DiscoveryServiceConfig", discovery, moveDiscovery},
		{"cluster.id", 0, 0, "DiscoveryIdentityConfig", discovery, moveToPath("DiscoveryIdentityConfig", "clusterID")},
		{"cluster.secret", 0, 0, "DiscoveryIdentityConfig", discovery, moveToPath("DiscoveryIdentityConfig", "clusterSecret")},
		{"cluster.clusterName", 0, 0, "KubeClusterConfig", cluster, moveToPath("KubeClusterConfig", "clusterName")},
		{"cluster.controlPlane.endpoint", 0, 0, "KubeClusterConfig", cluster, moveEndpoint},
		{"cluster.controlPlane.localAPIServerPort", 0, 0, "KubeAPIServerConfig", components, moveAPIPort},
		{"cluster.allowSchedulingOnControlPlanes", 0, 0, "KubeNodeConfig", "the control planes' taint is in the generated KubeNodeConfig", moveScheduling},
		{"cluster.ca", 0, 0, "KubeAPIServerCAConfig", secret, dropBundleSecret},
		{"cluster.acceptedCAs", 0, 0, "KubeAPIServerCAConfig", secret, moveAcceptedCAs},
		{"cluster.aggregatorCA", 0, 0, "KubeAggregatorCAConfig", secret, dropBundleSecret},
		{"cluster.serviceAccount", 0, 0, "KubeServiceAccountConfig", secret, dropBundleSecret},
		{"cluster.aescbcEncryptionSecret", 0, 0, "KubeEtcdEncryptionConfig", secret, dropBundleSecret},
		{"cluster.secretboxEncryptionSecret", 0, 0, "KubeEtcdEncryptionConfig", secret, dropBundleSecret},
	}
	for i := range rules {
		rules[i].since, rules[i].requiredSince = minorKubernetesDocs, minorKubernetesDocs
	}

	return append(rules,
		rule{"cluster.allowSchedulingOnMasters", oldestMinor, minorKubernetesDocs, "KubeNodeConfig", "it was renamed in Talos 1.2, and the taint is in the generated KubeNodeConfig since 1.14", moveSchedulingOnMasters},
		rule{"machine.features.kubernetesTalosAPIAccess", minorKubernetesDocs, 0, "", "access to the Talos API is a separate document", moveTalosAccess},
		rule{"cluster.inlineManifests", minorKubernetesDocs, 0, "", "manifests are separate documents", moveInlineManifests},
		rule{"cluster.extraManifests", minorKubernetesDocs, 0, "", "manifests are separate documents", moveExtraManifests},
	)
}

func moveClusterNetwork(w *rewriter, f legacyField) {
	if isDelete(f.val) {
		w.addNote(ByHand, f, "a deleted network section has no equivalent: use a KubeNetworkConfig")
		return
	}
	if _, cni := yamlnode.Delete(f.val, "cni"); cni != nil {
		w.moveCNI(f, cni)
	}
	first := f.key
	for _, p := range keyValuePairs(f.val) {
		if first != nil {
			p[0].HeadComment = joinComments(first.HeadComment, p[0].HeadComment)
			first = nil
		}
		w.ensureDocument("KubeNetworkConfig", "", allNodes).set(p[0], p[1], p[0].Value)
	}
}

func (w *rewriter) moveCNI(f legacyField, cni *yaml.Node) {
	f.path += ".cni"
	if isDelete(cni) {
		return // restores the generated default
	}
	if len(cni.Content) > 0 {
		f.line = cni.Content[0].Line
	}
	_, cniName := yamlnode.Delete(cni, "name")
	key, settings := yamlnode.Delete(cni, "flannel")
	urlsKey, urls := yamlnode.Delete(cni, "urls")
	if cniName != nil && cniName.Value != "flannel" {
		if w.vars.hasVariable(cniName.Value) {
			w.addNote(ByHand, f, "the CNI name is a variable: keep the KubeFlannelCNIConfig for flannel, delete it for others")
		}
		w.deleteGenerated("KubeFlannelCNIConfig", "", controlPlanes, cniName)
	} else {
		for _, p := range keyValuePairs(settings) {
			key.HeadComment, p[0].HeadComment = "", joinComments(key.HeadComment, p[0].HeadComment)
			w.ensureDocument("KubeFlannelCNIConfig", "", controlPlanes).set(p[0], p[1], p[0].Value)
		}
	}
	w.addExternalManifests(legacyField{path: f.path, key: keyOrEmpty(urlsKey), val: urls},
		"custom-cni", yamlnode.Get(w.current.root, "cluster", "extraManifestHeaders"))
}

func keyOrEmpty(key *yaml.Node) *yaml.Node {
	if key == nil {
		return yamlnode.String("")
	}
	return key
}

// moveToggleTo returns a mover for a section that is little more than an on/off switch.
func moveToggleTo(kind string) func(*rewriter, legacyField) {
	return func(w *rewriter, f legacyField) {
		if isDelete(f.val) {
			return // restores the generated default
		}
		d := w.ensureDocument(kind, "", controlPlanes)
		for i, p := range keyValuePairs(f.val) {
			if i == 0 {
				p[0].HeadComment = joinComments(f.key.HeadComment, p[0].HeadComment)
			}
			if p[0].Value == "disabled" {
				w.writeInverted(d, f, p, "enabled")
				continue
			}
			d.set(p[0], p[1], p[0].Value)
		}
	}
}

// moveComponentTo returns a mover for a component whose document has the same fields as its section, except for extraVolumes.
func moveComponentTo(kind, image string) func(*rewriter, legacyField) {
	return func(w *rewriter, f legacyField) {
		if n := yamlnode.Get(f.val, "extraVolumes"); n != nil && len(n.Content) > 0 {
			w.keepLegacySection(f, kind, image)
			return
		}
		yamlnode.Delete(f.val, "extraVolumes")
		if isDelete(f.val) {
			return // restores the generated default
		}
		w.copyToRoot(w.ensureDocument(kind, "", controlPlanes), f)
	}
}

// keepLegacySection keeps a component's whole v1alpha1 section and deletes the generated document, which does not support extra volumes.
func (w *rewriter) keepLegacySection(f legacyField, kind, image string) {
	if w.keepOnConflict(f, kind) {
		return
	}
	w.deleteGenerated(kind, "", controlPlanes, nil)
	if yamlnode.Get(f.val, "image") == nil {
		f.val.Content = append([]*yaml.Node{yamlnode.String("image"), yamlnode.String(w.kubernetesImage(image))}, f.val.Content...)
	}
	w.ensureDocument("", "", controlPlanes).set(f.key, f.val, strings.Split(f.path, ".")...)
	w.addNote(Hint, f, "extraVolumes has no document: the legacy section replaces the generated %s, and the manager merges other patches for that document into it", kind)
}

// moveEndpoint also sets the service account issuer, which the legacy form derives from the endpoint.
func moveEndpoint(w *rewriter, f legacyField) {
	w.ensureDocument("KubeClusterConfig", "", allNodes).set(f.key, f.val, "endpoint")
	w.ensureDocument("KubeServiceAccountConfig", "", controlPlanes).set(nil, yamlnode.Clone(f.val), "issuer", "issuerURL")
}

func moveAPIPort(w *rewriter, f legacyField) {
	w.ensureDocument("KubeAPIServerConfig", "", controlPlanes).set(f.key, f.val, "apiPort")
}

func moveScheduling(w *rewriter, f legacyField) {
	allowed, known := parseBool(f.val)
	if !known {
		w.addNote(ByHand, f, "the taint of control planes is a KubeNodeConfig; a variable cannot delete it")
		return
	}
	const taint = "node-role.kubernetes.io/control-plane"
	if allowed {
		w.ensureDocument("KubeNodeConfig", "", controlPlanes).set(f.key, deleteDirective(), "taints", taint)
		return
	}
	w.ensureDocument("KubeNodeConfig", "", controlPlanes).set(f.key, yamlnode.String("NoSchedule"), "taints", taint)
}

func moveSchedulingOnMasters(w *rewriter, f legacyField) {
	if w.minor >= minorKubernetesDocs {
		moveScheduling(w, f)
		return
	}
	w.putBack("cluster.allowSchedulingOnControlPlanes", f.key, f.val)
}

func moveDiscovery(w *rewriter, f legacyField) {
	service, kubernetes := yamlnode.Get(f.val, "registries", "service"), yamlnode.Get(f.val, "registries", "kubernetes")
	if off, known := parseBool(yamlnode.Get(kubernetes, "disabled")); kubernetes != nil && known && !off {
		w.addNote(ByHand, f, "Kubernetes-based discovery has no document and does not work since Kubernetes 1.32: omitted")
	}
	enabled, known := parseBool(yamlnode.Get(f.val, "enabled"))
	disabled, _ := parseBool(yamlnode.Get(service, "disabled"))
	if isDelete(f.val) || known && !enabled || disabled {
		w.deleteGenerated("DiscoveryServiceConfig", "default", allNodes, f.key)
		return
	}
	key, endpoint := yamlnode.String("endpoint"), yamlnode.String("https://discovery.talos.dev/")
	if i := yamlnode.KeyIndex(service, "endpoint"); i >= 0 {
		key, endpoint = service.Content[i], service.Content[i+1]
	}
	key.HeadComment = joinComments(f.key.HeadComment, key.HeadComment)
	w.ensureDocument("DiscoveryServiceConfig", "default", allNodes).set(key, endpoint, "endpoint")
}

func moveTalosAccess(w *rewriter, f legacyField) {
	enabled, known := parseBool(yamlnode.Get(f.val, "enabled"))
	if isDelete(f.val) || known && !enabled {
		return // the generated config has no such document
	}
	if !known {
		w.addNote(ByHand, f, "Talos API access is enabled whenever a KubeTalosAPIAccessConfig exists")
	}
	yamlnode.Delete(f.val, "enabled")
	w.copyToRoot(w.ensureDocument("KubeTalosAPIAccessConfig", "", controlPlanes), f)
}

func moveInlineManifests(w *rewriter, f legacyField) {
	for _, n := range yamlnode.Items(f.val) {
		if isDelete(n) {
			w.deleteGenerated("KubeInlineManifestConfig", yamlnode.Text(n, "name"), controlPlanes, nil)
			continue
		}
		d := w.ensureDocument("KubeInlineManifestConfig", yamlnode.Text(n, "name"), controlPlanes)
		d.adoptComments(n, f)
		if key, contents := yamlnode.Delete(n, "contents"); contents != nil {
			d.set(key, contents, "manifest")
		}
	}
}

func moveExtraManifests(w *rewriter, f legacyField) {
	_, headers := w.removeField([]string{"cluster", "extraManifestHeaders"})
	w.addExternalManifests(f, "", headers)
}

// addExternalManifests creates one document for each manifest URL.
func (w *rewriter) addExternalManifests(f legacyField, base string, headers *yaml.Node) {
	for i, n := range yamlnode.Items(f.val) {
		name := numberedName(base, i+1)
		if base == "" {
			name = w.manifestName(n.Value)
		}
		d := w.ensureDocument("KubeExternalManifestConfig", name, controlPlanes)
		d.adoptComments(n, f)
		d.set(nil, n, "url")
		if headers != nil {
			d.set(nil, yamlnode.Clone(headers), "headers")
		}
	}
}

var invalidNameChars = regexp.MustCompile(`[^a-z0-9]+`)

// manifestName derives a document name from the end of a URL, and numbers it if it is taken.
func (w *rewriter) manifestName(url string) string {
	url = strings.ToLower(strings.TrimSuffix(strings.TrimSuffix(w.vars.unmask(url), ".yaml"), ".yml"))
	parts := strings.Split(strings.Trim(url, "/"), "/")
	base := strings.Trim(invalidNameChars.ReplaceAllString(strings.Join(parts[max(0, len(parts)-1):], "-"), "-"), "-")
	if base == "" {
		base = "manifest"
	}
	for n := 1; ; n++ {
		name, taken := numberedName(base, n), false
		for _, d := range w.newDocs {
			taken = taken || d.kind == "KubeExternalManifestConfig" && d.name == name
		}
		if !taken {
			return name
		}
	}
}

// dropBundleSecret drops a field that comes from the secrets bundle, and leaves a note.
func dropBundleSecret(w *rewriter, f legacyField) {
	w.addNote(ByHand, f, "%s comes from the cluster's secrets bundle: change it there", f.path)
}

func moveAcceptedCAs(w *rewriter, f legacyField) {
	list := yamlnode.List()
	for _, n := range yamlnode.Items(f.val) {
		if pem, ok := decodeBase64PEM(yamlnode.Text(n, "crt")); ok {
			list.Content = append(list.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: pem, Style: yaml.LiteralStyle})
			continue
		}
		w.addNote(ByHand, f, "a certificate in a variable must now be PEM, not base64")
	}
	w.ensureDocument("KubeAPIServerCAConfig", "", allNodes).set(f.key, list, "acceptedCAs")
}

func decodeBase64PEM(text string) (string, bool) {
	b, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(text), ""))
	return string(b), err == nil && len(b) > 0
}
