package web_test

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// An export has all rows that match the filter, across pages. Names with commas and quotes stay intact.
func TestATableIsExportedWhole(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.storeServers(t, robot, manyServers(130)...)
	r := l.get(t, "/servers?search=box&page=2&export=csv", http.StatusOK)
	rows, err := csv.NewReader(strings.NewReader(r.source)).ReadAll()
	if err != nil || len(rows) != 131 || rows[0][0] != "name" {
		t.Fatalf("%d rows, %v", len(rows), err)
	}
	if d := r.header.Get("Content-Disposition"); d != `attachment; filename="servers.csv"` {
		t.Errorf("disposition %s", d)
	}
	var all []map[string]string
	if err := json.Unmarshal([]byte(l.get(t, "/servers?export=json", http.StatusOK).source), &all); err != nil || len(all) != 130 {
		t.Fatalf("%d objects, %v", len(all), err)
	}
	for _, row := range all {
		if row["name"] == `box-0 "a", b` {
			return
		}
	}
	t.Errorf("no server with its name whole: %v", all[0])
}

func manyServers(n int) []fleet.Server {
	var all []fleet.Server
	for i := range n {
		name := fmt.Sprintf("box-%d", i)
		if i == 0 {
			name += ` "a", b`
		}
		all = append(all, fleet.Server{ProviderID: fmt.Sprint(7000 + i), Name: name, Product: "AX41-NVMe", Location: "FSN1-DC8", Architecture: fleet.AMD64, Status: "ready", Power: fleet.PowerOn})
	}
	return all
}

// The footer offers an export only for a table with rows.
func TestOnlyTablesAreOfferedForExport(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for _, path := range []string{"/servers", "/clusters", "/rules"} {
		l.get(t, path, http.StatusOK).assertNoText(t, "as CSV or JSON")
	}
	l.populate(t)
	for _, path := range []string{"/servers", "/clusters", "/operations", "/events"} {
		l.get(t, path, http.StatusOK).assertText(t, "as CSV or JSON")
	}
	for _, path := range []string{"/recipes", "/accounts", "/search?q=server", "/servers/server-0"} {
		l.get(t, path, http.StatusOK).assertNoText(t, "as CSV or JSON")
		l.get(t, csvExportURL(path), http.StatusOK) // a bookmarked URL still works
	}
}

func csvExportURL(path string) string {
	if strings.Contains(path, "?") {
		return path + "&export=csv"
	}
	return path + "?export=csv"
}
