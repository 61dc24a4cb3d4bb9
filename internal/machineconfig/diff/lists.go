package diff

import (
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/linediff"
	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// listRule defines how the elements of a list are identified and whether their order matters to Talos. The zero value is a plain
// ordered list.
type listRule struct {
	key     string // identifying field: "name", "metadata.name", "interface|deviceSelector", or "=" for NAME=value
	set     bool   // unordered, even if keys repeat
	ordered bool   // keyed and ordered; with neither flag, order matters only if keys repeat
}

// compareList compares two non-nil lists.
func (c *comparer) compareList(s *shape, loc location, a, b *value) {
	var rule listRule
	var elem *shape
	if s != nil && s.mode == modeList {
		rule, elem = s.list, s.elem
	} else {
		rule = listRule{key: "name", ordered: true} // the Kubernetes convention, for plain YAML
	}
	switch {
	case rule.key != "" && c.compareByKey(rule, s, elem, loc, a, b):
	case rule.set:
		c.compareSet(s, elem, loc, a, b)
	default:
		c.compareSequence(elem, s, loc, a, b)
	}
}

// compareSet records the elements added to and removed from an unordered list.
func (c *comparer) compareSet(s, elem *shape, loc location, a, b *value) {
	loc = loc.item("", s)
	removed, added := dropCommonScalars(a.items, b.items)
	pairs := len(removed) * len(added)
	for _, y := range added {
		i := -1
		if pairs <= maxElementPairs {
			i = slices.IndexFunc(removed, func(x *value) bool { return equal(elem, x, y) })
		}
		if i < 0 {
			c.record(elem, loc, nil, y)
			continue
		}
		removed = slices.Delete(removed, i, i+1)
	}
	for _, x := range removed {
		c.record(elem, loc, x, nil)
	}
}

// dropCommonScalars removes the scalars that appear verbatim in both lists. The remaining elements may still be equivalent.
func dropCommonScalars(a, b []*value) (onlyA, onlyB []*value) {
	count := map[string]int{}
	for _, x := range a {
		if x.kind == kindScalar {
			count[x.node.ShortTag()+x.text()]++
		}
	}

	for _, y := range b {
		if key := ""; y.kind == kindScalar {
			if key = y.node.ShortTag() + y.text(); count[key] > 0 {
				count[key]--
				continue
			}
		}
		onlyB = append(onlyB, y)
	}

	for _, x := range slices.Backward(a) {
		if key := ""; x.kind == kindScalar {
			if key = x.node.ShortTag() + x.text(); count[key] == 0 {
				continue
			}
			count[key]--
		}
		onlyA = append(onlyA, x)
	}
	slices.Reverse(onlyA)

	return onlyA, onlyB
}

// compareByKey matches elements by their key. It returns false, without recording anything, unless every element has a unique key.
func (c *comparer) compareByKey(rule listRule, s, elem *shape, loc location, a, b *value) bool {
	before, ok := indexByKey(rule.key, a)
	if !ok {
		return false
	}
	after, ok := indexByKey(rule.key, b)
	if !ok {
		return false
	}

	var oldOrder, newOrder []string
	for _, key := range after.keys {
		x, y := before.dict[key], after.dict[key]
		if x == nil {
			c.record(elem, loc.item(key, s), nil, y)
			continue
		}
		newOrder = append(newOrder, key)
		c.compareValue(elem, loc.item(key, s), x, y)
	}

	for _, key := range before.keys {
		if after.dict[key] == nil {
			c.record(elem, loc.item(key, s), before.dict[key], nil)
			continue
		}
		oldOrder = append(oldOrder, key)
	}

	if rule.ordered && !slices.Equal(oldOrder, newOrder) {
		c.changes = append(c.changes, Change{Op: Moved, Path: loc.path, Field: loc.field, Old: toAnySlice(oldOrder), New: toAnySlice(newOrder)})
	}
	return true
}

func toAnySlice(in []string) []any {
	return lists.Map(in, func(s string) any { return s })
}

// indexByKey converts a list to a map. It fails if a key is missing or repeated.
func indexByKey(key string, v *value) (*value, bool) {
	out := &value{kind: kindDict, dict: make(map[string]*value, len(v.items))}
	for _, item := range v.items {
		name := item.elementKey(key)
		if _, duplicate := out.dict[name]; name == "" || duplicate {
			return nil, false
		}
		out.keys = append(out.keys, name)
		out.dict[name] = item
	}
	return out, true
}

// elementKey returns the identifying value of a list element, or "".
func (v *value) elementKey(key string) string {
	if key == "=" {
		name, _, _ := strings.Cut(v.text(), "=")
		return name
	}
	if v.kind != kindDict {
		return ""
	}

	for _, alternative := range strings.Split(key, "|") {
		node := v
		for _, step := range strings.Split(alternative, ".") {
			node = node.get(step)
		}
		if node == nil {
			continue
		}
		if node.kind == kindScalar {
			return node.text()
		}
		if name := node.joinScalarFields(); name != "" {
			return name
		}
	}

	return ""
}

// joinScalarFields formats a map such as a deviceSelector as "driver=virtio,hardwareAddr=…".
func (v *value) joinScalarFields() string {
	if v.kind != kindDict {
		return ""
	}
	var parts []string
	for _, key := range unionKeys(nil, v, nil) {
		if item := v.dict[key]; item.kind == kindScalar {
			parts = append(parts, key+"="+item.text())
		}
	}
	return strings.Join(parts, ",")
}

// maxElementPairs limits the pairs compared in the search for common elements. Longer lists are compared by position.
const maxElementPairs = 40_000

// compareSequence compares ordered lists. A list of scalars yields one change; other lists yield one change per element.
func (c *comparer) compareSequence(elem, s *shape, loc location, a, b *value) {
	if slices.EqualFunc(a.items, b.items, func(x, y *value) bool { return equal(elem, x, y) }) {
		return
	}
	if c.stopAtFirst || allScalars(a) && allScalars(b) {
		c.record(s, loc, a, b)
		return
	}
	i, j := 0, 0
	end := linediff.Pair{Old: len(a.items), New: len(b.items)}
	for _, pair := range append(commonElements(elem, a.items, b.items), end) {
		for ; i < pair.Old && j < pair.New; i, j = i+1, j+1 {
			c.compareValue(elem, loc.item(strconv.Itoa(j), s), a.items[i], b.items[j])
		}
		for ; i < pair.Old; i++ {
			c.record(elem, loc.item(strconv.Itoa(i), s), a.items[i], nil)
		}
		for ; j < pair.New; j++ {
			c.record(elem, loc.item(strconv.Itoa(j), s), nil, b.items[j])
		}
		i, j = pair.Old+1, pair.New+1
	}
}

func allScalars(v *value) bool {
	return !slices.ContainsFunc(v.items, func(i *value) bool { return i.kind == kindDict || i.kind == kindList })
}

// commonElements returns the index pairs of the longest common subsequence of a and b.
func commonElements(elem *shape, a, b []*value) []linediff.Pair {
	if len(a)*len(b) > maxElementPairs {
		return nil
	}
	return linediff.LongestCommonSubsequence(len(a), len(b), func(i, j int) bool { return equal(elem, a[i], b[j]) })
}
