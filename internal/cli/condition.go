package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// conditionCodes are the conditions by which servers can be filtered, most urgent first.
var conditionCodes = []string{"asks", "stopped", "not-ready", "missing", "in-rescue", "not-installed", "runs-already", "busy", "joining", "ready", "free"}

// conditionWord returns a condition as one lowercase word, or "" if the manager reports none.
func conditionWord(c *client.Condition) string {
	if c == nil {
		return ""
	}
	return strings.ToLower(c.Word)
}

func serverState(s client.Server) string { return cmp.Or(conditionWord(s.Condition), s.State) }

// formatCondition formats a condition with its duration and reason.
func formatCondition(t *term.Table, c *client.Condition) string {
	line := conditionWord(c)
	if c == nil {
		return line
	}
	if !c.Since.IsZero() {
		line += " for " + t.Age(c.Since)
	}
	if c.Why != "" {
		line += ": " + c.Why
	}
	return line
}

// writeVitals adds the last observed health of the cluster's API and etcd to t.
func writeVitals(t *term.Table, v *client.Vitals) {
	if v == nil {
		return
	}
	running, voters, leader := 0, 0, ""
	for _, m := range v.Members {
		if m.Learner {
			continue
		}
		voters++
		if m.Running {
			running++
		}
		if m.Leader {
			leader = ", " + m.Name + " leads"
		}
	}
	t.Field("Kubernetes API", formatVital(t, v.API, "answers"))
	if v.Etcd != nil && v.Etcd.OK && v.Talos != nil && !v.Talos.OK { // the member list is stale
		t.Field("etcd", "not known: "+formatVital(t, v.Talos, ""))
		return
	}
	t.Field("etcd", formatVital(t, v.Etcd, fmt.Sprintf("%d of %d members run%s", running, voters, leader)))
}

func formatVital(t *term.Table, v *client.Vital, okText string) string {
	switch {
	case v == nil:
		return ""
	case v.OK:
		return okText + ", well for " + t.Age(v.Since)
	}
	return v.Why + ", for " + t.Age(v.Since)
}
