package clierr

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

func TestOnlyConnectionErrorsSuggestStartingTheManager(t *testing.T) {
	const nodeHint = "check that port 50000 is open"
	for name, tc := range map[string]struct {
		err  *client.Error
		want string
	}{
		"connection error":       {&client.Error{Kind: client.Unavailable, Err: syscall.ECONNREFUSED}, "is the manager running?"},
		"error response":         {&client.Error{Kind: client.Unavailable, Status: 503, Hint: nodeHint}, nodeHint},
		"problem within a reply": {&client.Error{Kind: client.Unavailable, Hint: nodeHint}, nodeHint},
	} {
		got, ok := errors.AsType[*client.Error](AddHint(tc.err))
		if !ok || !strings.HasPrefix(got.Hint, tc.want) {
			t.Errorf("%s: got %#v, want the hint %q", name, got, tc.want)
		}
	}
}
