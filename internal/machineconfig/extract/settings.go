package extract

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// Setting is one value in which a machine config differs from ours.
type Setting struct {
	// Scope is the layer that the setting naturally belongs to: cluster, role or server.
	Scope fleet.Scope
	Text  string // for display, without secrets: "cluster.network.dnsDomain: cluster.local -> home.arpa"
	// SkipReason is set if no patch may contain the setting, because records or the user decide it.
	SkipReason string
	// DecidedByRecord is set if the cluster or server record decides the setting.
	DecidedByRecord bool
	// IsFirewall is set for the one setting that stands for all generated firewall documents.
	IsFirewall bool
	// AffectsTrust is set for the secrets with which a cluster's nodes authenticate each other. IsAcceptedCA is also set for
	// additional trusted CAs.
	AffectsTrust, IsAcceptedCA bool

	kind, name  string
	path        []string
	value       *yaml.Node // nil if the config lacks a value that ours has
	deleteFirst bool       // our value must be deleted before this one is set
}

// Equal reports whether two settings have the same path and value.
func (s *Setting) Equal(o *Setting) bool {
	return s.kind == o.kind && s.name == o.name && slices.Equal(s.path, o.path) && s.deleteFirst == o.deleteFirst && reflect.DeepEqual(decodeNode(s.value), decodeNode(o.value))
}

func decodeNode(n *yaml.Node) any {
	if n == nil {
		return nil
	}
	var v any
	if err := n.Decode(&v); err != nil {
		return err
	}
	return v
}

// formatChanges formats changes like package diff, but folds the title of a changed document into the first line.
func formatChanges(d diff.Document, changes ...diff.Change) string {
	d.Changes = changes
	text := strings.TrimRight(diff.Format(&diff.Diff{Documents: []diff.Document{d}}, nil), "\n")
	title, rest, more := strings.Cut(text, "\n")
	if !more || d.Op != diff.Changed {
		return text
	}
	lines := strings.Split(rest, "\n")
	for i := range lines {
		lines[i] = strings.TrimPrefix(lines[i], "    ")
	}
	if d.Kind != "v1alpha1" {
		lines[0] = lines[0][:2] + strings.TrimPrefix(title, "~ ") + " " + lines[0][2:]
	}
	return strings.Join(lines, "\n")
}

// Names of the patches that hold the settings taken over.
const (
	DefaultPatchName = "taken-over"

	removalSuffix = "-removed"
)

// ToPatches converts settings to at most two patches: one deletes values from our config, and one sets the rest.
func ToPatches(settings []Setting) ([]fleet.Patch, error) {
	return ToNamedPatches(DefaultPatchName, settings)
}

// ToNamedPatches is like ToPatches with a custom patch name.
func ToNamedPatches(name string, settings []Setting) ([]fleet.Patch, error) {
	var deletions, additions []*yaml.Node
	for _, s := range settings {
		if s.SkipReason != "" {
			continue
		}
		if s.value == nil || s.deleteFirst {
			setAtPath(ensureDocument(&deletions, s), s.path, yamlnode.Mapping(yamlnode.String("$patch"), yamlnode.String("delete")))
		}
		if s.value != nil {
			setAtPath(ensureDocument(&additions, s), s.path, s.value)
		}
	}

	var all []fleet.Patch
	for _, p := range []struct {
		name string
		docs []*yaml.Node
	}{{name + removalSuffix, deletions}, {name, additions}} {
		text, err := encodePatch(p.docs)
		if err != nil {
			return nil, err
		}
		if text != "" {
			all = append(all, fleet.Patch{Name: p.name, Text: text})
		}
	}

	return all, nil
}

// ensureDocument returns the patch document for a setting, and creates it if necessary.
func ensureDocument(docs *[]*yaml.Node, s Setting) *yaml.Node {
	for _, d := range *docs {
		if yamlnode.Text(d, "kind") == s.kind && yamlnode.Text(d, "name") == s.name {
			return d
		}
	}
	d := &yaml.Node{Kind: yaml.MappingNode}
	if s.kind != "" {
		d.Content = []*yaml.Node{yamlnode.String("apiVersion"), yamlnode.String("v1alpha1"), yamlnode.String("kind"), yamlnode.String(s.kind)}
	}
	if s.name != "" {
		d.Content = append(d.Content, yamlnode.String("name"), yamlnode.String(s.name))
	}
	*docs = append(*docs, d)
	return d
}

// setAtPath adds value to a document. With an empty path, it copies all fields of value.
func setAtPath(n *yaml.Node, path []string, value *yaml.Node) {
	if len(path) == 0 {
		for i := 0; i+1 < len(value.Content); i += 2 {
			if key := value.Content[i].Value; yamlnode.Get(n, key) == nil {
				n.Content = append(n.Content, value.Content[i], value.Content[i+1])
			}
		}
		return
	}
	for _, key := range path[:len(path)-1] {
		next := yamlnode.Get(n, key)
		if next == nil {
			next = &yaml.Node{Kind: yaml.MappingNode}
			n.Content = append(n.Content, yamlnode.String(key), next)
		}
		n = next
	}
	n.Content = append(n.Content, yamlnode.String(path[len(path)-1]), value)
}

// encodePatch encodes documents as a patch. It escapes ${, because the values contain no variables.
func encodePatch(docs []*yaml.Node) (string, error) {
	if len(docs) == 0 {
		return "", nil
	}
	var out strings.Builder
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)
	for _, d := range docs {
		if err := enc.Encode(d); err != nil {
			return "", fmt.Errorf("write a patch: %w", err)
		}
	}
	if err := enc.Close(); err != nil {
		return "", fmt.Errorf("write a patch: %w", err)
	}
	return strings.ReplaceAll(out.String(), "${", "$${"), nil
}
