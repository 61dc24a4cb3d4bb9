package cli

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func TestABackupWaitsForTheOneBeingMade(t *testing.T) {
	for _, c := range []struct {
		why              string
		busyFor, timeout time.Duration
		then, want       client.Kind // "" for success
	}{
		{why: "it starts when the other has ended", busyFor: time.Hour},
		{why: "it gives up at the timeout", busyFor: time.Hour, timeout: time.Minute, want: client.Conflict},
		{why: "another error ends the wait", busyFor: time.Minute, then: client.Refused, want: client.Refused},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, begin, started := &program{Terminal: term.Terminal{Err: io.Discard}}, time.Now(), 0
			_, err := p.retryWhileBusy(t.Context(), waitFlags{timeout: c.timeout, since: begin}, func() (client.Operation, error) {
				switch {
				case time.Since(begin) < c.busyFor:
					return client.Operation{}, &client.Error{Kind: client.Conflict}
				case c.then != "":
					return client.Operation{}, &client.Error{Kind: c.then}
				}
				started++
				return client.Operation{}, nil
			})
			if c.want == "" && (err != nil || started != 1) || c.want != "" && !clierr.HasKind(err, c.want) {
				t.Errorf("%s: started %d times, error %#v", c.why, started, err)
			}
		})
	}
}
