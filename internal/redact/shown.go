package redact

import (
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// Hide takes secrets out of contents of layers, for people who only look: what was gathered, what the contents hold themselves, and
// what others knows. Texts keep their lines and comments. It says of which contents something was taken.
func (k *Secrets) Hide(others func() *diff.Redactor, all ...*fleet.Contents) []bool {
	for _, c := range all {
		k.Contents(*c)
	}
	own, hid := k.Redactor(), make([]bool, len(all))
	for i, c := range all {
		shown := c.Clone()
		for j := range shown.Patches {
			p := &shown.Patches[j]
			p.Text = Text(others(), Text(own, p.Text))
			hid[i] = hid[i] || p.Text != c.Patches[j].Text
		}
		for name, value := range shown.Variables {
			if shown.Variables[name] = others().String(own.String(value)); k.holds(name) {
				shown.Variables[name] = diff.Secret
			}
			hid[i] = hid[i] || shown.Variables[name] != value
		}
		*c = shown
	}
	return hid
}

// Text takes secrets out of a text and leaves its lines in their places.
func Text(hidden *diff.Redactor, text string) string {
	lines, ended := strings.CutSuffix(text, "\n")
	shown := strings.Join(hidden.Lines(strings.Split(lines, "\n")), "\n")
	if ended {
		shown += "\n"
	}
	return shown
}

// Config takes the secrets out of a rendered machine config: those that Talos knows, and those in environments, files, manifests and
// headers, which it does not. shown is what people see of it so far. The lines stay where they are.
func Config(config, shown []byte) []byte {
	var k Secrets
	k.add(config)
	return []byte(Text(k.Redactor(), string(shown)))
}

// Diff takes secrets out of a difference that neither config is known to hold as such: a cluster's other secrets
// where somebody has put them into a patch.
func Diff(r *diff.Redactor, d *diff.Diff) {
	for i := range d.Documents {
		doc := &d.Documents[i]
		doc.Name = r.String(doc.Name)
		for j := range doc.Changes {
			c := &doc.Changes[j]
			c.Path, c.Old, c.New = r.String(c.Path), value(r, c.Old), value(r, c.New)
		}
	}
}

func value(r *diff.Redactor, v any) any {
	switch v := v.(type) {
	case string:
		return r.String(v)
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = value(r, v[i])
		}
		return out
	case map[string]any:
		out := make(map[string]any, len(v))
		for key, item := range v {
			out[r.String(key)] = value(r, item)
		}
		return out
	}
	return v
}

// CheckShown refuses contents in which something stands for a secret that was taken out: saved, the secret would be
// lost.
func CheckShown(ref fleet.LayerRef, c *fleet.Contents) error {
	for _, p := range c.Patches {
		for i, line := range strings.Split(p.Text, "\n") {
			if stands(line) {
				return shownError(fleet.ErrorAt(fleet.PatchLocation{Layer: ref, Patch: p.Name, Line: i + 1, Reason: "a secret was taken out here"}))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Variables)) {
		if stands(c.Variables[name]) {
			return shownError(fleet.Errorf(fleet.Invalid, "%s: variable %s: a secret was taken out here", ref, name))
		}
	}
	return nil
}

func stands(text string) bool {
	return strings.Contains(text, diff.Secret) || strings.Contains(text, formerMark)
}

func shownError(err *fleet.Error) error {
	return err.
		WithHint("type the secret itself, or leave that text as it was. --secrets shows the secrets, and the events note it")
}

// formerMark is what stood for secrets in some texts before; somebody may have kept one.
const formerMark = "** redacted **"
