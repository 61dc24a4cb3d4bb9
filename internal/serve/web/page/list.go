package page

import (
	"net/http"
	"strconv"
	"strings"
)

// A list of nodes has a row for each of at most MaxNodeRows, and a square for each of at most MaxSquares. A square costs 100 bytes.
const (
	MaxNodeRows = 24
	MaxSquares  = 400
)

// PerPage is the number of rows on one page of a table.
const PerPage = 50

// PageCount returns the number of pages for total rows, at least 1.
func PageCount(total int) int { return max(1, (total+PerPage-1)/PerPage) }

// AriaSort returns the aria-sort attribute of a column's header.
func AriaSort(sort, column string) string {
	switch sort {
	case column:
		return "ascending"
	case "-" + column:
		return "descending"
	}
	return "none"
}

// HistoryLength is the number of past entries that a page lists next to other content.
const HistoryLength = 10

// FormatPercent formats v as an SVG percentage.
func FormatPercent(v float64) string { return strconv.FormatFloat(v, 'f', 2, 64) + "%" }

func FormatCoordinate(v float64) string { return strconv.FormatFloat(v, 'f', 1, 64) }

// SelectedServers returns the servers named in the request, without duplicates.
func SelectedServers(r *http.Request) []string {
	refs := r.URL.Query()["server"]
	if r.Method == http.MethodPost {
		refs = append(r.PostForm["server"], strings.Fields(r.PostFormValue("servers"))...)
	}
	seen := map[string]bool{"": true}
	var out []string
	for _, ref := range refs {
		if !seen[ref] {
			seen[ref] = true
			out = append(out, ref)
		}
	}
	return out
}

// MaxWizardServers is the number of servers that fit in the install wizard's URL.
const MaxWizardServers = 200
