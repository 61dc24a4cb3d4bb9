package extract

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// DetectForm returns the Talos version whose form a config has: the form in which our config for the same node differs least.
// Ties go to in.Form, then to the newest form. Errors are of kind fleet.Invalid.
//
// Neither the running Talos nor the installer image reveals the form. A cluster keeps its original form through upgrades, and a
// tool may write an older form than it could.
func DetectForm(config []byte, in machineconfig.Input) (version string, err error) {
	in.Patches = nil
	fewest := -1
	forms := machineconfig.FormsUpTo(in.TalosVersion)
	if in.Form != "" {
		forms = append([]string{in.Form}, forms...)
	}
	for _, form := range forms {
		in.Form = form
		fields, err := countDifferences(config, in)
		switch {
		case fleet.KindOf(err) == fleet.Invalid && fewest >= 0:
			continue // this Talos no longer accepts that form
		case err != nil:
			return "", err
		}
		if fewest < 0 || fields < fewest {
			version, fewest = form, fields
		}
	}
	return version, nil
}

// StructureKey returns a key made of a config's document kinds and sections. Configs with equal keys have the same form; configs
// with different keys may too.
func StructureKey(config []byte) (string, error) {
	docs, err := splitConfig(config)
	if err != nil {
		return "", err
	}
	var all []string
	for _, d := range docs {
		all = append(all, d.kind)
		for _, path := range [][]string{{}, {"machine"}, {"machine", "features"}, {"cluster"}} {
			if section := yamlnode.Get(d.root, path...); d.kind == "" && section != nil && section.Kind == yaml.MappingNode {
				for i := 0; i < len(section.Content); i += 2 {
					all = append(all, strings.Join(append(path, section.Content[i].Value), "."))
				}
			}
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " "), nil
}

// Settings returns the settings that config has and our config for the same node lacks; see DiffSettingsWithSecrets. Errors are of
// kind fleet.Invalid.
func Settings(config []byte, in machineconfig.Input) ([]Setting, error) {
	if docs, err := splitConfig(config); err == nil { // the comparison reports an error
		in.EphemeralDisk = ephemeralDisk(docs)
	}
	ours, err := renderComparable(config, in)
	if err != nil {
		return nil, err
	}
	return DiffSettingsWithSecrets(ours, config)
}

// countDifferences returns the number of fields in which config differs from ours.
func countDifferences(config []byte, in machineconfig.Input) (fields int, err error) {
	ours, err := renderComparable(config, in)
	if err != nil {
		return 0, err
	}
	d, err := diff.Compare(ours, config, nil)
	if err != nil {
		return 0, err
	}
	for _, doc := range d.Documents {
		fields += max(len(doc.Changes), 1)
	}
	return fields, nil
}

// renderComparable renders our config for the node. It takes the install settings from config, because they mean nothing to an
// installed node.
func renderComparable(config []byte, in machineconfig.Input) ([]byte, error) {
	ours, err := machineconfig.Render(in)
	if err != nil {
		return nil, err
	}
	return diff.PreserveInstall(config, ours, in.Variables["hostname"])
}
