package takeover

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// FormOf is the Talos version in whose form a config was made. A cluster keeps that of its first days through all upgrades, and a tool may
// write an older one than it could, so neither the Talos that runs nor the installer in the config tells. It is the one in which our config
// for the same node differs least: that of the input if others are no better, else the newest of them. Errors are fleet.Invalid.
func FormOf(config []byte, in machineconfig.Input) (version string, err error) {
	in.Patches = nil
	fewest := -1
	forms := machineconfig.FormsUpTo(in.TalosVersion)
	if in.Form != "" {
		forms = append([]string{in.Form}, forms...)
	}
	for _, form := range forms {
		in.Form = form
		fields, err := differing(config, in)
		switch {
		case fleet.KindOf(err) == fleet.Invalid && fewest >= 0:
			continue // this Talos does not read that form any more
		case err != nil:
			return "", err
		}
		if fewest < 0 || fields < fewest {
			version, fewest = form, fields
		}
	}
	return version, nil
}

// Shape is the same for configs that are written in the same form: which documents and sections they have. Others may have the same form, too.
func Shape(config []byte) (string, error) {
	docs, err := read(config)
	if err != nil {
		return "", err
	}
	var all []string
	for _, d := range docs {
		all = append(all, d.kind)
		for _, path := range [][]string{{}, {"machine"}, {"machine", "features"}, {"cluster"}} {
			if of := schema.Lookup(d.root, path...); d.kind == "" && of != nil && of.Kind == yaml.MappingNode {
				for i := 0; i < len(of.Content); i += 2 {
					all = append(all, strings.Join(append(path, of.Content[i].Value), "."))
				}
			}
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " "), nil
}

// Settings lists what a machine config says and ours for the same node would not: see ChangesWhole. Errors are fleet.Invalid.
func Settings(config []byte, in machineconfig.Input) ([]Setting, error) {
	ours, err := alike(config, in)
	if err != nil {
		return nil, err
	}
	return ChangesWhole(ours, config)
}

// differing counts the fields in which a config differs from ours.
func differing(config []byte, in machineconfig.Input) (fields int, err error) {
	ours, err := alike(config, in)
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

// alike is our config for a node that runs another one, without what means nothing to a node that is installed.
func alike(config []byte, in machineconfig.Input) ([]byte, error) {
	ours, err := machineconfig.Render(in)
	if err != nil {
		return nil, err
	}
	return diff.PreserveInstall(config, ours, in.Variables["hostname"])
}
