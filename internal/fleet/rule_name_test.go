package fleet_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestNameRules(t *testing.T) {
	long := strings.Repeat("a", 54)
	for _, c := range []struct {
		why   string
		rules []fleet.Rule
		want  []string
	}{
		{"a selector", []fleet.Rule{{Match: "role=worker, example.com/Zone=a"}}, []string{"role-worker-example-com-zone-a"}},
		{"no dash at either end", []fleet.Rule{{Match: "-db-"}}, []string{"db"}},
		{"nothing usable", []fleet.Rule{{Match: "ü"}, {Match: "-"}}, []string{"rule", "rule-2"}},
		{"the earlier rule wins", []fleet.Rule{{Match: "db"}, {Match: "DB"}, {Match: "db-2"}}, []string{"db", "db-2", "db-2-2"}},
		{"an existing name wins", []fleet.Rule{{Match: "db"}, {Match: "web", Name: "db"}}, []string{"db-2", "db"}},
		{"a long match leaves room for a number", []fleet.Rule{{Match: long + "=bbbbbbbbbb"}, {Match: long + "=c"}}, []string{long, long + "-2"}},
	} {
		var got []string
		for _, r := range fleet.NameRules(c.rules) {
			got = append(got, r.Name)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: names %q, want %q", c.why, got, c.want)
		}
	}
}
