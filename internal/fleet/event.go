package fleet

import (
	"slices"
	"strings"
	"time"
)

// Event is a line of the audit log: who did what, or what happened by itself and why.
type Event struct {
	ID       string
	At       time.Time
	Actor    string // user, token name or "talos-manager"
	Verb     string // "account.add", "config.refused"
	Subject  string // "server", "cluster", …
	TargetID string
	Text     string
}

// readOnlyEvents are the verbs, and prefixes of verbs, of events that record an access or an observation.
var readOnlyEvents = []string{
	"backup.drill", "backup.fetch", "cluster.etcd-snapshot", "cluster.kubeconfig", "cluster.talosconfig", "config.refused", "config.served",
	"disk.", "server.machine-config", "server.ready", "server.runs-already", "server.ssh", "server.support", "server.unhealthy",
}

// IsChange reports whether the event changed something.
func (e Event) IsChange() bool {
	return !strings.HasSuffix(e.Verb, ".patches.secrets") && !slices.ContainsFunc(readOnlyEvents, func(verb string) bool { return strings.HasPrefix(e.Verb, verb) })
}
