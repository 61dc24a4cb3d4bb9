package gitops_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestServerPricesAreNormalizedOrRefused(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	for text, want := range map[string]string{
		"39": "39.00 EUR", "39.9": "39.90 EUR", " 39,90\u00a0€": "39.90 EUR", "45$": "45.00 USD", "7 chf": "7.00 CHF",
		"€39.90": "39.90 EUR", "$45": "45.00 USD", "0": "0.00 EUR", "": "", "unknown": "",
	} {
		ok(l.SetServerPrice(t.Context(), "ada", "db-1", "1"))(t)
		ok(l.SetServerPrice(t.Context(), "ada", "db-1", text))(t)
		if got := ok(l.Store.Server(t.Context(), "db-1"))(t).MonthlyPrice; got != want {
			t.Errorf("%q is stored as %q, want %q", text, got, want)
		}
	}
	for _, text := range []string{"-1", "1,200", "1.200,50", "1e3", "1000000", "39 net", "$5 EUR", "EUR"} {
		if _, err := l.SetServerPrice(t.Context(), "ada", "db-1", text); fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("%q: got %v, want a refusal", text, err)
		}
	}
}

func TestFilesClearOnlyServerPricesThatTheyHad(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	l.start()
	wantPrice := func(server, want string) {
		t.Helper()
		if got := ok(l.Store.Server(t.Context(), server))(t).MonthlyPrice; got != want {
			t.Errorf("%s costs %q, want %q", server, got, want)
		}
	}
	ok(l.SetServerPrice(t.Context(), "ada", "db-1", "39"))(t)
	if got := l.LastEvent(t, "server.price"); got != "ada: set the monthly price of db-1 to 39.00 EUR" {
		t.Errorf("event: %s", got)
	}
	l.apply(prodFile)
	wantPrice("db-1", "39.00 EUR")

	priced := prodWith("role: worker", "role: worker, monthlyPrice: 41.5") +
		"--- {kind: Server, name: db-2, monthlyPrice: 7}"
	l.apply(priced)
	wantPrice("db-1", "41.50 EUR")
	l.assertPlan("the same again", files(priced))
	if export := l.export(); !strings.Contains(export, "7.00 EUR") {
		t.Errorf("the export lacks the price of the unassigned server:\n%s", export)
	}

	without := files(prodFile)
	without.Prune = true
	ok(l.Files.Apply(t.Context(), "ada", without))(t)
	wantPrice("db-1", "")
	wantPrice("db-2", "")
}
