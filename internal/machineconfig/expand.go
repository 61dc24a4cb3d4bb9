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
	const escape = "use $${ for a literal ${, as in scripts (or --no-variables to disable substitution)"
	if value, known := v[name]; known && value == "" {
		return emptyVariableHint(name) + "; or limit the patch to servers that have it, or " + escape
	}
	if isBuiltInVariable(name) { // a manager always defines these
		return "set a value: --variable " + name + "=VALUE; or " + escape
	}
	if strings.Contains(name, "(") {
		return "this is a Terraform expression: save the rendered output (templatefile), not the template; or " + escape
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
		return "assign the server a private address"
	case "bootstrap_disk_wwid":
		return "set the server's install disk by WWID"
	case "vlan":
		return "add the cluster to a vSwitch; Cloud servers have none"
	case "private_prefix", "private_mtu":
		return "set the cluster's private network"
	case "gateway", "mac", "uuid":
		return "boot the server into the rescue system once to detect it"
	}
	return "set this value for the server"
}

// errorAtOffset returns an error with the line and column of a byte offset in text.
func errorAtOffset(text string, offset int, reason string) *fleet.Error {
	before := text[:offset]
	line := strings.Count(before, "\n") + 1
	column := utf8.RuneCountInString(before[strings.LastIndex(before, "\n")+1:]) + 1
	return fleet.ErrorAt(fleet.PatchLocation{Line: line, Column: column, Reason: reason})
}
