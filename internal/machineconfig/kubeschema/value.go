package kubeschema

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// file is one configuration file under check.
type file struct {
	*checker
	subject string // begins the text of each fault
	failure string // what follows from a value that the program refuses
}

// value is a place in a file with what is written there: nil for nothing. The methods that read it report false for a
// value of another type, and rules skip such a value: the decoder has reported it.
type value struct {
	file *file
	path string
	raw  any
}

func (v value) get(names ...string) value {
	for _, name := range names {
		m, isMap := v.raw.(map[string]any)
		child := value{file: v.file, path: strings.TrimPrefix(v.path+"."+name, "."), raw: m[name]}
		if !isMap && v.raw != nil {
			child.raw = Unknown // the parent has a wrong type, so the field is not missing
		}
		v = child
	}
	return v
}

// keys returns the keys of a map, sorted.
func (v value) keys() []string {
	m, _ := v.raw.(map[string]any)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m)), isUnknown)
}

func (v value) items() (items []value) {
	list, _ := v.raw.([]any)
	for _, raw := range list {
		items = append(items, value{file: v.file, path: v.path + "[]", raw: raw})
	}
	return items
}

// texts returns the strings of a list.
func (v value) texts() (texts []string) {
	for _, item := range v.items() {
		if s, ok := item.text(); ok {
			texts = append(texts, s)
		}
	}
	return texts
}

// empty reports whether nothing is written, or an empty string, list or map.
func (v value) empty() bool {
	switch raw := v.raw.(type) {
	case string:
		return raw == ""
	case []any:
		return len(raw) == 0
	case map[string]any:
		return len(raw) == 0
	}
	return v.raw == nil
}

// or returns the value with a default.
func (v value) or(raw any) value {
	if v.empty() {
		v.raw = raw
	}
	return v
}

func (v value) is(raw any) bool { return v.raw == raw }

func isUnknown(s string) bool { return strings.Contains(s, Unknown) }

func (v value) unknown() bool {
	s, _ := v.raw.(string)
	return isUnknown(s)
}

func (v value) text() (string, bool) {
	s, ok := v.raw.(string)
	return s, ok && !isUnknown(s)
}

func (v value) number() (float64, bool) {
	switch n := v.raw.(type) {
	case int:
		return float64(n), true
	case int64:
		return float64(n), true
	case uint64:
		return float64(n), true
	case float64:
		return n, true
	}
	return 0, false
}

func (v value) integer() (int64, bool) {
	n, ok := v.number()
	return int64(n), ok && n == math.Trunc(n)
}

func (v value) duration() (time.Duration, bool) {
	s, _ := v.text()
	d, err := time.ParseDuration(s)
	return d, err == nil
}

func (v value) quantity() (resource.Quantity, bool) {
	q, err := resource.ParseQuantity(fmt.Sprint(v.raw))
	return q, err == nil
}

// report adds a fault. The text follows the path.
func (v value) report(text, consequence, instead string, warning bool) {
	text = fmt.Sprintf("%s: %s: %s", v.file.subject, strings.TrimSpace(v.path+" "+text), consequence)
	v.file.faults = append(v.file.faults, Fault{Text: text, Instead: instead, Warning: warning})
}

// refuse reports a value that the program ends over.
func (v value) refuse(text, instead string) { v.report(text, v.file.failure, instead, false) }

// warn reports a value without effect.
func (v value) warn(text, instead string) { v.report(text, "it has no effect", instead, true) }

func (v value) require(instead string) {
	if v.empty() {
		v.refuse("is missing", instead)
	}
}

// oneOf refuses other strings than the given ones. It allows an empty one.
func (v value) oneOf(allowed ...string) {
	if s, ok := v.text(); ok && s != "" && !slices.Contains(allowed, s) {
		v.refuse(fmt.Sprintf("cannot be %q", s), suggest(s, allowed))
	}
}

func (v value) requireOneOf(allowed ...string) {
	v.require("set it to " + alternatives(allowed))
	v.oneOf(allowed...)
}

// valid refuses a string that a function of k8s.io/apimachinery/pkg/util/validation has complaints about.
func (v value) valid(complaints func(string) []string, instead string) {
	if s, ok := v.text(); ok && len(complaints(s)) > 0 {
		v.refuse(fmt.Sprintf("cannot be %q", s), instead)
	}
}

// keysOf refuses other keys of a map than the given ones, and returns the allowed keys that it has.
func (v value) keysOf(allowed ...string) (found []string) {
	for _, key := range v.keys() {
		if slices.Contains(allowed, key) {
			found = append(found, key)
			continue
		}
		v.refuse(fmt.Sprintf("cannot have the key %q", key), suggest(key, allowed))
	}
	return found
}

const noLimit = math.MaxInt64

func (v value) between(least, most int64) {
	n, ok := v.integer()
	switch {
	case !ok || least <= n && n <= most:
	case most == noLimit:
		v.refuse(fmt.Sprintf("cannot be %d", n), fmt.Sprintf("write %d or more", least))
	default:
		v.refuse(fmt.Sprintf("cannot be %d", n), fmt.Sprintf("write a number from %d to %d", least, most))
	}
}

func (v value) lastsBetween(least, most time.Duration) {
	d, ok := v.duration()
	switch {
	case !ok || least <= d && d <= most:
	case most == noLimit:
		v.refuse(fmt.Sprintf("cannot be %s", v.raw), fmt.Sprintf("write %s or more", least))
	default:
		v.refuse(fmt.Sprintf("cannot be %s", v.raw), fmt.Sprintf("write a duration from %s to %s", least, most))
	}
}

// unique refuses a string that a list has twice: as an item, or in the named field of its items.
func (v value) unique(names ...string) {
	seen := map[string]bool{}
	for _, item := range v.items() {
		s, ok := item.get(names...).text()
		if ok && seen[s] {
			v.refuse(fmt.Sprintf("has %q twice", s), "leave it out here: a patch adds its items to the list that Talos and earlier patches have made")
		}
		seen[s] = ok
	}
}

// suggest names the allowed word that is nearest to a wrong one, or else all of them.
func suggest(word string, allowed []string) string {
	if near := nearest(word, allowed); near != "" {
		return "write " + near
	}
	return "write " + alternatives(allowed)
}

func nearest(word string, names []string) string {
	if i := slices.IndexFunc(names, func(name string) bool { return squash(name) == squash(word) }); i >= 0 {
		return names[i]
	}
	if near := fleet.SimilarWords(word, names); len(near) > 0 {
		return near[0]
	}
	return ""
}

func alternatives(words []string) string {
	last := len(words) - 1
	if last == 0 {
		return words[0]
	}
	return strings.Join(words[:last], ", ") + " or " + words[last]
}
