package term

import (
	"strings"
	"testing"
)

// On a terminal with 80 columns, each server takes one line. Only prose wraps.
func TestTablesFitIntoTheTerminal(t *testing.T) {
	server := []string{"control-plane-1", "installing", "prod", "controlplane", "203.0.113.121", "AX41-NVMe", "FSN1-DC8", "on", "robot", "write the image"}
	header := []string{"NAME", "STATE", "CLUSTER", "ROLE", "ADDRESS", "PRODUCT", "LOCATION", "POWER", "ACCOUNT", "ACTIVITY"}
	long := strings.Repeat("the rescue system did not start ", 5)
	for _, c := range []struct {
		why   string
		width int
		rows  [][]string
		want  string
	}{
		{"no terminal gets all", 0, [][]string{header, server}, "NAME STATE CLUSTER ROLE ADDRESS PRODUCT LOCATION POWER ACCOUNT ACTIVITY"},
		{"there is room", 200, [][]string{header, server}, "NAME STATE CLUSTER ROLE ADDRESS PRODUCT LOCATION POWER ACCOUNT ACTIVITY"},
		{"what can be missed goes first", 100, [][]string{header, server}, "NAME STATE CLUSTER ROLE ADDRESS LOCATION ACTIVITY"},
		{"80 columns", 80, [][]string{header, server}, "NAME STATE CLUSTER ROLE ACTIVITY"},
		{"an empty column goes before a full one", 80, [][]string{{"NAME", "TALOS", "DETAIL"}, {"a", "-", long}}, "NAME DETAIL"},
		{"what cannot be missed wraps", 30, [][]string{{"NAME", "URL"}, {"a", long}}, "NAME URL"},
	} {
		got := fitToWidth(c.rows, c.width)
		if strings.Join(got[0], " ") != c.want {
			t.Errorf("%s: %v", c.why, got[0])
		}
		if c.width == 80 && tableWidth(got, false) > 80 {
			t.Errorf("%s: %d columns wide: %q", c.why, tableWidth(got, false), got)
		}
	}
}
