package extension

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// document collects the problems of one YAML file while it is checked.
type document struct {
	file       string
	talos      targetVersions // the versions it must work on
	problems   Problems
	mergeCount int // number of << keys followed
}

// field is an allowed key of a mapping and the check for its value.
type field struct {
	name  string
	check func(n *yaml.Node, at string)
}

// parse returns the document's root node. If there is none, it records a problem and returns nil.
func (d *document) parse(text []byte) *yaml.Node {
	var root *yaml.Node
	for doc, err := range yamlnode.NewParser(yamlnode.File).Documents(string(text)) {
		switch limit := yamlnode.AsLimit(err); {
		case limit != nil:
			d.addProblem(Problem{Line: limit.Line, Text: limit.Reason, Hint: limit.Hint})
			return nil
		case root == nil && err != nil:
			d.addProblem(Problem{Line: errorLine(err), Text: "invalid YAML: " + err.Error(), Hint: "indent with spaces, and quote strings with special characters"})
			return nil
		case root == nil:
			root = doc.Content[0]
		case err == nil && !yamlnode.IsNull(root):
			d.addProblem(Problem{Line: doc.Line, Text: "Talos reads only the first document of the file", Hint: "use one file per service, without ---"})
			return root
		}
	}
	if root == nil || yamlnode.IsNull(root) {
		d.addProblem(Problem{Line: 1, Text: "the file is empty"})
		return nil
	}
	return root
}

var lineNumberPattern = regexp.MustCompile(`(?:\bL[0-9]+\.C[0-9]+-L|\bL|line )([0-9]+)`) // in L1.C7-L2.C1, the error is on line 2

// errorLine extracts the line number from the text of a YAML error, which has no field for it. It returns 0 if there is none.
func errorLine(err error) int {
	found := lineNumberPattern.FindStringSubmatch(err.Error())
	if found == nil {
		return 0
	}
	line, _ := strconv.Atoi(found[1])
	return line
}

func (d *document) addProblem(p Problem) {
	p.File = d.file
	d.problems = append(d.problems, p)
}

func (d *document) addError(n *yaml.Node, fieldPath, hint, format string, args ...any) {
	d.addProblem(Problem{Line: n.Line, Field: fieldPath, Text: fmt.Sprintf(format, args...), Hint: hint})
}

func (d *document) addWarning(n *yaml.Node, fieldPath, hint, format string, args ...any) {
	d.addProblem(Problem{Warning: true, Line: n.Line, Field: fieldPath, Text: fmt.Sprintf(format, args...), Hint: hint})
}

// checkMapping runs the check of each known field and reports unknown fields, which Talos ignores. It returns the fields that
// are present, or nil if n is not a mapping.
func (d *document) checkMapping(n *yaml.Node, fieldPath string, known ...field) map[string]*yaml.Node {
	if n = yamlnode.Resolve(n); n.Kind != yaml.MappingNode {
		d.addError(n, fieldPath, "add fields under it, one per line: "+known[0].name+": …", "%s is not a mapping", describeValue(n))
		return nil
	}
	fields := map[string]*yaml.Node{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		if key.Tag == "!!merge" {
			d.mergeFields(fields, value, fieldPath, known)
			continue
		}
		if fields[key.Value] != nil {
			d.addError(key, fleet.JoinFieldPath(fieldPath, key.Value), "remove one of them", "duplicate field; Talos rejects the whole file")
			continue
		}
		fields[key.Value] = value
		d.checkField(key, value, fieldPath, known)
	}
	return fields
}

// mergeFields adds the fields of the mappings that a << key refers to.
func (d *document) mergeFields(fields map[string]*yaml.Node, from *yaml.Node, fieldPath string, known []field) {
	from = yamlnode.Resolve(from)
	if d.mergeCount++; d.mergeCount > 20 { // a mapping may contain itself
		if d.mergeCount == 21 {
			d.addError(from, fieldPath, "list the fields explicitly", "too many merge keys (<<) in the file")
		}
		return
	}
	parts := []*yaml.Node{from}
	if from.Kind == yaml.SequenceNode {
		parts = from.Content
	}
	for _, part := range parts {
		for name, v := range d.checkMapping(part, fieldPath, known...) {
			if fields[name] == nil {
				fields[name] = v
			}
		}
	}
}

