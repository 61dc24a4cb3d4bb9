package machineconfig

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
)

// Since Talos 1.14 each Kubernetes component has its own document. Settings that exist only in the v1alpha1 section, such as the
// kubelet's extra mounts, still work if a patch deletes the document and writes the section. The settings of all other patches
// must then move to the section too. Otherwise they would be lost, or would create an incomplete new document.

// legacySection pairs a document kind with the section of machine: or cluster: that it replaced.
type legacySection struct {
	kind, parent, name string
	renamedFields      map[string]string // document field to section field
}

var legacySections = []legacySection{
	{"KubeletConfig", "machine", "kubelet", map[string]string{"config": "extraConfig"}},
	{"KubeAPIServerConfig", "cluster", "apiServer", map[string]string{"certExtraSANs": "certSANs"}},
	{"KubeControllerManagerConfig", "cluster", "controllerManager", nil},
	{"KubeSchedulerConfig", "cluster", "scheduler", nil},
}

// findLegacyOverrides maps each document kind that a patch replaces with its v1alpha1 section to the name of that patch.
func findLegacyOverrides(steps []step) map[string]string {
	var out map[string]string
	for _, s := range steps {
		if s.user == nil || s.user.parsed.parsedPatch == nil {
			continue
		}
		for _, kind := range s.user.parsed.replacedKinds {
			if out == nil {
				out = map[string]string{}
			}
			out[kind] = s.name
		}
	}
	return out
}

// kindsReplacedBySections returns the kinds of the documents that a patch deletes while writing their v1alpha1 sections.
func kindsReplacedBySections(docs []*yaml.Node) (kinds []string) {
	for _, s := range legacySections {
		deletes := slices.ContainsFunc(docs, func(d *yaml.Node) bool {
			return yamlnode.Text(d, "kind") == s.kind && yamlnode.Text(d, "$patch") == "delete"
		})
		writes := slices.ContainsFunc(docs, func(d *yaml.Node) bool {
			parent := yamlnode.Get(d, s.parent)
			return parent != nil && yamlnode.Get(parent, s.name) != nil
		})
		if deletes && writes {
			kinds = append(kinds, s.kind)
		}
	}
	return kinds
}

// applyPatch applies a patch to d. It first converts documents to v1alpha1 sections where some patch has switched to the section.
func (r *rendering) applyPatch(patch *expandedPatch, d *documents) error {
	if len(r.legacyOverrides) == 0 || patch.ops != nil {
		return patch.apply(d)
	}
	moved := &expandedPatch{nodes: patch.nodes}
	for _, doc := range patch.merge {
		i := slices.IndexFunc(legacySections, func(s legacySection) bool { return s.kind == doc.Kind() && r.legacyOverrides[s.kind] != "" })
		if _, deletes := doc.(configloader.Selector); i >= 0 && !deletes {
			old, err := legacySections[i].fromDocument(doc)
			if err != nil {
				return fleet.Errorf(fleet.Invalid, "%s: %s keeps %s.%s instead of this document: %w", doc.Kind(), r.legacyOverrides[doc.Kind()], legacySections[i].parent, legacySections[i].name, err).
					WithHint("set this in %s.%s too, or remove that section from the other patch", legacySections[i].parent, legacySections[i].name)
			}
			doc = old
		}
		moved.merge = append(moved.merge, doc)
	}
	return moved.apply(d)
}

// fromDocument converts doc to a v1alpha1 document that contains only the section.
func (s legacySection) fromDocument(doc config.Document) (config.Document, error) {
	text, err := encodeDocument(doc)
	if err != nil {
		return nil, err
	}
	all, err := parseYAML(string(text))
	if err != nil {
		return nil, err
	}

	fields := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
	for i := 0; i+1 < len(all[0].Content); i += 2 {
		key, value := all[0].Content[i], all[0].Content[i+1]
		if key.Value == "apiVersion" || key.Value == "kind" || value.Value == "" && len(value.Content) == 0 {
			continue
		}
		if name := s.renamedFields[key.Value]; name != "" {
			key.Value = name
		}
		fields.Content = append(fields.Content, key, value)
	}

	scalar := func(text string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text} }
	section := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Content: []*yaml.Node{scalar(s.name), fields}}
	old, err := encodeNodes([]*yaml.Node{{Kind: yaml.MappingNode, Tag: "!!map", Content: []*yaml.Node{scalar(s.parent), section}}})
	if err != nil {
		return nil, err
	}

	p, err := parse.Load([]byte(old), yamlnode.Stored, configloader.WithNoValidation())
	if err != nil {
		if unknown := parseUnknownKeys(err); len(unknown) > 0 {
			return nil, fleet.Errorf(fleet.Invalid, "unknown field %s", unknown[0])
		}
		return nil, err
	}
	return p.Documents()[0], nil
}
