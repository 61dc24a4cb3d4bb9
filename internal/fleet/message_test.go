package fleet

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestRedactionChangesValuesAndKeepsWording(t *testing.T) {
	hide := strings.NewReplacer("server", "*", "id.key", "*").Replace
	own, edited := Errorf(Invalid, "no server %q", "server"), Errorf(Invalid, "no server")
	edited.Text = "a server"
	for _, c := range []struct {
		reason string
		err    error
		want   string
	}{
		{"an argument", own, `no server "*"`},
		{"a wrapped error", Errorf(Invalid, "server %d: %w", 1, own), `server 1: no server "*"`},
		{"a foreign error", Errorf(Invalid, "server: %w", errors.New("bad server here")), "server: bad * here"},
		{"a foreign wrapper", fmt.Errorf("server: %w", own), `*: no server "*"`},
		{"a command", Errorf(Invalid, "%s", Command("server show", "server")), "talos-manager server show *"},
		{"a secret in two values", Errorf(Invalid, "token %s.%s", "id", "key"), "token *"},
		{"a value with the mark", Errorf(Invalid, "server %s", "\x00server\x00"), "server \x00*\x00"},
		{"a complex format", Errorf(Invalid, "server %[1]s", "server"), "* *"},
		{"a text that was replaced", edited, "a *"},
	} {
		once := RedactError(c.err, hide)
		if twice := RedactError(&once, hide); once.Text != c.want || twice.Text != c.want {
			t.Errorf("%s: got %q, then %q, want %q", c.reason, once.Text, twice.Text, c.want)
		}
	}

	located := MessageAt(PatchLocation{Line: 1}, Messagef("no server %s", "server")).WithHint("add server %s", "server")
	got := RedactError(Errorf(Invalid, "%w", located).WithHintOf(located), hide)
	if got.Hint != "add server *" || got.Locations[0].Reason != "no server *" {
		t.Errorf("got %q and %+v", got.Hint, got.Locations)
	}
}
