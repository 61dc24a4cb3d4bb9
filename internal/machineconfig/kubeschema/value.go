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

// file is a configuration file being checked.
type file struct {
	*checker
	subject string // prefix of each fault's text
	failure string // consequence of a value that the program rejects
}

// value is a location in a file with its content, which is nil if absent. Accessors return false for a value of another type.
// Rules skip such values, because the decoder has already reported them.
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
			child.raw = Unknown // the parent has the wrong type, so do not report the field as missing
		}
		v = child
	}
	return v
}

// keys returns the keys of a map, sorted.
func (v value) keys() []string {
	m, _ := v.raw.(map[string]any)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m)), containsUnknown)
}

func (v value) items() (items []value) {
	list, _ := v.raw.([]any)
	for _, raw := range list {
		items = append(items, value{file: v.file, path: v.path + "[]", raw: raw})
	}
	return items
}

func (v value) stringItems() (texts []string) {
	for _, item := range v.items() {
		if s, ok := item.text(); ok {
			texts = append(texts, s)
		}
	}
	return texts
}

// isEmpty reports whether v is absent, or an empty string, list or map.
func (v value) isEmpty() bool {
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

func (v value) orDefault(raw any) value {
	if v.isEmpty() {
		v.raw = raw
	}
	return v
}

func (v value) equals(raw any) bool { return v.raw == raw }

func containsUnknown(s string) bool { return strings.Contains(s, Unknown) }

func (v value) isUnknown() bool {
	s, _ := v.raw.(string)
	return containsUnknown(s)
}

func (v value) text() (string, bool) {
	s, ok := v.raw.(string)
	return s, ok && !containsUnknown(s)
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

// report adds a fault. Its message is the path followed by text.
func (v value) report(text, consequence, hint string, warning bool) {
	text = fmt.Sprintf("%s: %s: %s", v.file.subject, strings.TrimSpace(v.path+" "+text), consequence)
	v.file.faults = append(v.file.faults, Fault{Text: text, Hint: hint, Warning: warning})
}

// reject reports a value that makes the program fail.
func (v value) reject(text, hint string) { v.report(text, v.file.failure, hint, false) }

// warn reports a value that has no effect.
func (v value) warn(text, hint string) { v.report(text, "it has no effect", hint, true) }

func (v value) require(hint string) {
	if v.isEmpty() {
		v.reject("is missing", hint)
	}
}

// checkOneOf rejects a non-empty string that is not in allowed.
func (v value) checkOneOf(allowed ...string) {
	if s, ok := v.text(); ok && s != "" && !slices.Contains(allowed, s) {
		v.reject(fmt.Sprintf("cannot be %q", s), suggestValue(s, allowed))
	}
}

func (v value) requireOneOf(allowed ...string) {
	v.require("set it to " + fleet.JoinOr(allowed))
	v.checkOneOf(allowed...)
}

// checkWith rejects a string that fails a validator of k8s.io/apimachinery/pkg/util/validation.
func (v value) checkWith(validate func(string) []string, hint string) {
	if s, ok := v.text(); ok && len(validate(s)) > 0 {
		v.reject(fmt.Sprintf("cannot be %q", s), hint)
	}
}

// checkKeys rejects map keys that are not in allowed, and returns the valid keys.
func (v value) checkKeys(allowed ...string) (valid []string) {
	for _, key := range v.keys() {
		if slices.Contains(allowed, key) {
			valid = append(valid, key)
			continue
		}
		v.reject(fmt.Sprintf("cannot have the key %q", key), suggestValue(key, allowed))
	}
	return valid
}

const noLimit = math.MaxInt64

func (v value) checkRange(low, high int64) {
	n, ok := v.integer()
	switch {
	case !ok || low <= n && n <= high:
	case high == noLimit:
		v.reject(fmt.Sprintf("cannot be %d", n), fmt.Sprintf("use %d or more", low))
	default:
		v.reject(fmt.Sprintf("cannot be %d", n), fmt.Sprintf("use a number from %d to %d", low, high))
	}
}

func (v value) checkDurationRange(low, high time.Duration) {
	d, ok := v.duration()
	switch {
	case !ok || low <= d && d <= high:
	case high == noLimit:
		v.reject(fmt.Sprintf("cannot be %s", v.raw), fmt.Sprintf("use %s or more", low))
	default:
		v.reject(fmt.Sprintf("cannot be %s", v.raw), fmt.Sprintf("use a duration from %s to %s", low, high))
	}
}

// checkUnique rejects duplicate strings in a list. fieldPath selects the field of each item to compare.
func (v value) checkUnique(fieldPath ...string) {
	seen := map[string]bool{}
	for _, item := range v.items() {
		s, ok := item.get(fieldPath...).text()
		if ok && seen[s] {
			v.reject(fmt.Sprintf("has %q twice", s), "remove it here: a patch appends to the list from Talos and earlier patches")
		}
		seen[s] = ok
	}
}

// suggestValue returns a hint with the allowed word closest to word, or else all of them.
func suggestValue(word string, allowed []string) string {
	if near := closestName(word, allowed); near != "" {
		return "use " + near
	}
	return "use " + fleet.JoinOr(allowed)
}

func closestName(word string, names []string) string {
	if i := slices.IndexFunc(names, func(name string) bool { return normalizeName(name) == normalizeName(word) }); i >= 0 {
		return names[i]
	}
	if near := fleet.SimilarWords(word, names); len(near) > 0 {
		return near[0]
	}
	return ""
}
