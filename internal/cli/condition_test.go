package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// A state that could not be queried shows as unknown, not as its previous value or as down.
func TestAnUnqueriedStateShowsAsUnknown(t *testing.T) {
	now := time.Now()
	well := &client.Vital{OK: true, Since: now.Add(-time.Hour)}
	v := &client.Vitals{API: well, Etcd: well, Talos: well, Members: []client.EtcdVoter{{Name: "cp-1", Running: true, Leader: true}}}
	shut := *v
	shut.Talos = &client.Vital{Since: now.Add(-5 * time.Minute), Why: "Talos does not answer"}
	silent := client.NodeHealth{Hostname: "w-1", Problem: "no time"}
	unasked := silent
	unasked.Unasked = true
	for _, tc := range []struct {
		why, want string
		say       func(*term.Table)
	}{
		{"Talos answers", "1 of 1 members running, cp-1 is the leader", func(t *term.Table) { writeVitals(t, v) }},
		{"it does not", "unknown: Talos does not answer, for 5m", func(t *term.Table) { writeVitals(t, &shut) }},
		{"a node is silent", "unreachable", func(t *term.Table) { writeHealthTable(t, client.ClusterHealth{Nodes: []client.NodeHealth{silent}}) }},
		{"there was no time for it", "not checked", func(t *term.Table) { writeHealthTable(t, client.ClusterHealth{Nodes: []client.NodeHealth{unasked}}) }},
	} {
		var out strings.Builder
		table := term.NewTable(&out)
		table.Now = now
		tc.say(table)
		if err := table.Flush(); err != nil || !strings.Contains(out.String(), tc.want) {
			t.Errorf("%s: %s, %v; want %q", tc.why, out.String(), err, tc.want)
		}
	}
}
