package redact

import (
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// RedactContents redacts layer contents in place, preserving lines and comments. It removes the secrets in the set and in the
// contents themselves, then applies extraRedactor. It reports for each of the contents whether anything was removed.
func (s *SecretSet) RedactContents(extraRedactor func() *diff.Redactor, contents ...*fleet.Contents) []bool {
	for _, c := range contents {
		s.AddContents(*c)
	}
	own, changed := s.Redactor(), make([]bool, len(contents))
	for i, c := range contents {
		redacted := c.Clone()
		for j := range redacted.Patches {
			p := &redacted.Patches[j]
			p.Text = Text(extraRedactor(), Text(own, p.Text))
			changed[i] = changed[i] || p.Text != c.Patches[j].Text
		}
		for name, value := range redacted.Variables {
			if redacted.Variables[name] = extraRedactor().String(own.String(value)); s.isSecretVariable(name) {
				redacted.Variables[name] = diff.Secret
			}
			changed[i] = changed[i] || redacted.Variables[name] != value
		}
		*c = redacted
	}
	return changed
}

// Text redacts text and preserves its line numbers.
func Text(r *diff.Redactor, text string) string {
	lines, hasNewline := strings.CutSuffix(text, "\n")
	redacted := strings.Join(r.Lines(strings.Split(lines, "\n")), "\n")
	if hasNewline {
		redacted += "\n"
	}
	return redacted
}

// Config redacts shown, a partly redacted form of config, and preserves its line numbers. Besides the secrets that Talos knows,
// it removes secrets in environments, files, manifests and headers, and the values of variables that are secret by their names.
func Config(config, shown []byte, variables map[string]string) []byte {
	var secrets SecretSet
	secrets.AddContents(fleet.Contents{Variables: variables})
	secrets.addYAML(config)
	return []byte(Text(secrets.Redactor(), string(shown)))
}

// Diff redacts d in place. It catches secrets that neither config marks as such, for example a cluster secret that a user pasted
// into a patch.
func Diff(r *diff.Redactor, d *diff.Diff) {
	for i := range d.Documents {
		doc := &d.Documents[i]
		doc.Name = r.String(doc.Name)
		for j := range doc.Changes {
			c := &doc.Changes[j]
			c.Path, c.Old, c.New = r.String(c.Path), redactValue(r, c.Old), redactValue(r, c.New)
		}
	}
}

func redactValue(r *diff.Redactor, v any) any {
	switch v := v.(type) {
	case string:
		return r.String(v)
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = redactValue(r, v[i])
		}
		return out
	case map[string]any:
		out := make(map[string]any, len(v))
		for key, item := range v {
			out[r.String(key)] = redactValue(r, item)
		}
		return out
	}
	return v
}

// CheckNoPlaceholders rejects contents with a redaction placeholder, because saving them would lose the secret.
func CheckNoPlaceholders(ref fleet.LayerRef, c *fleet.Contents) error {
	for _, p := range c.Patches {
		for i, line := range strings.Split(p.Text, "\n") {
			if hasPlaceholder(line) {
				return withPlaceholderHint(fleet.ErrorAt(fleet.PatchLocation{Layer: ref, Patch: p.Name, Line: i + 1, Reason: "a secret was redacted here"}))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Variables)) {
		if hasPlaceholder(c.Variables[name]) {
			return withPlaceholderHint(fleet.Errorf(fleet.Invalid, "%s: variable %s: a secret was redacted here", ref, name))
		}
	}
	return nil
}

func hasPlaceholder(text string) bool {
	return strings.Contains(text, diff.Secret) || strings.Contains(text, legacyPlaceholder)
}

func withPlaceholderHint(err *fleet.Error) error {
	return err.
		WithHint("enter the actual secret, or leave the text unchanged. --show-secrets reveals secrets and records an event")
}

// legacyPlaceholder was used for secrets in some earlier texts, which users may have kept.
const legacyPlaceholder = "** redacted **"
