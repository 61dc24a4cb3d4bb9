package modernise

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// rule moves one field of the v1alpha1 document to its place in newer Talos versions.
type rule struct {
	path string // machine.network.hostname
	// since is the first minor version that knows the new form.
	since int
	// requiredSince is the first minor version that rejects the old form next to the generated document, or 0 if all accept it.
	requiredSince int
	generatedKind string // the generated document; a patch that deletes it may keep the old form
	reason        string
	move          func(w *rewriter, f legacyField)
}

// legacyField is a field that a rule is moving. The rule restores any part it cannot move with putBack.
type legacyField struct {
	path string
	key  *yaml.Node
	val  *yaml.Node
	line int
}

// rewriter converts a parsed patch to new documents.
type rewriter struct {
	minor       int
	opts        Options
	vars        *variableMask
	docs        []*document // the documents of the source
	newDocs     []*document
	current     *document // the v1alpha1 document being rewritten
	writtenDocs []string  // documents that the current rule wrote
	src         *parsedPatch
	changes     []client.FieldRewrite
	notes       []Note
	schematic   Schematic
}

func newRewriter(src *parsedPatch, minor int, o Options) (*rewriter, error) {
	w := &rewriter{minor: minor, opts: o, vars: &src.vars, docs: src.docs, src: src}
	if !src.isJSONPatch {
		return w, nil
	}
	if slices.ContainsFunc(src.docs, func(d *document) bool { return d.root != nil }) {
		return nil, fleet.Errorf(fleet.Invalid, "patch: cannot mix a list of operations with documents").
			WithHint("split it into two patches")
	}
	return w, nil
}

func (w *rewriter) run() {
	if w.src.isJSONPatch {
		if w.minor < minorMultiDocument {
			return
		}
		w.convertJSONPatch(w.src.ops)
	}
	w.mergeComponentSections()
	for _, d := range slices.Clone(w.docs) {
		switch {
		case d.root == nil:
		case d.kind == "":
			w.current = d
			w.dropUnsupportedUKICmdline()
			w.convertCIDRFields()
			for _, r := range allRules() {
				w.applyRule(r)
			}
			w.dropIfEmpty(d)
		default:
			w.rewriteTypedDocument(d)
		}
	}
}

// mergeComponentSections merges the sections of one component from all documents into the first. A component must be moved or
// kept as a whole.
func (w *rewriter) mergeComponentSections() {
	if w.minor < minorKubernetesDocs {
		return
	}
	for _, path := range [][]string{{"machine", "kubelet"}, {"cluster", "apiServer"}, {"cluster", "controllerManager"}, {"cluster", "scheduler"}} {
		var first *yaml.Node
		for _, d := range w.docs {
			switch section := yamlnode.Get(d.root, path...); {
			case d.kind != "" || section == nil || section.Kind != yaml.MappingNode || isDelete(section):
			case first == nil:
				first = section
			default:
				w.current, d.touched = d, true
				w.removeField(path)
				for _, p := range keyValuePairs(section) {
					mergeKey(first, p[0], p[1])
				}
				w.dropIfEmpty(d)
			}
		}
	}
}

// dropUnsupportedUKICmdline drops grubUseUKICmdline for versions before 1.12, which do not know it and always use the config's kernel arguments.
func (w *rewriter) dropUnsupportedUKICmdline() {
	if w.minor >= minorMultiDocument {
		return
	}
	path := "machine.install.grubUseUKICmdline"
	if key, val := w.removeField(strings.Split(path, ".")); key != nil {
		w.writtenDocs = nil
		w.recordChange(legacyField{path: path, key: key, val: val, line: key.Line}, "added in Talos v1.12; earlier versions always use the config's kernel arguments", oldestMinor)
	}
}

