package fleet

import (
	"slices"
	"strings"
	"time"
)

// Event is a line of the history: who did what, or what happened by itself and why.
type Event struct {
	ID       string
	At       time.Time
	Actor    string // user, token name or "talos-manager"
	Verb     string // "account.add", "config.refused"
	Subject  string // "server", "cluster", …
	TargetID string
	Text     string
}

// readOnlyEvents are the verbs, and prefixes of verbs, of events that record only an access.
var readOnlyEvents = []string{
	"backup.drill", "backup.fetch", "cluster.etcd-snapshot", "cluster.kubeconfig", "cluster.talosconfig", "config.refused", "config.served",
	"disk.", "server.machine-config", "server.ssh", "server.support",
}

// IsChange reports whether a user changed something. The manager's own events record what it observed or cleaned up.
func (e Event) IsChange() bool {
	return e.Actor != "talos-manager" && !strings.HasSuffix(e.Verb, ".patches.secrets") &&
		!slices.ContainsFunc(readOnlyEvents, func(verb string) bool { return strings.HasPrefix(e.Verb, verb) })
}
