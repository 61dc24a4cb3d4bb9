package cli

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/app"
)

func TestTheLoginLinkStaysOutOfTheLogsOfALastingManager(t *testing.T) {
	t.Parallel()
	if !showsLoginLink(app.Settings{}, false) {
		t.Error("a manager without settings shows no link")
	}
	for _, s := range []app.Settings{{URL: "https://manager.example.com"}, {Password: "secret"}, {DatabaseURL: "postgres://db/manager"}} {
		if inLog, atTerminal := showsLoginLink(s, false), showsLoginLink(s, true); inLog || !atTerminal {
			t.Errorf("%+v: in a log %t, at a terminal %t", s, inLog, atTerminal)
		}
	}
}
