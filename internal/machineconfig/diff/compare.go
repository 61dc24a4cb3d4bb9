package diff

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Compare returns the differences between two machine configs. Empty text means no config. If key is set, secrets appear as
// short fingerprints that can be compared across diffs; the key itself must stay secret. Errors are of kind fleet.Invalid.
func Compare(old, new, key []byte) (*Diff, error) {
	if bytes.Equal(old, new) {
		return &Diff{}, nil
	}
	a, err := buildTrees(old)
	if err != nil {
		return nil, err
	}
	b, err := buildTrees(new)
	if err != nil {
		return nil, err
	}
	d := &Diff{Documents: compareDocuments(a, b), MachineType: machineType(b), Incomplete: len(b) > 0 && !hasV1Alpha1(b)}
	d.V1Alpha1Units = differingUnits(a, b, d)
	if len(a) > 0 && !d.Incomplete {
		d.FatalReason = describeVolumeLosses(a, b)
	}
	if len(d.Documents) > 0 {
		newMasker(key, a, b).maskDiff(d)
	}
	return d, nil
}

func hasV1Alpha1(docs []document) bool {
	return slices.ContainsFunc(docs, func(d document) bool { return d.kind == v1alpha1Kind })
}

func machineType(docs []document) string {
	for _, d := range docs {
		if role := d.root.get("machine").get("type").text(); d.kind == v1alpha1Kind && (role == "controlplane" || role == "worker") {
			return role
		}
	}
	return ""
}

// compareDocuments pairs documents by their ID, in the order of the new config. Removed documents come last.
func compareDocuments(a, b []document) []Document {
	var out []Document
	before := map[string][]document{}
	for _, d := range a {
		before[d.id()] = append(before[d.id()], d)
	}

	for _, d := range b {
		id := d.id()
		if matches := before[id]; len(matches) > 0 {
			before[id] = matches[1:]
			out = appendDocument(out, Changed, &matches[0], &d)
			continue
		}
		out = appendDocument(out, Added, nil, &d)
	}

	for _, d := range a {
		if unmatched := before[d.id()]; len(unmatched) > 0 {
			before[d.id()] = unmatched[1:]
			out = appendDocument(out, Removed, &unmatched[0], nil)
		}
	}

	for _, kind := range orderedKinds {
		out = appendMoved(out, kind, a, b)
	}
	slices.SortStableFunc(out, func(x, y Document) int { return cmp.Compare(documentRank(x), documentRank(y)) })
	return out
}

// appendMoved appends a Moved entry if the documents of a kind changed their order.
func appendMoved(out []Document, kind string, a, b []document) []Document {
	before, after := documentNames(kind, a), documentNames(kind, b)
	oldOrder := slices.DeleteFunc(slices.Clone(before), func(n string) bool { return !slices.Contains(after, n) })
	newOrder := slices.DeleteFunc(slices.Clone(after), func(n string) bool { return !slices.Contains(before, n) })
	if slices.Equal(oldOrder, newOrder) {
		return out
	}
	change := Change{Op: Moved, Old: toAnySlice(oldOrder), New: toAnySlice(newOrder)}
	return append(out, Document{Kind: kind, APIVersion: "v1alpha1", Op: Moved, Changes: []Change{change}})
}

func documentNames(kind string, docs []document) []string {
	var out []string
	for _, d := range docs {
		if d.kind == kind {
			out = append(out, d.name)
		}
	}
	return out
}

// documentRank sorts the v1alpha1 document first.
func documentRank(d Document) int {
	if d.Kind == v1alpha1Kind {
		return 0
	}
	return 1
}

func appendDocument(out []Document, op Op, a, b *document) []Document {
	d := cmp.Or(b, a)
	var c comparer
	var from, to *value
	if a != nil {
		from = a.root
	}
	if b != nil {
		to = b.root
	}
	c.compareObject(shapes()[d.kind], location{}, from, to)
	if op == Changed && len(c.changes) == 0 {
		return out
	}
	return append(out, Document{Kind: d.kind, APIVersion: d.apiVersion, Name: d.name, Op: op, Changes: c.changes})
}

// location is the position of a value: its path for display, and its field name in package schema.
type location struct{ path, field string }

func (l location) child(name string, s *shape) location {
	step := "." + name
	if !isPlainKey(name) {
		step = "[" + strconv.Quote(name) + "]"
	}
	if l.path == "" {
		step = strings.TrimPrefix(step, ".")
	}
	field := fleet.JoinFieldPath(l.field, name)
	switch {
	case s != nil && s.mode == modeMap:
		field = fleet.JoinFieldPath(l.field, "*")
	case s == nil || s.mode == modeFree:
		field = l.field // the schema does not describe deeper fields
	}
	return location{l.path + step, field}
}

