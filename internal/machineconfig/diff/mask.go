package diff

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strconv"
	"strings"
)

// unmaskedValue is the value of a change before its secrets are masked.
type unmaskedValue struct {
	shape *shape
	value *value
}

func newUnmasked(s *shape, v *value) any {
	if v.isNull() {
		return nil
	}
	return unmaskedValue{s, v}
}

// masker removes secrets from a diff: secret fields, and their values wherever else they appear. Each secret is replaced with a
// label, so that changes remain visible.
type masker struct {
	key      []byte
	numbers  map[string]int // used without a key; numbered in order of appearance
	redactor *Redactor
}

func newMasker(key []byte, sides ...[]document) *masker {
	var c secretCollector
	for _, docs := range sides {
		for _, d := range docs {
			c.collectDocument(d)
		}
	}
	m := &masker{key: key, numbers: map[string]int{}}
	m.redactor = newRedactor(c.found, m.label)
	return m
}

// label returns the placeholder of a secret: its fingerprint if m has a key, otherwise its number within the diff.
func (m *masker) label(secret string) string {
	name := ""
	if len(m.key) > 0 {
		mac := hmac.New(sha256.New, m.key)
		mac.Write([]byte(strings.TrimSpace(secret)))
		name = hex.EncodeToString(mac.Sum(nil)[:4])
	} else {
		n, known := m.numbers[strings.TrimSpace(secret)]
		if !known {
			n = len(m.numbers) + 1
			m.numbers[strings.TrimSpace(secret)] = n
		}
		name = strconv.Itoa(n)
	}
	return labelPrefix + name + "]"
}

const labelPrefix = "[secret-"

func isLabel(s string) bool {
	return s == Secret || len(s) < 20 && strings.HasPrefix(s, labelPrefix) && strings.HasSuffix(s, "]")
}

func (m *masker) maskDiff(d *Diff) {
	for i := range d.Documents {
		doc := &d.Documents[i]
		doc.Kind, doc.APIVersion, doc.Name = m.maskText(doc.Kind), m.maskText(doc.APIVersion), m.maskText(doc.Name)
		for j := range doc.Changes {
			m.maskChange(&doc.Changes[j])
		}
	}
	for i, unit := range d.V1Alpha1Units {
		d.V1Alpha1Units[i] = m.maskText(unit)
	}
}

func (m *masker) maskChange(c *Change) {
	c.Path, c.Field = m.maskText(c.Path), m.maskText(c.Field)
	c.Old, c.New = m.maskValue(c.Old), m.maskValue(c.New)
	c.Secret = isMasked(c.Old) || isMasked(c.New)
}

func isMasked(v any) bool {
	text, ok := v.(string)
	return ok && isLabel(text)
}

func (m *masker) maskText(s string) string { return m.redactor.String(s) }

// maskValue converts an unmaskedValue to a plain value without secrets.
func (m *masker) maskValue(v any) any {
	switch v := v.(type) {
	case unmaskedValue:
		return m.maskByShape(v.shape, "", v.value)
	case []any:
		for i, item := range v {
			v[i] = m.maskValue(item)
		}
	case string:
		return m.maskText(v)
	}
	return v
}

func (m *masker) maskByShape(s *shape, name string, v *value) any {
	switch {
	case v.isNull():
		return nil
	case s != nil && s.secret && v.kind == kindScalar && v.text() == "":
		return ""
	case s != nil && s.secret:
		return m.labelValue(v.toPlain())
	case v.kind == kindList:
		out := make([]any, len(v.items))
		for i, item := range v.items {
			out[i] = m.maskByShape(s.field(""), name, item)
		}
		return out
	case v.kind == kindDict:
		out := make(map[string]any, len(v.dict))
		for key, item := range v.dict {
			out[m.maskText(key)] = m.maskByShape(s.field(key), key, item)
		}
		return out
	}

	plain := v.toPlain()
	if s.isUntyped() && isSecretAnywhere(name) && !notSecret[strings.ToLower(v.text())] {
		return m.labelValue(plain)
	}
	if text, ok := plain.(string); ok {
		return m.maskText(text)
	}

	if m.maskText(v.text()) != v.text() {
		return m.labelValue(plain) // a numeric secret
	}
	return plain
}

// labelValue returns one label for a value that is secret as a whole.
func (m *masker) labelValue(v any) string {
	if text, ok := v.(string); ok {
		return m.label(text)
	}
	text, _ := json.Marshal(v) // cannot fail for plain values; sorts map keys
	return m.label(string(text))
}
