package clusters

import (
	"maps"
	"net/url"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// The form edits custom rules as rows. Its preview, and the forms of earlier releases, post them as lines in "ports".

// ruleField returns the name of a field in row i. Without a column it names the row.
func ruleField(i int, column string) string { return "rule" + strconv.Itoa(i) + column }

func hasRuleRows(form url.Values) bool { return form.Has(ruleField(0, "Ports")) }

// ruleRows returns the rows of form, or else those of the lines in ports. Blank rows fill them up to the limit.
func ruleRows(form url.Values, ports string) (rows []firewall.CustomRule) {
	if !hasRuleRows(form) {
		rows = lists.Map(fleet.SplitList(ports, "\n"), firewall.SplitCustomRule)
	}
	for i := len(rows); i < firewall.MaxOwnPorts || form.Has(ruleField(i, "Ports")); i++ {
		get := func(column string) string { return strings.TrimSpace(form.Get(ruleField(i, column))) }
		rows = append(rows, firewall.CustomRule{
			Name: get("Name"), Protocol: get("Protocol"), Ports: get("Ports"), Sources: get("Sources"), Nodes: get("Nodes"),
		})
	}
	return rows
}

// foldRuleRows replaces the rows of form by lines in "ports". Its error names the row at fault.
func foldRuleRows(form url.Values) error {
	if !hasRuleRows(form) {
		return nil
	}
	var lines []string
	for i, row := range ruleRows(form, "") {
		if row.Name+row.Ports+row.Sources == "" || form.Has(ruleField(i, "Remove")) {
			continue
		}
		line, err := row.Line()
		if lines = append(lines, line); err == nil {
			_, err = firewall.Normalize(fleet.FirewallSettings{Ports: lines}) // finds a duplicate name
		}
		if err != nil {
			return page.AtField(ruleField(i, ""), err)
		}
	}
	maps.DeleteFunc(form, func(name string, _ []string) bool { return strings.HasPrefix(name, "rule") })
	form.Set("ports", strings.Join(lines, "\n"))
	return nil
}
