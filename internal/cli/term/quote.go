package term

import (
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// DescribeDuration says how long the quoted servers take. It returns "" for the quote of an earlier release.
func DescribeDuration(q client.Quote) string {
	if q.Seconds == 0 {
		return ""
	}
	return "This takes about " + FormatDuration(time.Duration(q.Seconds)*time.Second) + "."
}

// ValidateMaxMonthly refuses a value of --max-monthly that is not an amount.
func ValidateMaxMonthly(command, limit string) error {
	if limit == "" || fleet.IsAmount(limit) {
		return nil
	}
	return &UsageError{
		Text: fmt.Sprintf("%s: --max-monthly %q is not an amount", command, limit),
		Hint: "use a number, such as 120 or 107.97",
	}
}
