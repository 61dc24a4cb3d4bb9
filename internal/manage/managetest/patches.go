package managetest

import (
	"fmt"
	"strings"
)

// PodPatch returns a patch with a static pod whose spec has an arbitrary field.
func PodPatch(spec string) string {
	return "machine: {pods: [{apiVersion: v1, kind: Pod, metadata: {name: x}, " +
		"spec: {containers: [{name: a, image: a}], a: " + spec + "}}]}\n"
}

// NestedMappings returns YAML of this depth.
func NestedMappings(levels int) string {
	return strings.Repeat("{a: ", levels) + "x" + strings.Repeat("}", levels)
}

// NestedAliases returns YAML that expands ninefold with each level.
func NestedAliases(levels int) string {
	text := "[&a0 x"
	for i := range levels {
		text += fmt.Sprintf(", &a%d [%s]", i+1, strings.Repeat(fmt.Sprintf("*a%d,", i), 9))
	}
	return text + "]"
}
