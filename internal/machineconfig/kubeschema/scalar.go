package kubeschema

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
)

// scalarType is a non-composite type in the field table.
type scalarType struct {
	name    string
	accepts func(value) bool
	hint    func(value) string // for a value that it does not accept
}

var scalarTypes = map[string]scalarType{
	"any":             {accepts: func(value) bool { return true }},
	"string":          {"a string", isString, stringHint},
	"bool":            {"true or false", isBool, fixedHint("use true or false, without quotes")},
	"int":             {"an integer", isInteger, numberHint},
	"float":           {"a number", isNumber, numberHint},
	"duration":        {"a duration", isDuration, durationHint},
	"quantity":        {"a quantity", isQuantity, quantityHint},
	"time":            {"a time", isTime, fixedHint(`use a time such as "2026-01-31T12:00:00Z"`)},
	"bytes":           {"Base64", isBytes, fixedHint("encode the content in Base64")},
	"int-or-string":   {"an integer or a string", func(v value) bool { return isInteger(v) || isString(v) }, numberHint},
	"int-or-duration": {"a duration", func(v value) bool { return isInteger(v) || isDuration(v) }, durationHint},
}

func isString(v value) bool   { _, ok := v.text(); return ok }
func isBool(v value) bool     { _, ok := v.raw.(bool); return ok }
func isInteger(v value) bool  { _, ok := v.integer(); return ok }
func isNumber(v value) bool   { _, ok := v.number(); return ok }
func isDuration(v value) bool { _, ok := v.duration(); return ok }

func isQuantity(v value) bool {
	s, _ := v.text()
	_, err := resource.ParseQuantity(strings.TrimSpace(s))
	return err == nil || isNumber(v)
}

func isTime(v value) bool {
	s, _ := v.text()
	_, err := time.Parse(time.RFC3339, s)
	return err == nil
}

func isBytes(v value) bool {
	if _, isList := v.raw.([]any); isList {
		return !slices.ContainsFunc(v.items(), func(b value) bool { return b.raw != nil && !isInteger(b) })
	}
	s, ok := v.text()
	_, err := base64.StdEncoding.DecodeString(s)
	return ok && err == nil
}

func fixedHint(hint string) func(value) string { return func(value) string { return hint } }

// maxQuotedValueLen is the longest value that a hint repeats. A longer value may be a password.
const maxQuotedValueLen = 5

func stringHint(v value) string {
	_, isDate := v.raw.(time.Time)
	switch s := fmt.Sprint(v.raw); {
	case !isNumber(v) && !isBool(v) && !isDate:
		return "use a single string on the same line"
	case strings.HasPrefix(v.path, "evictionSoftGracePeriod."): // a duration declared as a string
		return durationHint(v)
	case len(s) > maxQuotedValueLen:
		return "quote it"
	default:
		return fmt.Sprintf("quote it: %q", s)
	}
}

func numberHint(v value) string {
	s, _ := v.text()
	if _, err := strconv.ParseFloat(s, 64); err == nil && len(s) <= maxQuotedValueLen {
		return "remove the quotes: " + s
	}
	return "use digits, without quotes or a unit"
}

func durationHint(v value) string {
	if n, err := strconv.Atoi(fmt.Sprint(v.raw)); err == nil {
		return fmt.Sprintf("add a unit: %ds for seconds, %[1]dm for minutes", n)
	}
	return "use a duration such as 90s, 5m or 1h30m; there is no unit for days"
}

func quantityHint(value) string {
	return "use a number with an optional suffix (Ki, Mi, Gi, k, M, G or m): 512Mi, 250m"
}
