package fleet

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// maxDerivedRuleName leaves room for a number within the 63 characters of a DNS label.
const maxDerivedRuleName = 55

var nonAlphanumeric = regexp.MustCompile(`[^a-z0-9]+`)

// NameRules returns a copy of rules in which every rule has a name. A missing name is derived from the match: "role=worker" gives
// "role-worker", or "role-worker-2" if that is taken. Existing names win, then earlier rules.
//
// Exported files hold these names, so the derivation must not change.
func NameRules(rules []Rule) []Rule {
	taken := map[string]bool{}
	for _, r := range rules {
		taken[r.Name] = true
	}

	named := slices.Clone(rules)
	for i, r := range named {
		if r.Name != "" {
			continue
		}
		base := deriveRuleName(r.Match)
		name := base
		for n := 2; taken[name]; n++ {
			name = fmt.Sprintf("%s-%d", base, n)
		}
		named[i].Name, taken[name] = name, true
	}
	return named
}

func deriveRuleName(match string) string {
	name := nonAlphanumeric.ReplaceAllString(strings.ToLower(match), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), maxDerivedRuleName)], "-"), "rule")
}
