package modernise

import (
	"regexp"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// rewriteTypedDocument handles a document that already has a kind. It completes incomplete documents, and converts the few that
// an older Talos can express back to v1alpha1 fields.
func (w *rewriter) rewriteTypedDocument(d *document) {
	if isDelete(d.root) {
		return
	}
	downgrades := map[string]struct {
		since int
		turn  func(*rewriter, *document) bool
	}{
		"HostnameConfig":          {minorMultiDocument, downgradeHostname},
		"KubeSpanConfig":          {minorKubeSpanDoc, downgradeKubeSpan},
		"KubeNodeConfig":          {minorKubernetesDocs, downgradeKubeNode},
		"UnattendedInstallConfig": {minorKubernetesDocs, downgradeInstall},
		"SysctlConfig":            {minorKubernetesDocs, downgradeField("params", "sysctls")},
		"SysfsConfig":             {minorKubernetesDocs, downgradeField("params", "sysfs")},
		"EnvironmentConfig":       {minorKubeSpanDoc, downgradeField("variables", "env")},
	}
	if b, ok := downgrades[d.kind]; ok && w.minor < b.since {
		line := d.root.Line
		w.current = w.ensureV1Alpha1()
		if !b.turn(w, d) {
			w.notes = append(w.notes, Note{Kind: ByHand, Line: line, Path: d.id(), Text: d.kind + " requires Talos " + fleet.FormatMinor(b.since) + " and has no equivalent in this version"})
			return
		}
		w.current.touched = true
		d.root, d.raw = nil, ""
		w.changes = append(w.changes, client.FieldRewrite{
			Line: line, Path: d.id(), To: []string{"v1alpha1"},
			Why: d.kind + " requires Talos " + fleet.FormatMinor(b.since), Since: fleet.FormatMinor(oldestMinor),
		})
		return
	}

	if d.kind == "HostnameConfig" && yamlnode.Get(d.root, "hostname") != nil && yamlnode.Get(d.root, "auto") == nil {
		d.touched = true
		i := yamlnode.KeyIndex(d.root, "hostname")
		line := d.root.Content[i].Line
		d.root.Content = append(d.root.Content[:i:i], append([]*yaml.Node{yamlnode.String("auto"), yamlnode.String("off")}, d.root.Content[i:]...)...)
		w.changes = append(w.changes, client.FieldRewrite{
			Line: line, Path: "HostnameConfig.auto", To: []string{"HostnameConfig"}, Since: fleet.FormatMinor(minorMultiDocument),
			Why: "the generated HostnameConfig names the node automatically, and Talos rejects having both",
		})
	}
}

// ensureV1Alpha1 returns the patch's v1alpha1 document, and creates it if necessary.
func (w *rewriter) ensureV1Alpha1() *document {
	for _, d := range w.docs {
		if d.kind == "" && d.root != nil {
			return d
		}
	}
	d := &document{root: yamlnode.Mapping(), touched: true}
	w.docs = append([]*document{d}, w.docs...)
	return d
}

func downgradeHostname(w *rewriter, d *document) bool {
	i := yamlnode.KeyIndex(d.root, "hostname")
	if i < 0 {
		return yamlnode.Get(d.root, "auto") != nil // older versions generate a name anyway
	}
	w.putBack("machine.network.hostname", d.root.Content[i], d.root.Content[i+1])
	return true
}

func downgradeKubeSpan(w *rewriter, d *document) bool {
	for _, p := range keyValuePairs(d.root) {
		if p[0].Value != "apiVersion" && p[0].Value != "kind" {
			w.putBack("machine.network.kubespan."+p[0].Value, p[0], p[1])
		}
	}
	return true
}

func downgradeKubeNode(w *rewriter, d *document) bool {
	names := map[string]string{
		"labels": "machine.nodeLabels", "annotations": "machine.nodeAnnotations", "taints": "machine.nodeTaints",
		"nodeIP": "machine.kubelet.nodeIP", "registerWithFQDN": "machine.kubelet.registerWithFQDN",
		"skipNodeRegistration": "machine.kubelet.skipNodeRegistration",
	}
	const role = "node-role.kubernetes.io/control-plane"
	for _, p := range keyValuePairs(d.root) {
		path := names[p[0].Value]
		if path == "" {
			continue
		}
		if roleValue := yamlnode.Get(p[1], role); roleValue != nil { // older versions add these themselves
			if p[0].Value == "taints" && isDelete(roleValue) && w.opts.Role != fleet.Worker {
				w.putBack("cluster.allowSchedulingOnControlPlanes", nil, boolNode(true))
			}
			yamlnode.Delete(p[1], role)
		}
		if len(p[1].Content) > 0 || p[1].Kind == yaml.ScalarNode {
			w.putBack(path, p[0], p[1])
		}
	}
	return true
}

var (
	diskPathSelector = regexp.MustCompile(`^disk\.dev_path\s*==\s*["']([^"']+)["']$`)
	diskIDSelector   = regexp.MustCompile(`^disk\.(wwid|serial|uuid|model|modalias)\s*==\s*["']([^"']+)["']$`)
)

func downgradeInstall(w *rewriter, d *document) bool {
	match := yamlnode.Get(d.root, "provisioning", "diskSelector", "match")
	if match != nil {
		if m := diskPathSelector.FindStringSubmatch(match.Value); m != nil {
			w.putBack("machine.install.disk", nil, yamlnode.String(m[1]))
		} else if m := diskIDSelector.FindStringSubmatch(match.Value); m != nil {
			w.putBack("machine.install.diskSelector."+m[1], nil, yamlnode.String(m[2]))
			w.putBack("machine.install.disk", nil, yamlnode.String(""))
		} else {
			return false
		}
	}
	if image := yamlnode.Get(d.root, "installer", "image"); image != nil {
		w.putBack("machine.install.image", nil, image)
	}
	if wipe := yamlnode.Get(d.root, "provisioning", "wipe"); wipe != nil {
		w.putBack("machine.install.wipe", nil, wipe)
	}
	return true
}

func downgradeField(from, to string) func(*rewriter, *document) bool {
	return func(w *rewriter, d *document) bool {
		if i := yamlnode.KeyIndex(d.root, from); i >= 0 {
			w.putBack("machine."+to, d.root.Content[i], d.root.Content[i+1])
		}
		return true
	}
}
