package redact_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
)

// Editing a redacted config preserves its secrets, even if the surrounding text moves.
func TestRestorePutsSecretsBackIntoAnEditedConfig(t *testing.T) {
	t.Parallel()
	const shown = "machine:\n  token: '[secret]'\n  files: [{path: /a, content: '[secret]'}, {path: /b, content: b}]\n---\nkind: RegistryAuthConfig\nname: r\npassword: [secret]\n"
	whole := strings.NewReplacer("token: '[secret]'", "token: abc.def", "content: '[secret]'", "content: top", "[secret]", "letmein").Replace(shown)
	for _, tc := range []struct {
		why, edited string
		has         []string
		refused     string
	}{
		{"a field beside it", strings.Replace(shown, "  token", "  type: worker\n  token", 1), []string{"type: worker", "token: abc.def", "content: top", "password: letmein"}, ""},
		{"a list in another order", strings.Replace(shown, "[{path: /a, content: '[secret]'}, {path: /b, content: b}]", "[{path: /c, content: c}, {path: /a, content: '[secret]'}]", 1), []string{"path: /c", "content: top"}, ""},
		{"documents that are gone", shown[:strings.Index(shown, "---")], []string{"token: abc.def"}, ""},
		{"a text with a secret that has changed", strings.Replace(shown, "content: '[secret]'", "content: 'more [secret]'", 1), nil, "machine.files.content: a secret was redacted here"},
		{"a secret that was copied elsewhere", shown + "user: [secret]\n", nil, "user: a secret"},
	} {
		got, err := redact.Restore([]byte(tc.edited), []byte(shown), []byte(whole))
		if tc.refused != "" && (fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), tc.refused)) || tc.refused == "" && err != nil {
			t.Errorf("%s: %v", tc.why, err)
		}
		for _, text := range tc.has {
			if !strings.Contains(string(got), text) {
				t.Errorf("%s: there is no %q in\n%s", tc.why, text, got)
			}
		}
	}
}
