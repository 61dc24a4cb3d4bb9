package machineconfig

import (
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Ranks of a match between a field and a problem, from worst to best.
const (
	matchByName = iota + 1
	matchByValue
	matchByPath
)

// conflictWords matches the boilerplate of Talos' conflict messages. Some of these words are also field names or values.
var conflictWords = regexp.MustCompile(`(?i)already (set|configured) in.*|\bv1alpha1\b|\bconfig(uration)?\b`)

// findMentionedField returns the field that a problem refers to. It prefers the longest matching path, then the longest matching
// value, then a matching name. Without a match, it returns the first document.
func findMentionedField(docs []*yaml.Node, problem string) (*yaml.Node, string) {
	squash := func(s string) string { return strings.ToLower(strings.ReplaceAll(s, " ", "")) }
	words := squash(conflictWords.ReplaceAllString(problem, "|"))
	found, foundPath, bestFit, bestLength := docs[0], "", 0, 0

	var walk func(n *yaml.Node, path string)
	walk = func(n *yaml.Node, path string) {
		for i, step := 0, nodesPerEntry(n); i+step <= len(n.Content); i += step {
			key, value, p := n.Content[i], n.Content[i+step-1], childPath(n, path, i)
			fit, length := 0, 0
			switch {
			case key.Value == "apiVersion" || key.Value == "kind" || key.Value == "name":
			case strings.Contains(p, ".") && mentionsPath(problem, p):
				fit, length = matchByPath, len(p)
			case len(value.Value) > 3 && strings.Contains(problem, value.Value):
				fit, length = matchByValue, len(value.Value)
			case step == 2 && len(key.Value) > 3 && strings.Contains(words, squash(key.Value)):
				fit = matchByName
			}
			if fit > bestFit || fit == bestFit && (fit == matchByName || length > bestLength) { // among names, the innermost comes last
				found, foundPath, bestFit, bestLength = key, p, fit, length
			}
			walk(value, p)
		}
	}
	for _, doc := range docs {
		walk(doc, "")
	}
	return found, foundPath
}

// mentionsPath reports whether text contains path, other than as the prefix of a longer name.
func mentionsPath(text, path string) bool {
	_, rest, found := strings.Cut(text, path)
	return found && (rest == "" || strings.ContainsAny(rest[:1], " .,:;)[\"'"))
}
