package fleet_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestDidYouMeanNamesTheRightServerFirst(t *testing.T) {
	servers := []fleet.Server{
		{Name: "worker-2"},
		{Name: "worker-1.example.com"},
		{Name: "321321", Assignment: fleet.Assignment{ClusterID: "prod", Hostname: "database"}},
		{Name: "cache-1.example.com", Assignment: fleet.Assignment{ClusterID: "prod", Hostname: "cache-1"}},
	}
	for typed, want := range map[string]string{
		"worker-1":             "worker-1.example.com",
		"worker-1.example.org": "worker-1.example.com",
		"wroker-1":             "worker-1.example.com worker-2",
		"databse":              "database",
		"321312":               "321321",
		"cache1":               "cache-1",
		"nonsense":             "",
	} {
		if got := strings.Join(fleet.SimilarServerNames(typed, servers), " "); got != want {
			t.Errorf("%s: did you mean %q, want %q", typed, got, want)
		}
	}
}

func TestCommandsUseTheIDUnlessTheNameIsSafe(t *testing.T) {
	for _, c := range []struct {
		why    string
		server fleet.Server
		want   string
	}{
		{"a plain name", fleet.Server{Name: "db-1.example.com"}, "db-1.example.com"},
		{"another node has it", fleet.Server{Name: "cp-2", NameShared: true}, "id"},
		{"a shell makes two names of it", fleet.Server{Name: "db 1"}, "id"},
		{"it looks like a flag", fleet.Server{Name: "--yes"}, "id"},
		{"it may be another server's address", fleet.Server{Name: "192.0.2.1"}, "id"},
	} {
		if c.server.ID = "id"; c.server.Ref() != c.want {
			t.Errorf("%s: got %s, want %s", c.why, c.server.Ref(), c.want)
		}
	}
}

func TestAnAmbiguitySurvivesWrappingJoiningAndRedaction(t *testing.T) {
	c := fleet.Cluster{ID: "c", Name: "prod"}
	_, _, err := c.FindServer([]fleet.Server{
		{ID: "b", Name: "worker-3", IPv4: "192.0.2.3", State: fleet.Ready, Assignment: fleet.Assignment{ClusterID: "c", Hostname: "cp-2"}},
		{ID: "a", Name: "cp-2", MissingAt: time.Unix(1, 0), Assignment: fleet.Assignment{ClusterID: "c", Hostname: "old"}},
	}, "cp-2")
	const want = `"cp-2" matches more than one server: cp-2 (node old of cluster prod, missing); worker-3 (node cp-2 of cluster prod, 192.0.2.3, ready)`
	if err == nil || err.Error() != want || fleet.HintOf(err) != "specify one by ID: a for cp-2, b for worker-3" {
		t.Fatalf("got %v, hint %q", err, fleet.HintOf(err))
	}
	joined := errors.Join(fleet.Errorf(fleet.NotFound, "no such server"), fleet.Errorf(fleet.Invalid, "install: %w", err))
	if a := fleet.AmbiguityOf(new(fleet.RedactError(joined, strings.Clone))); a == nil || len(a.Servers) != 2 {
		t.Errorf("got %v", a)
	}
}
