package fleet

import "testing"

func TestPricesAreAddedExactlyAndRoundedOnce(t *testing.T) {
	server, address := Price{"35.4900000000", "42.2331000000000000", "EUR"}, Price{"0.5000000000", "0.5950000000000000", "EUR"}
	sum := server.Add(address).Times(3)
	if got := sum.String(); got != "107.97 EUR net (128.48 gross)" {
		t.Errorf("got %s", got)
	}
	for limit, want := range map[Price]bool{{Net: "107.97", Currency: "EUR"}: false, {Net: "107.96", Currency: "EUR"}: true, {Net: "200", Currency: "USD"}: true, {Net: "1e9", Currency: "EUR"}: true, {}: true} {
		if sum.Exceeds(limit) != want {
			t.Errorf("exceeds %v: %t", limit, !want)
		}
	}
}
