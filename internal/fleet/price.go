package fleet

import (
	"cmp"
	"math/big"
	"strings"
)

// Price is an amount of money, exactly as a provider states it. The zero value is nothing, in any currency.
type Price struct {
	Net      string `json:"net,omitempty"` // a decimal number: "35.4900000000"
	Gross    string `json:"gross,omitempty"`
	Currency string `json:"currency,omitempty"` // "EUR"
}

// maxDecimals is more than any provider uses.
const maxDecimals = 24

func parseAmount(text string) *big.Rat {
	if r, ok := new(big.Rat).SetString(text); ok && !strings.ContainsAny(text, "eEpP/") {
		return r
	}
	return new(big.Rat)
}

// formatAmount returns an exact decimal number with at least two decimals.
func formatAmount(r *big.Rat) string {
	decimals, _ := r.FloatPrec()
	return r.FloatString(min(max(decimals, 2), maxDecimals))
}

// Add returns the exact sum.
func (p Price) Add(q Price) Price {
	add := func(a, b string) string { return formatAmount(new(big.Rat).Add(parseAmount(a), parseAmount(b))) }
	return Price{add(p.Net, q.Net), add(p.Gross, q.Gross), cmp.Or(p.Currency, q.Currency)}
}

// Times returns the exact product.
func (p Price) Times(n int) Price {
	times := func(a string) string { return formatAmount(new(big.Rat).Mul(parseAmount(a), big.NewRat(int64(n), 1))) }
	return Price{times(p.Net), times(p.Gross), p.Currency}
}

// Rounded returns the price in whole cents, as people are told.
func (p Price) Rounded() Price {
	return Price{parseAmount(p.Net).FloatString(2), parseAmount(p.Gross).FloatString(2), p.Currency}
}

// Exceeds reports whether p is more than limit, net and in whole cents, or is in another currency.
func (p Price) Exceeds(limit Price) bool {
	return p.Currency != limit.Currency || parseAmount(p.Rounded().Net).Cmp(parseAmount(limit.Rounded().Net)) > 0
}

// String returns "107.97 EUR net (128.48 gross)".
func (p Price) String() string {
	r := p.Rounded()
	return r.Net + " " + r.Currency + " net (" + r.Gross + " gross)"
}

// IsAmount reports whether text is a positive decimal number.
func IsAmount(text string) bool { return parseAmount(text).Sign() > 0 }

// CheckMaxMonthly refuses a cost above the value of --max-monthly, unless that is empty.
func CheckMaxMonthly(cost Price, limit string) error {
	if limit != "" && !IsAmount(limit) {
		return Errorf(Invalid, "the maximum monthly cost %q is not an amount", limit).WithHint("use a number, such as 50 or 31.96")
	}
	if limit == "" || !cost.Exceeds(Price{Net: limit, Currency: cost.Currency}) {
		return nil
	}
	return Errorf(Refused, "%s %s net per month exceeds --max-monthly %s: nothing was ordered",
		cost.Rounded().Net, cost.Currency, limit).WithHint("raise the limit, or order less")
}
