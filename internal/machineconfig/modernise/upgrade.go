package modernise

import (
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// argumentSections lists the sections with extraArgs for a Kubernetes component or etcd.
var argumentSections = []struct{ path, of string }{
	{"machine.kubelet", "kubelet"},
	{"cluster.apiServer", "kube-apiserver"},
	{"cluster.controllerManager", "kube-controller-manager"},
	{"cluster.scheduler", "kube-scheduler"},
	{"cluster.proxy", "kube-proxy"},
	{"cluster.etcd", "etcd"},
}

// RewriteForUpgrade rewrites a patch for nodes that are upgraded to a Talos version. The cluster keeps its config form, so only
// settings that the version rejects in every form are changed, and earlier versions accept the result too. It returns the
// original text if nothing changes, or if the patch is RFC 6902.
func RewriteForUpgrade(text, version string) (string, []client.FieldRewrite, error) {
	minor, err := parseSupportedMinor(version)
	if err != nil {
		return text, nil, err
	}
	src, err := parsePatch(text)
	if err != nil || src.isBlank() || src.isJSONPatch {
		return text, nil, err
	}
	w, err := newRewriter(src, minor, Options{})
	if err != nil {
		return text, nil, err
	}
	for _, d := range w.docs {
		if d.root == nil || d.kind != "" {
			continue
		}
		w.current = d
		w.dropReservedArgs(version)
		w.useCreateOpForCRIFile()
		w.dropIfEmpty(d)
	}
	if !w.hasChanges() {
		return text, nil, nil
	}
	result := w.buildResult()
	return result.Text, result.Changes, nil
}

// dropReservedArgs removes the arguments that Talos sets itself.
func (w *rewriter) dropReservedArgs(version string) {
	for _, s := range argumentSections {
		path := append(strings.Split(s.path, "."), "extraArgs")
		arguments := yamlnode.Get(w.current.root, path...)
		if arguments == nil || arguments.Kind != yaml.MappingNode {
			continue
		}
		for _, pair := range keyValuePairs(arguments) {
			name := pair[0].Value
			since := machineconfig.ArgReservedSince(s.of, name, version)
			if since == 0 {
				continue
			}
			if key, val := w.removeField(append(path[:len(path):len(path)], name)); key != nil {
				w.recordChange(legacyField{path: s.path + ".extraArgs." + name, key: key, val: val, line: key.Line}, "managed by Talos", since)
			}
		}
	}
}

// useCreateOpForCRIFile changes the op of containerd's customization file to create, which all versions accept.
func (w *rewriter) useCreateOpForCRIFile() {
	if w.minor < minorKubernetesDocs {
		return
	}
	for _, file := range yamlnode.Items(w.current.root, "machine", "files") {
		if op := yamlnode.Get(file, "op"); op != nil && yamlnode.Text(file, "path") == criCustomizationPath && op.Value != "create" {
			op.Value = "create"
			w.recordChange(legacyField{path: "machine.files", line: file.Line}, "the file no longer exists", minorKubernetesDocs)
		}
	}
}
