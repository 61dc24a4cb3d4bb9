package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
)

// conditionCodes are the conditions by which servers can be filtered, most urgent first.
var conditionCodes = []string{
	"needs-input", "failed", "not-ready", "missing", "in-rescue", "not-installed", "not-adopted", "busy", "joining",
	"ready", "unassigned",
}

// serverStates are the lifecycle states of servers. The column STATE shows the condition instead.
var serverStates = []string{"known", "installing", "configured", "ready", "unhealthy", "broken"}

// The API's values for the states that tables show under another name.
var (
	releasedOperationStates = map[string]string{"needs-input": client.Asking}
	releasedConditions      = map[string]string{
		"needs-input": "asks", "failed": "stopped", "not-adopted": "runs-already", "unassigned": "free",
	}
)

// filterValues translates states, as tables show them, to the API's values.
func filterValues(states []string, released map[string]string) []string {
	return lists.Map(states, func(state string) string {
		state = strings.ReplaceAll(state, " ", "-")
		return cmp.Or(released[state], state)
	})
}

// withReleasedStates translates a filter for the API. --state may list conditions, because the column STATE shows them.
func withReleasedStates(f client.ServerFilter) client.ServerFilter {
	allIn := func(known []string) bool {
		return !slices.ContainsFunc(filterValues(f.States, releasedConditions), func(s string) bool {
			return !slices.Contains(known, s)
		})
	}
	if len(f.Conditions) == 0 && !allIn(serverStates) && allIn(filterValues(conditionCodes, releasedConditions)) {
		f.States, f.Conditions = nil, f.States
	}
	f.Conditions = filterValues(f.Conditions, releasedConditions)
	return f
}

// stateLabels maps the released states of operations, steps, rollout nodes, firewalls and orders to their labels.
var stateLabels = map[string]string{
	client.Asking: "needs input", "under way": "in progress", "left out": client.Skipped, "stopped": "failed",
	"dropped": "cancelled",
}

func stateLabel(state string) string { return cmp.Or(stateLabels[state], state) }

// conditionWord returns a condition in lower case, or "" if the manager reports none.
func conditionWord(t *term.Table, c *client.Condition) string {
	if c == nil {
		return ""
	}
	return strings.ToLower(t.Label(c.Word, condition.Label(c.Word)))
}

// formatCondition formats a condition with its duration and reason.
func formatCondition(t *term.Table, c *client.Condition) string {
	line := conditionWord(t, c)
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
			leader = ", " + m.Name + " is the leader"
		}
	}
	t.Field("Kubernetes API", formatVital(t, v.API, "reachable"))
	if v.Etcd != nil && v.Etcd.OK && v.Talos != nil && !v.Talos.OK { // the member list is stale
		t.Field("etcd", "unknown: "+formatVital(t, v.Talos, ""))
		return
	}
	t.Field("etcd", formatVital(t, v.Etcd, fmt.Sprintf("%d of %d members running%s", running, voters, leader)))
}

func formatVital(t *term.Table, v *client.Vital, okText string) string {
	switch {
	case v == nil:
		return ""
	case v.OK:
		return okText + ", healthy for " + t.Age(v.Since)
	}
	return v.Why + ", for " + t.Age(v.Since)
}