func (d *document) checkField(key, value *yaml.Node, fieldPath string, known []field) {
	names := make([]string, 0, len(known))
	for _, f := range known {
		if f.name == key.Value {
			if !yamlnode.IsNull(value) {
				f.check(value, fleet.JoinFieldPath(fieldPath, f.name))
			}
			return
		}
		names = append(names, f.name)
	}
	hint := "valid fields are " + strings.Join(names, ", ")
	if similar := fleet.SimilarWords(key.Value, names); len(similar) > 0 {
		hint = "use " + similar[0]
	}
	d.addError(key, fleet.JoinFieldPath(fieldPath, key.Value), hint, "unknown field, which Talos ignores")
}

// listCheck returns a check that applies check to each item of a list.
func (d *document) listCheck(check func(n *yaml.Node, fieldPath string)) func(n *yaml.Node, fieldPath string) {
	return func(n *yaml.Node, fieldPath string) {
		if n = yamlnode.Resolve(n); n.Kind != yaml.SequenceNode {
			d.addError(n, fieldPath, "start each item on its own line with a dash: - …", "%s is not a list", describeValue(n))
			return
		}
		for i, item := range n.Content {
			fieldPath := fmt.Sprintf("%s[%d]", fieldPath, i)
			if yamlnode.IsNull(item) {
				d.addError(item, fieldPath, "add a value after the dash, or remove it", "the item is empty, so Talos ignores it")
				continue
			}
			check(item, fieldPath)
		}
	}
}

// stringCheck returns a check that passes a scalar's value to check. Talos accepts any scalar as a string.
func (d *document) stringCheck(check func(n *yaml.Node, fieldPath, text string)) func(n *yaml.Node, fieldPath string) {
	return func(n *yaml.Node, fieldPath string) {
		if n = yamlnode.Resolve(n); n.Kind != yaml.ScalarNode {
			d.addError(n, fieldPath, "use a single value, quoted if it has special characters", "%s is not a string", describeValue(n))
			return
		}
		check(n, fieldPath, n.Value)
	}
}

func acceptAnyString(*yaml.Node, string, string) {}

func (d *document) checkBool(n *yaml.Node, fieldPath string) {
	var on bool
	if n = yamlnode.Resolve(n); n.Decode(&on) != nil {
		d.addError(n, fieldPath, "use true or false", "%s is neither true nor false", describeValue(n))
	}
}

func (d *document) checkAbsolutePath(n *yaml.Node, fieldPath string) {
	d.stringCheck(func(n *yaml.Node, fieldPath, text string) {
		if !strings.HasPrefix(text, "/") {
			d.addError(n, fieldPath, "start it with a slash: "+strconv.Quote("/"+strings.TrimPrefix(text, "./")), "%q is not an absolute path", text)
		}
	})(n, fieldPath)
}

// enumCheck returns a check that accepts only the given words. Like Talos, it ignores case.
func (d *document) enumCheck(words ...string) func(n *yaml.Node, fieldPath string) {
	return d.stringCheck(func(n *yaml.Node, fieldPath, text string) {
		for _, w := range words {
			if strings.EqualFold(w, text) {
				return
			}
		}
		hint := "use one of these"
		if similar := fleet.SimilarWords(text, words); len(similar) > 0 {
			hint = "use " + similar[0]
		} else if len(words) == 1 {
			hint = "use " + words[0]
		}
		d.addError(n, fieldPath, hint, "%q is not one of %s", text, strings.Join(words, ", "))
	})
}

// requireField reports an error if the named field is missing or empty.
func (d *document) requireField(mapping *yaml.Node, fields map[string]*yaml.Node, fieldPath, name, hint string) {
	switch n := fields[name]; {
	case fields == nil: // not a mapping; already reported
	case n == nil:
		d.addError(mapping, fleet.JoinFieldPath(fieldPath, name), hint, "missing required field")
	case yamlnode.IsNull(n), n.Kind == yaml.ScalarNode && n.Value == "":
		d.addError(n, fleet.JoinFieldPath(fieldPath, name), hint, "must not be empty")
	}
}

// describeValue names a value for messages: its kind, or the quoted scalar.
func describeValue(n *yaml.Node) string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a mapping"
	case yaml.SequenceNode:
		return "a list"
	}
	return strconv.Quote(n.Value)
}
