package redact

import (
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// Matches reports whether shown is text with some parts replaced by the placeholder. A placeholder stands for a part of one line,
// or for the whole text if it is all that is shown.
func Matches(shown, text string) bool {
	if strings.TrimSpace(shown) == diff.Secret {
		return true
	}
	shownLines, lines := strings.Split(strings.TrimSpace(shown), "\n"), strings.Split(strings.TrimSpace(text), "\n")
	if len(shownLines) != len(lines) {
		return false
	}
	for i, line := range lines {
		if !lineMatches(strings.Split(shownLines[i], diff.Secret), line) {
			return false
		}
	}
	return true
}

var keyValue = regexp.MustCompile(`(?i)(?:\b|topology|label|annotation|taint|toleration)_?key["']?[:=] *["']?([^\s"',}]+)`)

// HidesOnlyKeys reports whether text hides no more of shown than the values of the layer's fields like key and topologyKey. The
// exports of earlier releases did, which must not make the whole patch secret.
func HidesOnlyKeys(text, shown string, layer fleet.Contents) bool {
	var keys []string
	for _, p := range layer.Patches {
		for _, m := range keyValue.FindAllStringSubmatch(p.Text, -1) {
			keys = append(keys, m[1])
		}
	}
	return Matches(Text(diff.RedactorFor(keys), shown), text)
}

// lineMatches reports whether line consists of the pieces, with anything between them.
func lineMatches(pieces []string, line string) bool {
	rest, found := strings.CutPrefix(line, pieces[0])
	if len(pieces) == 1 {
		return found && rest == ""
	}
	for _, piece := range pieces[1 : len(pieces)-1] {
		if found {
			_, rest, found = strings.Cut(rest, piece)
		}
	}
	return found && strings.HasSuffix(rest, pieces[len(pieces)-1])
}
