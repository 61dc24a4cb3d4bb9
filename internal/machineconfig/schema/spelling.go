package schema

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// closestName returns the name that differs from word only in case or in a few characters, or "".
func closestName(word string, names []string) string {
	const maxLength = 100 // bounds the cost of a comparison
	best, found := len(word)/3+1, ""
	for _, name := range names {
		if strings.EqualFold(word, name) {
			return name
		}
		if len(word) > maxLength || max(len(word)-len(name), len(name)-len(word)) > best {
			continue
		}
		if d := fleet.EditDistance(strings.ToLower(word), strings.ToLower(name)); d < best {
			best, found = d, name
		}
	}
	return found
}
