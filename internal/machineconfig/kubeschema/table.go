package kubeschema

import (
	_ "embed"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
)

//go:embed fields.txt
var fieldsText string

// fieldSpec describes a struct field over a range of Kubernetes minor versions. typ names a struct or a scalar (see
// scalarTypes), with the prefix [] for a list or {} for a map.
type fieldSpec struct {
	typ         string
	first, last int
}

// fieldTable indexes fields by struct and name. A name has several entries if its type changed.
type fieldTable struct {
	structs        map[string]map[string][]fieldSpec
	oldest, newest int
}

var loadFieldTable = sync.OnceValue(func() *fieldTable {
	t := &fieldTable{structs: map[string]map[string][]fieldSpec{}, oldest: math.MaxInt}
	for line := range strings.Lines(fieldsText) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		words := strings.Fields(line)
		owner, name, f := words[0], words[1], fieldSpec{words[2], mustAtoi(words[3]), mustAtoi(words[4])}
		if t.structs[owner] == nil {
			t.structs[owner] = map[string][]fieldSpec{}
		}
		t.structs[owner][name] = append(t.structs[owner][name], f)
		t.oldest, t.newest = min(t.oldest, f.first), max(t.newest, f.last)
	}
	return t
})

func mustAtoi(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		panic(fmt.Sprintf("fields.txt: %v", err))
	}
	return n
}

// typeOf returns the type of a field, or "" if the minor version lacks it. A version outside the table is clamped to its range.
func (t *fieldTable) typeOf(owner, name string, minor int) string {
	minor = min(max(minor, t.oldest), t.newest)
	for _, f := range t.structs[owner][name] {
		if f.first <= minor && minor <= f.last {
			return f.typ
		}
	}
	return ""
}

// fieldNames returns the sorted fields of a struct in a minor version.
func (t *fieldTable) fieldNames(owner string, minor int) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.structs[owner])), func(name string) bool { return t.typeOf(owner, name, minor) == "" })
}

// findPaths returns the paths under root of all fields with this name. It visits each struct once, by its shortest path.
func (t *fieldTable) findPaths(root, name string, minor int) (found []string) {
	prefixes := map[string]string{root: ""}
	for queue := []string{root}; len(queue) > 0; queue = queue[1:] {
		owner := queue[0]
		for _, n := range t.fieldNames(owner, minor) {
			if normalizeName(n) == normalizeName(name) {
				found = append(found, prefixes[owner]+n)
			}
			inner, isList := strings.CutPrefix(t.typeOf(owner, n, minor), "[]")
			if _, seen := prefixes[inner]; seen || t.structs[inner] == nil {
				continue
			}
			if isList {
				n += "[]"
			}
			prefixes[inner], queue = prefixes[owner]+n+".", append(queue, inner)
		}
	}
	return found
}

var separators = strings.NewReplacer("-", "", "_", "")

// normalizeName maps maxPods, MaxPods, max_pods and --max-pods to the same string.
func normalizeName(name string) string { return strings.ToLower(separators.Replace(name)) }
