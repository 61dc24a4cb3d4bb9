package page

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Sheet is a page's table for export. It holds all rows that match the filter, without pagination.
type Sheet struct {
	Name         string // file name without extension
	Title        string // replaces Name in the footer; optional
	NoFooterLink bool   // the page shows no table, so its footer offers no export
	Columns      []string
	Rows         [][]string // each as long as Columns
}

// exportName returns the name of the table that the footer offers, or "" if the page has none with rows.
func (v View) exportName() string {
	if v.Sheet == nil {
		return ""
	}
	s, err := v.Sheet()
	if err != nil || len(s.Rows) == 0 || s.NoFooterLink {
		return ""
	}
	return cmp.Or(s.Title, s.Name)
}

// ExportFormat returns the requested export format, or "" for a normal page. Loaders read all rows for an export.
func ExportFormat(r *http.Request) string { return r.URL.Query().Get("export") }

func exportURL(address, format string) string {
	path, query, _ := strings.Cut(address, "?")
	q, err := url.ParseQuery(query)
	if err != nil {
		q = url.Values{}
	}
	q.Del("page")
	q.Del(sentParam)
	q.Set("export", format)
	return path + "?" + q.Encode()
}

// serveExport writes the page's sheet as CSV or JSON.
func (s *Site) serveExport(w http.ResponseWriter, v View, format string) error {
	if v.Sheet == nil {
		return fleet.Errorf(fleet.NotFound, "page %s has no table to export", v.Address)
	}
	sheet, err := v.Sheet()
	if err != nil {
		return err
	}

	var out bytes.Buffer
	contentType := "text/csv; charset=utf-8; header=present"
	switch format {
	case "csv":
		if err := sheet.writeCSV(&out); err != nil {
			return err
		}
	case "json":
		contentType = "application/json"
		if err := sheet.writeJSON(&out); err != nil {
			return err
		}
	default:
		return fleet.Errorf(fleet.Invalid, "the export format must be csv or json, not %s", format)
	}

	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Disposition", `attachment; filename="`+sheet.Name+"."+format+`"`)
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(out.Bytes()) // fails only if the client is gone
	return nil
}

func (s Sheet) writeCSV(out *bytes.Buffer) error {
	rows := [][]string{s.Columns}
	for _, row := range s.Rows {
		cells := lists.Map(row, escapeFormula)
		rows = append(rows, cells)
	}
	return csv.NewWriter(out).WriteAll(rows)
}

// escapeFormula puts an apostrophe before text that a spreadsheet would run as a formula. Signed numbers stay numbers.
func escapeFormula(cell string) string {
	if strings.IndexAny(strings.TrimLeft(cell, " "), "=+-@\t\r\n") != 0 {
		return cell
	}
	if _, err := strconv.ParseFloat(cell, 64); err == nil {
		return cell
	}
	return "'" + cell
}

// writeJSON writes the rows as objects, with keys in column order.
func (s Sheet) writeJSON(out *bytes.Buffer) error {
	out.WriteString("[")
	for i, row := range s.Rows {
		if i > 0 {
			out.WriteString(",")
		}
		out.WriteString("\n  {")
		for j, name := range s.Columns {
			if j > 0 {
				out.WriteString(", ")
			}
			pair, err := json.Marshal([]string{name, row[j]})
			if err != nil {
				return err
			}
			out.WriteString(strings.Replace(strings.Trim(string(pair), "[]"), `","`, `": "`, 1))
		}
		out.WriteString("}")
	}
	out.WriteString("\n]\n")
	return nil
}

// SheetTime formats t as RFC 3339 for an export, or returns "" if t is zero.
func SheetTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

// ServeDownload sends content as an attachment. name must be trusted and contain no quotes.
func ServeDownload(w http.ResponseWriter, contentType, name string, content []byte) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Disposition", `attachment; filename="`+name+`"`)
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(content)
}

// SheetNumber formats n for an export. Zero means unknown and becomes "".
func SheetNumber(n int64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(n, 10)
}
