package takeover

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// Setting is one thing that a machine config says and ours would not.
type Setting struct {
	// Scope is whose it is by what it is: the cluster's, that of all nodes of its role, or of this one.
	Scope fleet.Scope
	Text  string // for people, without secrets: "cluster.network.dnsDomain: cluster.local -> home.arpa"
	// Kept says that no patch sets it: records do, or a person decides.
	Kept string
	// Recorded says that the record of the cluster or server decides it.
	Recorded bool
	// Trust says that it is of the secrets by which the nodes of a cluster know each other; Accepts that it names whom they trust beside.
	Trust, Accepts bool

	kind, name string
	path       []string
	value      *yaml.Node // nil: it is not there, where ours would be
	replaces   bool       // a list of ours goes first
}

// Same says whether two nodes have the same setting.
func (s *Setting) Same(o *Setting) bool {
	return s.kind == o.kind && s.name == o.name && slices.Equal(s.path, o.path) && s.replaces == o.replaces && reflect.DeepEqual(plain(s.value), plain(o.value))
}

func plain(n *yaml.Node) any {
	if n == nil {
		return nil
	}
	var v any
	if err := n.Decode(&v); err != nil {
		return err
	}
	return v
}

// textFor is how package diff writes changes of a document, without its title where that says nothing.
func textFor(d diff.Document, changes ...diff.Change) string {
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

// Names of the patches that hold what was taken over.
const (
	PatchSets = "taken-over"

	removes = "-removed"
)

// Patches are those that say settings: one takes away what ours would have, one sets the rest.
func Patches(settings []Setting) ([]fleet.Patch, error) { return PatchesAs(PatchSets, settings) }

// PatchesAs are Patches with another name.
func PatchesAs(name string, settings []Setting) ([]fleet.Patch, error) {
	var gone, come []*yaml.Node
	for _, s := range settings {
		if s.Kept != "" {
			continue
		}
		if s.value == nil || s.replaces {
			into(documentOf(&gone, s), s.path, &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{word("$patch"), word("delete")}})
		}
		if s.value != nil {
			into(documentOf(&come, s), s.path, s.value)
		}
	}

	var all []fleet.Patch
	for _, p := range []struct {
		name string
		docs []*yaml.Node
	}{{name + removes, gone}, {name, come}} {
		text, err := write(p.docs)
		if err != nil {
			return nil, err
		}
		if text != "" {
			all = append(all, fleet.Patch{Name: p.name, Text: text})
		}
	}

	return all, nil
}

// documentOf finds the document of a patch that a setting belongs into, or begins one.
func documentOf(docs *[]*yaml.Node, s Setting) *yaml.Node {
	for _, d := range *docs {
		if textOf(schema.Lookup(d, "kind")) == s.kind && textOf(schema.Lookup(d, "name")) == s.name {
			return d
		}
	}
	d := &yaml.Node{Kind: yaml.MappingNode}
	if s.kind != "" {
		d.Content = []*yaml.Node{word("apiVersion"), word("v1alpha1"), word("kind"), word(s.kind)}
	}
	if s.name != "" {
		d.Content = append(d.Content, word("name"), word(s.name))
	}
	*docs = append(*docs, d)
	return d
}

// into puts a value into a document; without a path all of its fields.
func into(n *yaml.Node, path []string, value *yaml.Node) {
	if len(path) == 0 {
		for i := 0; i+1 < len(value.Content); i += 2 {
			if key := value.Content[i].Value; schema.Lookup(n, key) == nil {
				n.Content = append(n.Content, value.Content[i], value.Content[i+1])
			}
		}
		return
	}
	for _, key := range path[:len(path)-1] {
		next := schema.Lookup(n, key)
		if next == nil {
			next = &yaml.Node{Kind: yaml.MappingNode}
			n.Content = append(n.Content, word(key), next)
		}
		n = next
	}
	n.Content = append(n.Content, word(path[len(path)-1]), value)
}

func word(s string) *yaml.Node {
	n := &yaml.Node{}
	n.SetString(s)
	return n
}

// write writes documents as a patch: what looks like a variable there is none.
func write(docs []*yaml.Node) (string, error) {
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
