package usage

import (
	"math"
	"strconv"
)

// Percent returns part as a percentage of whole, or nil if either is unknown.
func Percent(part, whole *float64) *float64 {
	if part == nil || whole == nil || *whole <= 0 {
		return nil
	}
	return new(100 * *part / *whole)
}

// FormatCores formats a number of cores, without a unit and with at most two decimals: "0.25", "16".
func FormatCores(cores float64) string {
	return strconv.FormatFloat(math.Round(cores*100)/100, 'f', -1, 64)
}
