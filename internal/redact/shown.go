package redact

import (
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// RedactContents redacts layer contents in place, preserving lines and comments. It removes the secrets in the set, in the
// contents themselves, and known to others. It reports for each whether anything was removed.
func (s *SecretSet) RedactContents(others func() *diff.Redactor, all ...*fleet.Contents) []bool {
	for _, c := range all {
		s.AddContents(*c)
	}
	own, hid := s.Redactor(), make([]bool, len(all))
	for i, c := range all {
		shown := c.Clone()
		for j := range shown.Patches {
			p := &shown.Patches[j]
			p.Text = Text(others(), Text(own, p.Text))
			hid[i] = hid[i] || p.Text != c.Patches[j].Text
		}
		for name, value := range shown.Variables {
			if shown.Variables[name] = others().String(own.String(value)); s.isSecretVariable(name) {
				shown.Variables[name] = diff.Secret
			}
			hid[i] = hid[i] || shown.Variables[name] != value
		}
		*c = shown
	}
	return hid
}

// Text redacts text and preserves its line numbers.
func Text(r *diff.Redactor, text string) string {
	lines, ended := strings.CutSuffix(text, "\n")
	shown := strings.Join(r.Lines(strings.Split(lines, "\n")), "\n")
	if ended {
		shown += "\n"
	}
	return shown
}

// Config redacts shown, a partly redacted form of config, and preserves its line numbers. Besides the secrets that Talos knows,
// it removes secrets in environments, files, manifests and headers.
func Config(config, shown []byte) []byte {
	var k SecretSet
	k.addYAML(config)
	return []byte(Text(k.Redactor(), string(shown)))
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
				return withPlaceholderHint(fleet.ErrorAt(fleet.PatchLocation{Layer: ref, Patch: p.Name, Line: i + 1, Reason: "a secret was taken out here"}))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Variables)) {
		if hasPlaceholder(c.Variables[name]) {
			return withPlaceholderHint(fleet.Errorf(fleet.Invalid, "%s: variable %s: a secret was taken out here", ref, name))
		}
	}
	return nil
}

func hasPlaceholder(text string) bool {
	return strings.Contains(text, diff.Secret) || strings.Contains(text, legacyPlaceholder)
}

func withPlaceholderHint(err *fleet.Error) error {
	return err.
		WithHint("type the secret itself, or leave that text as it was. --secrets shows the secrets, and the events note it")
}

// legacyPlaceholder was used for secrets in some earlier texts, which users may have kept.
const legacyPlaceholder = "** redacted **"
