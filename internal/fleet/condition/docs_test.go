package condition

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// People look up the word that they see, so the manual's tables must have every state of servers and clusters, and no other.
func TestTheManualListsEveryState(t *testing.T) {
	// A word is the string after a code or after "Word:". Operations add their own words, and the manual shows examples.
	states := findInFiles(t, `(?:, [A-Z]\w+,|Word:) "([^"]+)"`, "condition.go", "cluster.go")
	states[verb.Reboot.ProgressTitle], states[stoppedWord(verb.Install.Kind)] = true, true
	listed := findInFiles(t, `(?m)(?:^\||\*\*,) \*\*([^*]+)`, "../../../docs/reference/alerts.md")
	labels := map[string]bool{}
	for word := range states {
		labels[Label(word)] = true
	}

	if want, got := slices.Sorted(maps.Keys(labels)), slices.Sorted(maps.Keys(listed)); !slices.Equal(got, want) {
		t.Errorf("docs/reference/alerts.md has the states\n%q, want\n%q", got, want)
	}
}

// Programs switch on the kind of a cause.
func TestTheManualListsEveryKind(t *testing.T) {
	listed := findInFiles(t, "`([a-z-]+)`", "../../../docs/reference/alerts.md")
	for kind := range findInFiles(t, `\tKind\w+ +Kind = "([^"]+)"`, "cause.go") {
		if !listed[kind] {
			t.Errorf("docs/reference/alerts.md lacks the kind %s", kind)
		}
	}
}

// findInFiles returns the set of texts that the first group of pattern matches.
func findInFiles(t *testing.T, pattern string, files ...string) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
			found[string(m[1])] = true
		}
	}
	if len(found) == 0 {
		t.Fatalf("nothing in %s matches %s", files, pattern)
	}
	return found
}
