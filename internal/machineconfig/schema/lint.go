package schema

import (
	"cmp"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Lint checks a patch (strategic merge or RFC 6902, in YAML or JSON) or a complete config against a Talos version such as
// v1.14.1 or v1.14. Findings are in text order. Values that depend on ${variables} are not checked. Only an Error means that a
// node of that version certainly rejects the text.
func Lint(text []byte, version string) []Finding {
	docs, failure := parseMasked(text, yamlnode.Stored)
	return lint(docs, failure, version)
}

// LintNodes is like Lint for parsed documents whose variables are already substituted.
func LintNodes(docs []*yaml.Node, version string) []Finding { return lint(docs, nil, version) }

func lint(docs []*yaml.Node, failure *Finding, version string) []Finding {
	t := loadTable()
	l := linter{table: t, release: t.findRelease(version)}
	l.indexDocuments(docs)
	if len(docs) > 0 && docs[0].Kind == yaml.SequenceNode {
		l.checkJSONPatch(docs)
	} else {
		l.checkDocuments(docs)
	}
	if failure != nil {
		l.findings = append(l.findings, *failure)
	}
	slices.SortStableFunc(l.findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	return l.findings
}

// LintUpgrade returns the findings for Talos version to that do not occur for version from.
func LintUpgrade(text []byte, from, to string) []Finding {
	existing := Lint(text, from)
	return slices.DeleteFunc(Lint(text, to), func(f Finding) bool {
		return slices.ContainsFunc(existing, func(n Finding) bool {
			return n.Line == f.Line && n.Column == f.Column && n.Problem == f.Problem && n.Path == f.Path && n.Severity == f.Severity
		})
	})
}

// linter holds the state for checking one text.
type linter struct {
	table            *table
	release          release
	isCompleteConfig bool                    // false for a patch that is merged into the generated config
	docsByKind       map[string][]*yaml.Node // documents by kind, except deletions
	deletedKinds     map[string]bool         // kinds that have a `$patch: delete` document
	kind             string                  // kind of the current document
	name             string
	findings         []Finding
	droppedDocs      int // number of documents that the library ignores
}

// indexDocuments records all documents before any is checked, because some conflict with others.
func (l *linter) indexDocuments(docs []*yaml.Node) {
	l.docsByKind, l.deletedKinds = map[string][]*yaml.Node{}, map[string]bool{}
	for _, doc := range docs {
		if doc.Kind != yaml.MappingNode {
			continue
		}
		kind := documentKind(doc)
		if isDelete(doc) {
			l.deletedKinds[kind] = true
			continue
		}
		l.docsByKind[kind] = append(l.docsByKind[kind], doc)
		hasSecrets := yamlnode.Get(doc, "machine", "token") != nil || yamlnode.Get(doc, "machine", "ca") != nil
		if kind == V1Alpha1 && yamlnode.Get(doc, "machine", "type") != nil && hasSecrets {
			l.isCompleteConfig = true
		}
	}
}

func documentKind(doc *yaml.Node) string {
	if k := yamlnode.Get(doc, "kind"); k != nil && k.Value != "" {
		return k.Value
	}
	return V1Alpha1
}

func (l *linter) checkDocuments(docs []*yaml.Node) {
	for _, doc := range docs {
		l.checkDocument(doc)
	}
	if len(docs) == 0 || l.droppedDocs < len(docs) {
		return
	}
	for i := range l.findings { // every document is dropped, and an empty patch is invalid
		l.findings[i].Severity = Error
	}
}

// checkDocument checks one document of a strategic merge patch or config.
func (l *linter) checkDocument(doc *yaml.Node) {
	l.kind, l.name = "", ""
	if yamlnode.IsNull(doc) {
		return
	}
	if doc.Kind != yaml.MappingNode {
		l.addFinding(doc, nil, Error, Syntax, fleet.Messagef("a document must be a map, not %s", describeNode(doc)), "")
		return
	}

	if l.reportIfDropped(doc) {
		return
	}
	e := l.checkHeader(doc)
	if e == nil {
		return
	}

	if isDelete(doc) && !l.isCompleteConfig {
		l.checkDocumentDeletion(e, doc)
		return
	}
	if !e.existsIn(l.release) {
		l.reportUnavailable(valueOrParent(doc, "kind"), nil, e, "kind "+e.name, l.legacyHintForDocument(doc))
		return
	}

	l.checkDuplicateDocument(doc)
	l.checkFields(e, doc, nil)
	l.checkFieldCombinations(doc)
}

// reportIfDropped reports, and returns true for, a document that the library silently ignores. The library takes a document with
// only a kind and name for the remainder of a deletion (isEmptyDoc in configloader/internal/decoder/delete.go).
func (l *linter) reportIfDropped(doc *yaml.Node) bool {
	for i := 0; i+1 < len(doc.Content); i += 2 {
		k, v := doc.Content[i], doc.Content[i+1]
		if k.Kind != yaml.ScalarNode || v.Kind != yaml.ScalarNode || k.Value != "version" && k.Value != "kind" && k.Value != "name" {
			return false
		}
	}
	if len(doc.Content) == 0 && l.isCompleteConfig {
		l.addFinding(doc, nil, Error, MissingHeader, "the document is empty", "")
		return true
	}
	if l.isCompleteConfig {
		return false
	}
	message, hint := "the document is empty and is ignored", ""
	if kind := yamlnode.Get(doc, "kind"); kind != nil {
		message, hint = "the document has only a name and no apiVersion, and is ignored", "add `apiVersion: v1alpha1` above `kind: "+unmask(kind.Value)+"`"
	}
	l.addFinding(doc, nil, Warning, MissingHeader, fleet.Verbatim(message), fleet.Verbatim(hint))
	l.droppedDocs++
	return true
}

// checkHeader determines the document's kind by the rules of Talos' decoder, and returns its entry or nil.
func (l *linter) checkHeader(doc *yaml.Node) *entry {
	kind, version := yamlnode.Get(doc, "kind"), yamlnode.Get(doc, "apiVersion")
	legacy := yamlnode.Get(doc, "machine") != nil || yamlnode.Get(doc, "cluster") != nil ||
		yamlnode.Get(doc, "debug") != nil || yamlnode.Get(doc, "persist") != nil
	if n := yamlnode.Get(doc, "name"); n != nil {
		l.name = unmask(n.Value)
	}

	switch {
	case (kind == nil || kind.Value == "") && legacy, kind == nil && isDelete(doc) && version == nil:
		l.kind, l.name = V1Alpha1, ""
		return l.table.findKind(V1Alpha1)
	case kind == nil || kind.Value == "":
		l.addFinding(doc, nil, Error, MissingHeader, "the document has no kind", fleet.Verbatim(l.missingKindHint(doc)))
		return nil
	}

	l.kind = unmask(kind.Value)
	e := l.table.findKind(kind.Value)
	if mistaken := findValueMistakenForKey(doc); mistaken != nil {
		l.addFinding(mistaken, nil, Error, WrongValue, fleet.Messagef("Talos mistakes the value %q for the key of that name", mistaken.Value),
			"choose another value, or move it above kind and apiVersion")
		return nil
	}

	switch {
	case hasVariable(kind):
		return nil
	case e == nil || e.name == V1Alpha1:
		l.reportUnknownKind(doc, kind, version)
		return nil
	case version == nil && (!legacy || isDelete(doc)):
		l.addFinding(kind, nil, Error, MissingHeader, "the document has no apiVersion", fleet.Messagef("add `apiVersion: v1alpha1` above `kind: %s`", e.name))
	case version != nil && version.Value != "v1alpha1" && !hasVariable(version):
		l.addFinding(version, nil, Error, WrongValue, fleet.Messagef("unknown apiVersion %s for %s", unmask(version.Value), e.name), "set `apiVersion: v1alpha1`")
	}

	return e
}

// findValueMistakenForKey returns a value that Talos' decoder mistakes for the key kind or apiVersion. The decoder scans keys
// and values alike, and the last match wins.
func findValueMistakenForKey(doc *yaml.Node) *yaml.Node {
	var last [2]*yaml.Node
	for i, n := range doc.Content {
		switch {
		case n.Value == "kind":
			last[0] = n
		case n.Value == "apiVersion":
			last[1] = n
		default:
			continue
		}
		if i == len(doc.Content)-1 {
			return n
		}
	}
	for _, n := range last {
		if i := slices.Index(doc.Content, n); n != nil && i%2 == 1 {
			return n
		}
	}
	return nil
}

// missingKindHint suggests a kind for a document without one, based on its fields.
func (l *linter) missingKindHint(doc *yaml.Node) string {
	var found string
	for _, e := range l.table.kinds {
		if e.name == V1Alpha1 || !e.existsIn(l.release) {
			continue
		}
		fits := true
		for i := 0; i+1 < len(doc.Content) && fits; i += 2 {
			fits = e.child(doc.Content[i].Value) != nil
		}
		if fits && found != "" {
			return "add `apiVersion: v1alpha1` and `kind: ...` first"
		}
		if fits {
			found = e.name
		}
	}

	if found == "" && l.table.find(V1Alpha1, "machine."+doc.Content[0].Value) != nil {
		return "put it under `machine:`"
	}
	if found == "" && l.table.find(V1Alpha1, "cluster."+doc.Content[0].Value) != nil {
		return "put it under `cluster:`"
	}
	return "add `apiVersion: v1alpha1` and `kind: " + cmp.Or(found, "...") + "` first"
}

func (l *linter) reportUnknownKind(doc, kind, version *yaml.Node) {
	hint := ""
	if near := closestName(kind.Value, l.kindNames()); near != "" {
		hint = "did you mean " + near + "?"
		if e := l.table.findKind(near); !e.existsIn(l.release) {
			hint = "did you mean " + near + ", added in Talos " + l.table.formatRelease(e.releases[0].from) + "?"
		}
	} else if version != nil && (yamlnode.Get(doc, "metadata") != nil || version.Value == "v1") {
		hint = "put Kubernetes manifests into a KubeInlineManifestConfig"
		if k := l.table.findKind("KubeInlineManifestConfig"); !k.existsIn(l.release) {
			hint = "put Kubernetes manifests into cluster.inlineManifests"
		}
	}
	l.addFinding(kind, nil, Error, UnknownKind, fleet.Messagef("no Talos version has a kind %s", l.kind), fleet.Verbatim(hint))
}

func (l *linter) kindNames() []string {
	var names []string
	for _, e := range l.table.kinds {
		if e.name != V1Alpha1 {
			names = append(names, e.name)
		}
	}
	return names
}

// checkDuplicateDocument reports a repeated document in a complete config. A patch may repeat documents.
func (l *linter) checkDuplicateDocument(doc *yaml.Node) {
	if !l.isCompleteConfig {
		return
	}
	for _, other := range l.docsByKind[l.kind] {
		if other == doc {
			return
		}
		if n := yamlnode.Get(other, "name"); l.kind == V1Alpha1 || (n == nil && l.name == "") || (n != nil && n.Value == l.name) {
			l.addFinding(valueOrParent(doc, "kind"), nil, Error, DuplicateKey, fleet.Messagef("duplicate document %s %s", l.kind, l.name), "")
			return
		}
	}
}

// valueOrParent returns the node that a finding should point to: the key's value, or else the map.
func valueOrParent(doc *yaml.Node, key string) *yaml.Node {
	return orDefault(yamlnode.Get(doc, key), doc)
}

func (l *linter) addFinding(n *yaml.Node, p *path, s Severity, problem Problem, message, hint fleet.Message) {
	l.findings = append(l.findings, Finding{
		Line: n.Line, Column: n.Column, Kind: l.kind, Name: l.name, Path: unmask(p.String()),
		Severity: s, Problem: problem, Message: unmask(message.String()), Hint: hint.String(),
		message: message.MapValues(unmask), hint: hint,
	})
}
