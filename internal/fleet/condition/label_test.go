package condition

import "testing"

func TestReleasedWordsHaveLabels(t *testing.T) {
	for word, want := range map[string]string{
		"Ready":                           "Ready",
		"Free":                            "Unassigned",
		"No answer (stale)":               "Unreachable (stale)",
		"Install stopped":                 "Install failed",
		"Exchange of authorities stopped": "CA rotation failed",
		"Switching":                       "Changing power state",
		"Switching stopped":               "Power action failed",
	} {
		if got := Label(word); got != want {
			t.Errorf("Label(%q) = %q, want %q", word, got, want)
		}
	}
}
