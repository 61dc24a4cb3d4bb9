package modernise

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// Paths in machine.files that documents have replaced.
const (
	criCustomizationPath = "/etc/cri/conf.d/20-customization.part"
	trustedRootsPrefix   = "/etc/ssl/certs/ca-certificates"
)

func fileRules() []rule {
	return []rule{
		{"machine.files", minorTrustedRoots, minorKubernetesDocs, "", "", moveFiles},
		{"machine.baseRuntimeSpecOverrides", minorKubernetesDocs, minorKubernetesDocs, "", "the runtime's base spec is a separate document", moveToPath("CRIBaseRuntimeSpecConfig", "overrides")},
	}
}

func moveFiles(w *rewriter, f legacyField) {
	rest := yamlnode.List()
	for _, n := range yamlnode.Items(f.val) {
		if !w.moveFile(f, n) {
			rest.Content = append(rest.Content, n)
			continue
		}
		item, since := f, minorKubernetesDocs
		item.line = n.Line
		if strings.HasPrefix(yamlnode.Text(n, "path"), trustedRootsPrefix) {
			since = minorTrustedRoots
		}
		w.recordChange(item, "files below /etc are separate documents", since)
	}
	if len(rest.Content) == 0 && !isDelete(f.val) {
		return
	}
	if isDelete(f.val) {
		rest = f.val
	}
	w.putBack(f.path, f.key, rest)
}

func (w *rewriter) moveFile(f legacyField, n *yaml.Node) bool {
	file := yamlnode.Text(n, "path")
	key, content := yamlnode.Delete(n, "content")
	moved := false
	f.line = n.Line
	switch {
	case content == nil:
	case strings.HasPrefix(file, trustedRootsPrefix):
		d := w.ensureDocument("TrustedRootsConfig", w.uniqueName("TrustedRootsConfig", "custom-ca"), allNodes)
		d.adoptComments(n, f)
		d.set(key, content, "certificates")
		moved = true
	case w.minor < minorKubernetesDocs:
	case file == criCustomizationPath:
		if toml, changed := machineconfig.ConvertToContainerd2(w.vars.unmask(content.Value)); changed && !w.vars.hasVariable(content.Value) {
			content.Value = toml
			w.addNote(Hint, f, `containerd 2 split the plugin "io.containerd.grpc.v1.cri", and reads these settings elsewhere: they were moved`)
		}
		d := w.ensureDocument("CRICustomizationConfig", w.uniqueName("CRICustomizationConfig", customizationName(w.vars.unmask(content.Value))), allNodes)
		d.adoptComments(n, f)
		if !strings.Contains(content.Value, `"""`) && !strings.Contains(content.Value, "'''") {
			content.Value = trimLineEnds(content.Value) // a block scalar cannot hold trailing spaces
		}
		d.set(key, content, "content")
		moved = true
	case isUserEtcFile(file):
		d := w.ensureDocument("EtcFileConfig", strings.TrimPrefix(path.Clean(file), "/etc/"), allNodes)
		d.adoptComments(n, f)
		if k, mode := yamlnode.Delete(n, "permissions"); mode != nil && mode.Value != "0" {
			d.set(k, mode, "mode")
		}
		d.set(key, content, "contents")
		if op := yamlnode.Text(n, "op"); op == "append" {
			w.addNote(ByHand, f, "%s was appended to; the document is the whole file", file)
		}
		moved = true
	}

	if !moved && content != nil {
		n.Content = append([]*yaml.Node{key, content}, n.Content...)
	}
	if !moved && w.minor >= minorKubernetesDocs {
		w.addNote(Hint, f, "%s has no document: it stays in machine.files, which is deprecated", file)
	}
	return moved
}

// uniqueName returns base, with a number if a document of this kind already has that name.
func (w *rewriter) uniqueName(kind, base string) string {
	for n := 1; ; n++ {
		name := numberedName(base, n)
		if !slices.ContainsFunc(slices.Concat(w.newDocs, w.docs), func(d *document) bool { return d.kind == kind && d.name == name }) {
			return name
		}
	}
}

var (
	tomlTable = regexp.MustCompile(`^\s*\[+\s*([^\[\]]+?)\s*\]+\s*(?:#.*)?$`)
	tomlKey   = regexp.MustCompile(`^\s*([A-Za-z0-9_-]+)\s*=`)
)

// customizationName names a containerd config fragment after its first setting, so that the fragments of different patches
// become different documents.
func customizationName(toml string) string {
	table := ""
	for line := range strings.Lines(toml) {
		if m := tomlTable.FindStringSubmatch(strings.TrimRight(line, "\n")); m != nil {
			table = strings.Trim(m[1], `"'`)
			table = strings.Trim(table[strings.LastIndexByte(table, '.')+1:], `"'`)
			continue
		}
		if m := tomlKey.FindStringSubmatch(line); m != nil {
			return strings.Trim(invalidNameChars.ReplaceAllString(strings.ToLower(table+"-"+m[1]), "-"), "-")
		}
	}
	return "custom"
}

// isUserEtcFile reports whether Talos lets an EtcFileConfig write the file (types/runtime/etc_file.go of the machinery library).
func isUserEtcFile(file string) bool {
	name, ok := strings.CutPrefix(path.Clean(file), "/etc/")
	if !ok || strings.HasPrefix(name, ".") {
		return false
	}
	if slices.Contains([]string{"resolv.conf", "hosts", "machine-id", "extensions.yaml", "localtime", "os-release", "xattr.conf"}, name) {
		return false
	}
	top, _, _ := strings.Cut(name, "/")
	return !slices.Contains([]string{
		"apparmor.d", "apparmor", "ca-certificates", "cni", "cri", "iscsi", "kubernetes", "lvm", "nvme", "pki", "selinux", "ssl",
	}, top)
}
