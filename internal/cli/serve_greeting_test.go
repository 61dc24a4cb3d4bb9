package cli

import (
	"io"
	"net"
	"testing"

	"github.com/talos-manager/talos-manager/internal/serve/app"
)

func TestTheLoginLinkStaysOutOfTheLogsOfALastingManager(t *testing.T) {
	t.Parallel()
	if empty, used := showsLoginLink(io.Discard, app.Settings{}, true), showsLoginLink(io.Discard, app.Settings{}, false); !empty || used {
		t.Errorf("without settings: with an empty database %t, with records %t", empty, used)
	}
	for _, s := range []app.Settings{{URL: "https://manager.example.com"}, {Password: "secret"}, {DatabaseURL: "postgres://db/manager"}} {
		if showsLoginLink(io.Discard, s, true) {
			t.Errorf("%+v: the link is in the log", s)
		}
	}
}

func TestTheLoginLinkStaysOutOfTheJournal(t *testing.T) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	socket, err := l.File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()

	t.Setenv("JOURNAL_STREAM", "8:1")
	if journal, other := showsLoginLink(socket, app.Settings{}, true), showsLoginLink(io.Discard, app.Settings{}, true); journal || !other {
		t.Errorf("in the journal %t, in other output with the inherited variable %t", journal, other)
	}
}