// applyRule moves the rule's field if the version requires it, or if Options.IncludeDeprecated is set and the version supports it.
func (w *rewriter) applyRule(r rule) {
	requiredSince := r.requiredSince
	switch {
	case r.path == kernelArgsPath:
		requiredSince = kernelArgsRejectedSince(w.current.root)
	case strings.HasPrefix(r.path, "machine.systemDiskEncryption.") && w.hasEncryptionDocument(r.path):
		requiredSince = minorVolumeEncryption
	}

	refused := requiredSince != 0 && w.minor >= requiredSince
	if w.minor < r.since || !refused && !w.opts.IncludeDeprecated || w.deletesKind(r.generatedKind) {
		return
	}
	key, val := w.removeField(strings.Split(r.path, "."))
	if key == nil {
		return
	}

	f := legacyField{path: r.path, key: key, val: val, line: key.Line}
	w.writtenDocs = nil
	before := len(w.changes)
	notes := len(w.notes)
	r.move(w, f)

	if isDelete(val) && len(w.writtenDocs) == 0 && len(w.notes) == notes && yamlnode.Get(w.current.root, strings.Split(r.path, ".")...) == nil {
		w.addNote(ByHand, f, "deleting %s has no equivalent: delete the documents by name, or the patch that set it", r.path)
	}
	for _, d := range w.docs {
		if d.keptOwnValue {
			w.addNote(Hint, f, "the %s in the same patch sets a different value, which is kept", d.id())
			d.keptOwnValue = false
		}
	}

	if len(w.changes) > before { // the rule recorded more detailed changes
		return
	}
	if yamlnode.Get(w.current.root, strings.Split(r.path, ".")...) != nil && len(w.writtenDocs) == 0 { // the rule put everything back
		return
	}
	w.recordChange(f, r.reason, r.since)
}

// deletesKind reports whether the patch itself deletes the document that conflicts with a legacy field.
func (w *rewriter) deletesKind(kind string) bool {
	return kind != "" && slices.ContainsFunc(w.docs, func(d *document) bool { return d.kind == kind && isDelete(d.root) })
}

func (w *rewriter) recordChange(f legacyField, reason string, since int) {
	w.current.touched = true
	w.changes = append(w.changes, client.FieldRewrite{
		Line: f.line, Path: w.vars.unmask(f.path), To: w.writtenDocs, Why: w.vars.unmask(reason), Since: fleet.FormatMinor(since),
	})
	w.writtenDocs = nil
}

// removeField removes a field and any parents that become empty. Their comments move to the returned key.
func (w *rewriter) removeField(path []string) (key, val *yaml.Node) {
	parents := []*yaml.Node{w.current.root}
	for _, name := range path[:len(path)-1] {
		next := yamlnode.Get(parents[len(parents)-1], name)
		if next == nil || next.Kind != yaml.MappingNode {
			return nil, nil
		}
		parents = append(parents, next)
	}
	key, val = yamlnode.Delete(parents[len(parents)-1], path[len(path)-1])
	if key == nil {
		return nil, nil
	}
	for i := len(parents) - 1; i > 0 && len(parents[i].Content) == 0; i-- {
		first := i == 1 && yamlnode.KeyIndex(parents[0], path[0]) == 0
		parent, _ := yamlnode.Delete(parents[i-1], path[i-1])
		if !first { // a comment at the start describes the whole patch and goes to the top
			key.HeadComment = joinComments(parent.HeadComment, key.HeadComment)
		}
	}
	return key, val
}

// putBack writes a field, or the rest of it, into the current v1alpha1 document.
func (w *rewriter) putBack(path string, key, val *yaml.Node) {
	names := strings.Split(path, ".")
	m := w.current.root
	for _, name := range names[:len(names)-1] {
		m = ensureMapping(m, name)
	}
	mergeKey(m, renamedKey(key, names[len(names)-1]), val)
}

func (w *rewriter) addNote(kind NoteKind, f legacyField, format string, args ...any) {
	w.notes = append(w.notes, Note{Kind: kind, Line: f.line, Path: w.vars.unmask(f.path), Text: w.vars.unmask(fmt.Sprintf(format, args...))})
}

// audience selects the nodes that get a new document.
type audience bool

