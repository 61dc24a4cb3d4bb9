package fleet_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Server-specific details in a reason do not split a group. A different cause does, and so does a different step if the cause is unknown.
func TestStoppedOperationsAreGroupedByCause(t *testing.T) {
	failed := func(step, text string) fleet.Operation {
		return fleet.Operation{Kind: "server.install", State: fleet.Failed, Step: step, Error: text}
	}
	caused := func(step string, code fleet.Code, text string) fleet.Operation {
		op := failed(step, text)
		op.Cause.Code = code
		return op
	}
	first := failed("reach the rescue system", "waited 20 min for SSH of db (203.0.113.4:22), db.example.com").StopKey("db", "db.example.com")
	for _, tc := range []struct {
		why   string
		op    fleet.Operation
		names []string
		alike bool
	}{
		{"another name, address and time", failed("reach the rescue system", "waited 21 min for SSH of cache (203.0.113.5:22), cache"), []string{"cache", "cache"}, true},
		{"another step", failed("read the facts", "waited 20 min for SSH of db (203.0.113.4:22), db.example.com"), []string{"db", "db.example.com"}, false},
		{"another cause", failed("reach the rescue system", "SSH of db (203.0.113.4:22): its host key is not the expected one"), []string{"db"}, false},
		{"a name that is part of a word", failed("reach the rescue system", "waited 20 min for SSH of mongodb (203.0.113.4:22), db.example.com"), []string{"db", "db.example.com"}, false},
		{"another kind", fleet.Operation{Kind: "server.rescue", State: fleet.Failed, Step: "reach the rescue system", Error: "waited 20 min for SSH of db (203.0.113.4:22), db.example.com"}, []string{"db", "db.example.com"}, false},
		{"one with a cause", caused("reach the rescue system", fleet.CodeRescueUnreachable, "it did not come after 2 resets"), nil, false},
	} {
		if got := tc.op.StopKey(tc.names...); (got == first) != tc.alike {
			t.Errorf("%s: %q and %q", tc.why, got, first)
		}
	}

	one := caused("reach the rescue system", fleet.CodeRescueUnreachable, "waited 20 min").StopKey()
	if one != caused("boot the rescue system", fleet.CodeRescueUnreachable, "it did not come after 2 resets").StopKey() || one == caused("reach the rescue system", fleet.CodeHostKey, "waited 20 min").StopKey() {
		t.Error("what has a cause is not told apart by it")
	}
}
