package term

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
)

// WritePlan writes what a change buys and deletes. The warnings come last, next to the prompt.
func WritePlan(w io.Writer, p client.ResourcePlan) {
	paragraphs := func(prefix string, texts ...string) {
		for _, text := range slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return text == "" }) {
			wrapped := WrapWords(StripControlChars(prefix+text), MaxTextWidth-2, SplitKeepingCommands)
			fmt.Fprintln(w, strings.ReplaceAll(wrapped, "\n", "\n  "))
		}
	}
	paragraphs("", p.Summary)
	if len(p.Rows) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(AlignRows(planCells(p.Rows), max(Width(w), MaxTextWidth)), ""))
	}
	if added := resourceplan.Total(p); fleet.IsAmount(added.Net) {
		paragraphs("", "Total: "+added.String()+" per month at current prices.")
	}
	paragraphs("", slices.Concat(p.Notes, p.Workloads, []string{p.Consent.Approval})...)
	paragraphs("Warning: ", p.Warnings...)
}

// planCells returns a table without the columns that are empty in all rows.
func planCells(rows []client.ResourceChange) [][]string {
	cells := [][]string{{"ACTION", "RESOURCE", "NAME", "BEFORE", "AFTER", "NET/MONTH"}}
	for _, row := range rows {
		price := resourceplan.FormatPrice(row.Monthly)
		texts := []string{row.Action, resourceplan.KindTitle(row), row.Name, row.Before, row.After, price}
		cells = append(cells, lists.Map(texts, func(text string) string { return cmp.Or(StripControlChars(text), "-") }))
	}
	for column := len(cells[0]) - 1; column >= 0; column-- {
		if slices.ContainsFunc(cells[1:], func(row []string) bool { return row[column] != "-" }) {
			continue
		}
		for i := range cells {
			cells[i] = slices.Delete(cells[i], column, column+1)
		}
	}
	return cells
}
