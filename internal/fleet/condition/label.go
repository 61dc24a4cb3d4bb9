package condition

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// Label returns the text to display for a condition's Word. The words keep their released form, because API clients read them.
func Label(word string) string { return labels.Replace(word) }

// labels replaces parts of a word, because it may have a suffix such as "(stale)".
var labels = func() *strings.Replacer {
	pairs := []string{
		"Free", "Unassigned", "Asks", "Needs input", "Runs already", "Not adopted", importedWord, "Imported, unreachable",
		"No answer", "Unreachable", "Switching", "Changing power state", "Recovering etcd", "Restoring etcd",
		"Rotating the certificate authorities", "Rotating CA", "Asking for approval", "Requesting approval",
		"Replacing a dead worker", "Auto-repairing", "Taking back the config", "Reverting the config",
		"Wiping and taking out", "Removing", "Renewing etcd", "Rebuilding etcd member",
	}
	for _, v := range verb.All() {
		pairs = append([]string{stoppedWord(v.Kind), fleet.Capitalize(v.Noun) + " failed"}, pairs...) // the first match wins
	}
	return strings.NewReplacer(pairs...)
}()
