package api_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// The options, effects and losses of an operation come from its verb alone.
func TestAVerbIsPreviewedAndStarted(t *testing.T) {
	l := newLab(t)
	l.addAccounts()
	p, err := l.PreviewOperation(l.Context(), "server.reboot", "cp-1", nil)
	l.must(err)
	if p.Name != "cp-1" || len(p.Does) == 0 || p.Takes == "" || len(p.Problems) != 1 || !strings.Contains(p.Problems[0].Hint, "server reboot cp-1 --hard") {
		t.Errorf("it would do %+v", p)
	}

	_, err = l.StartOperation(l.Context(), "server.reboot", "cp-1", nil)
	l.assertError(err, client.Refused, 412, "only its provider can reboot it", "--hard")
	_, err = l.StartOperation(l.Context(), "server.reboot", "cp-1", map[string]any{"soft": true})
	l.assertError(err, client.Invalid, 422, "soft", "")
	_, err = l.StartOperation(l.Context(), "server.reboot", "nobody", nil)
	l.assertError(err, client.NotFound, 404, "nobody", "")
	p, err = l.PreviewOperation(l.Context(), "server.reboot", "cp-1", map[string]any{"hard": true})
	l.must(err)
	if len(p.Problems) != 0 || !strings.Contains(p.Question, "Everything on it stops") || p.Answer != "cp-1" {
		t.Errorf("it asks %+v", p)
	}

	o, err := l.StartOperation(l.Context(), "server.reboot", "cp-1", verb.RebootOptions{Hard: true})
	l.must(err)
	if o.Kind != "server.reboot" || o.Server.Name != "cp-1" || o.State != client.Pending {
		t.Errorf("started %+v", o)
	}
}