const (
	allNodes      audience = false
	controlPlanes audience = true
)

// ensureDocument returns the document with this kind and name, and creates it if necessary.
func (w *rewriter) ensureDocument(kind, name string, target audience) *document {
	separate := target == controlPlanes && w.opts.Role == ""
	for _, d := range slices.Concat(w.newDocs, w.docs) {
		if d.root != nil && d.kind == kind && d.name == name && d.controlPlane == separate && !isDelete(d.root) {
			d.touched = true
			w.markWritten(d)
			return d
		}
	}
	d := &document{kind: kind, name: name, touched: true, controlPlane: separate}
	if d.root = yamlnode.Mapping(); kind != "" {
		d.root.Content = append(d.root.Content, yamlnode.String("apiVersion"), yamlnode.String("v1alpha1"), yamlnode.String("kind"), yamlnode.String(kind))
	}
	if name != "" {
		d.root.Content = append(d.root.Content, yamlnode.String("name"), yamlnode.String(name))
	}
	if target == controlPlanes && w.opts.Role == fleet.Worker {
		return d // discarded: it has no effect on a worker, which may reject it
	}
	w.newDocs = append(w.newDocs, d)
	w.markWritten(d)
	return d
}

func (w *rewriter) markWritten(d *document) {
	if id := w.vars.unmask(d.id()); !slices.Contains(w.writtenDocs, id) {
		w.writtenDocs = append(w.writtenDocs, id)
	}
}

// deleteGenerated adds a document that deletes the generated document of this kind and name.
func (w *rewriter) deleteGenerated(kind, name string, target audience, key *yaml.Node) {
	d := w.ensureDocument(kind, name, target)
	mergeKey(d.root, renamedKey(key, "$patch"), yamlnode.String("delete"))
}

// set writes val at a path of keys. key supplies the comments and may be nil.
func (d *document) set(key, val *yaml.Node, path ...string) {
	m := d.root
	for _, name := range path[:len(path)-1] {
		m = ensureMapping(m, name)
	}
	if old := yamlnode.Get(m, path[len(path)-1]); d.fromSource && old != nil && old.Kind == yaml.ScalarNode {
		d.keptOwnValue = d.keptOwnValue || old.Value != val.Value // Talos also prefers the document
		return
	}
	mergeKey(m, renamedKey(key, path[len(path)-1]), useBlockStyle(val))
}

// ensureMapping returns the mapping under a key, and creates it if necessary.
func ensureMapping(m *yaml.Node, name string) *yaml.Node {
	i := yamlnode.KeyIndex(m, name)
	if i < 0 {
		m.Content = append(m.Content, yamlnode.String(name), yamlnode.Mapping())
		return m.Content[len(m.Content)-1]
	}
	if m.Content[i+1].Kind != yaml.MappingNode { // no version accepts the previous value
		m.Content[i+1] = yamlnode.Mapping()
	}
	return m.Content[i+1]
}

// keepOnConflict reports whether the patch itself writes the document that would have to be deleted. If so, it keeps both and
// leaves a note for the user.
func (w *rewriter) keepOnConflict(f legacyField, kind string) bool {
	if !slices.ContainsFunc(w.docs, func(d *document) bool { return d.fromSource && d.kind == kind && !isDelete(d.root) }) {
		return false
	}
	w.putBack(f.path, f.key, f.val)
	w.addNote(ByHand, f, "only the legacy section supports this, and it conflicts with the %s in the same patch: keep one", kind)
	return true
}

// dropIfEmpty removes a modified v1alpha1 document that has become empty.
func (w *rewriter) dropIfEmpty(d *document) {
	if !d.touched {
		return
	}
	if v := yamlnode.KeyIndex(d.root, "version"); v >= 0 && len(d.root.Content) == 2 {
		d.root.Content = nil
	}
	useBlockStyle(d.root)
	if len(d.root.Content) == 0 {
		d.root = nil
		d.raw = ""
	}
}

func (w *rewriter) hasChanges() bool { return len(w.changes) > 0 }
