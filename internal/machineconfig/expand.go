package machineconfig

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func encodeNodes(nodes []*yaml.Node) (string, error) {
	text, err := yamlnode.Encode(nodes)
	return string(text), err
}

// missingVariableHint returns the hint for an unknown or empty variable. It suggests similar names, or else lists all variables.
func (v Variables) missingVariableHint(name string) string {
	const escape = "write $${ for a plain ${, as in scripts (or --no-variables, which takes all of them as they are)"
	if value, known := v[name]; known && value == "" {
		return emptyVariableHint(name) + "; or limit the patch to servers that have it, or " + escape
	}
	if isBuiltInVariable(name) { // a manager always defines these
		return "give it a value: --variable " + name + "=VALUE; or " + escape
	}
	if strings.Contains(name, "(") {
		return "it is an expression of Terraform: save what Terraform makes of the template (templatefile), not the template; or " + escape
	}
	names := slices.Sorted(maps.Keys(v))
	if near := fleet.SimilarWords(name, names); len(near) > 0 {
		return "did you mean ${" + strings.Join(near, "} or ${") + "}? " + escape
	}
	return "the variables are ${" + strings.Join(names, "}, ${") + "}; " + escape
}

// emptyVariableHint explains how to give a server a value for the variable.
func emptyVariableHint(name string) string {
	switch name {
	case "private_ip":
		return "give the server a private address"
	case "bootstrap_disk_wwid":
		return "name the server's install disk by its WWID"
	case "vlan":
		return "put the cluster into a vSwitch; Cloud servers have none"
	case "private_prefix", "private_mtu":
		return "write the private network into the cluster's record"
	case "gateway", "mac", "uuid":
		return "boot the server into the rescue system once, where it is read"
	}
	return "give the server what it stands for"
}

// errorAtOffset returns an error with the line and column of a byte offset in text.
func errorAtOffset(text string, offset int, reason string) *fleet.Error {
	before := text[:offset]
	line := strings.Count(before, "\n") + 1
	column := utf8.RuneCountInString(before[strings.LastIndex(before, "\n")+1:]) + 1
	return fleet.ErrorAt(fleet.PatchLocation{Line: line, Column: column, Reason: reason})
}
