package modernise

import (
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// sections have arguments for a part of Kubernetes, or for etcd.
var sections = []struct{ path, of string }{
	{"machine.kubelet", "kubelet"},
	{"cluster.apiServer", "kube-apiserver"},
	{"cluster.controllerManager", "kube-controller-manager"},
	{"cluster.scheduler", "kube-scheduler"},
	{"cluster.proxy", "kube-proxy"},
	{"cluster.etcd", "etcd"},
}

// Upgraded rewrites a patch for nodes that are upgraded to a Talos version. Their cluster keeps the form of its machine configs, and so does the
// patch: only what the version refuses in any form is changed, and earlier ones take the result, too. Without changes, the text is the old one. A
// list of operations (RFC 6902) stays as it is.
func Upgraded(text, version string) (string, []Change, error) {
	minor, err := minorOf(version)
	if err != nil {
		return text, nil, err
	}
	src, err := read(text)
	if err != nil || src.blank() || src.isOps {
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
		w.old = d
		w.leaveReserved(version)
		w.createPart()
		w.tidy(d)
	}
	if !w.changed() {
		return text, nil, nil
	}
	made := w.result()
	return made.Text, made.Changes, nil
}

// leaveReserved leaves out the arguments that Talos sets itself.
func (w *rewriter) leaveReserved(version string) {
	for _, s := range sections {
		path := append(strings.Split(s.path, "."), "extraArgs")
		arguments := at(w.old.root, path...)
		if arguments == nil || arguments.Kind != yaml.MappingNode {
			continue
		}
		for _, pair := range pairs(arguments) {
			name := pair[0].Value
			since := machineconfig.ArgReservedSince(s.of, name, version)
			if since == 0 {
				continue
			}
			if key, val := w.take(append(path[:len(path):len(path)], name)); key != nil {
				w.change(field{path: s.path + ".extraArgs." + name, key: key, val: val, line: key.Line}, "Talos sets it itself", since)
			}
		}
	}
}

// createPart has the settings of containerd written as a new file, which all versions take.
func (w *rewriter) createPart() {
	if w.minor < kubernetesDocs {
		return
	}
	for _, file := range items(at(w.old.root, "machine", "files")) {
		if op := child(file, "op"); op != nil && value(file, "path") == criPart && op.Value != "create" {
			op.Value = "create"
			w.change(field{path: "machine.files", line: file.Line}, "there is no such file to change any more", kubernetesDocs)
		}
	}
}