// item returns the location of an element in a list of shape s.
func (l location) item(label string, s *shape) location {
	field := l.field
	if s != nil && s.mode == modeList {
		field += "[]"
	}
	return location{l.path + "[" + label + "]", field}
}

func isPlainKey(s string) bool {
	if s == "" {
		return false
	}
	for i, r := range s {
		letter := r == '_' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
		if !letter && (i == 0 || r != '-' && (r < '0' || r > '9')) {
			return false
		}
	}
	return true
}

// comparer collects changes.
type comparer struct {
	changes     []Change
	stopAtFirst bool
}

func (c *comparer) done() bool { return c.stopAtFirst && len(c.changes) > 0 }

func (c *comparer) record(s *shape, loc location, a, b *value) {
	change := Change{Op: Changed, Path: loc.path, Field: loc.field}
	switch {
	case b.isNull():
		change.Op = Removed
	case a.isEmpty():
		change.Op = Added
	case b.isEmpty():
		change.Op = Removed
	}
	if !c.stopAtFirst {
		change.Old, change.New = newUnmasked(s, a), newUnmasked(s, b)
	}
	c.changes = append(c.changes, change)
}

// compareValue compares two values of shape s. A nil value is absent.
func (c *comparer) compareValue(s *shape, loc location, a, b *value) {
	if c.done() || a == b || a.isNull() && b.isNull() || s.isUnset(a) && s.isUnset(b) {
		return
	}
	if !c.compareChildren(s, loc, a, b) && !sameLeaf(s, a, b) {
		c.record(s, loc, a, b)
	}
}

// compareChildren descends into maps and lists, even if one side is absent, so that each field and element becomes its own
// change. It reports whether it could descend.
func (c *comparer) compareChildren(s *shape, loc location, a, b *value) bool {
	mode := s.modeOrFree()
	allowAbsent := mode == modeObject || mode == modeMap || mode == modeList && s.list != listRule{}
	x, y := a, b
	if allowAbsent && a.isNull() {
		x = &value{kind: b.kind}
	}
	if allowAbsent && b.isNull() {
		y = &value{kind: a.kind}
	}
	count := len(c.changes)
	switch {
	case mode != modeLeaf && mode != modeList && bothOfKind(kindDict, x, y):
		c.compareObject(s, loc, x, y)
	case mode != modeLeaf && mode != modeMap && mode != modeObject && bothOfKind(kindList, x, y):
		c.compareList(s, loc, x, y)
	default:
		return false
	}
	if (x != a || y != b) && len(c.changes) == count {
		c.record(s, loc, a, b) // only its presence matters, as with nodeID: {}
	}
	return true
}

func isKind(kind valueKind, v *value) bool { return v != nil && v.kind == kind }

func bothOfKind(kind valueKind, a, b *value) bool { return isKind(kind, a) && isKind(kind, b) }

// compareObject compares key by key: first the known fields in the library's order, then the others by name.
func (c *comparer) compareObject(s *shape, loc location, a, b *value) {
	for _, key := range unionKeys(s, a, b) {
		if loc.path == "" && (key == "kind" || key == "apiVersion" || key == "name") && (s == nil || s.fields["kind"] != nil) {
			continue // these identify the document
		}
		if x, y := a.get(key), b.get(key); s != nil && s.mode == modeMap && (x == nil) != (y == nil) {
			c.recordEntry(s.elem, loc.child(key, s), x, y)
		} else {
			c.compareValue(s.field(key), loc.child(key, s), x, y)
		}
		if c.done() {
			return
		}
	}
}

// recordEntry records a key that only one map has. That counts as a change even if its value is empty.
func (c *comparer) recordEntry(s *shape, loc location, a, b *value) {
	empty := &value{kind: kindDict}
	if a == nil && b.isNull() {
		b = empty
	} else if b == nil && a.isNull() {
		a = empty
	}
	c.record(s, loc, a, b)
}

func unionKeys(s *shape, a, b *value) []string {
	var keys []string
	known := map[string]bool{}
	if s != nil && s.mode == modeObject {
		for _, key := range s.order {
			if a.get(key) != nil || b.get(key) != nil {
				keys, known[key] = append(keys, key), true
			}
		}
	}
	rest := map[string]bool{}
	for _, v := range []*value{a, b} {
		if v == nil {
			continue
		}
		for _, key := range v.keys {
			if !known[key] {
				rest[key] = true
			}
		}
	}
	return append(keys, slices.Sorted(maps.Keys(rest))...)
}

// modeOrFree returns s.mode. Values of an unknown (nil) shape are compared as plain YAML.
func (s *shape) modeOrFree() compareMode {
	if s == nil {
		return modeFree
	}
	return s.mode
}

// equal reports whether two values of shape s mean the same.
func equal(s *shape, a, b *value) bool {
	c := comparer{stopAtFirst: true}
	c.compareValue(s, location{}, a, b)
	return len(c.changes) == 0
}
