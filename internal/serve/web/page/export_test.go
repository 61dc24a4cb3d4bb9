package page

import (
	"net/http/httptest"
	"testing"
)

func TestCSVExportsHaveNoFormulas(t *testing.T) {
	sheet := Sheet{Columns: []string{"why"}, Rows: [][]string{{"=1+1"}, {"+A1"}, {"-1+2"}, {"@SUM(A1)"}, {"\t=1"}, {" =1"}, {"-1.5"}, {"a=b"}}}
	w := httptest.NewRecorder()
	err := new(Site).serveExport(w, View{Sheet: func() (Sheet, error) { return sheet, nil }}, "csv")
	if want := "why\n'=1+1\n'+A1\n'-1+2\n'@SUM(A1)\n'\t=1\n' =1\n-1.5\na=b\n"; err != nil || w.Body.String() != want {
		t.Errorf("got %q, %v; want %q", w.Body, err, want)
	}
}
