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
	"bool":            {"true or false", isBool, fixedHint("write true or false, without quotes")},
	"int":             {"a whole number", isInteger, numberHint},
	"float":           {"a number", isNumber, numberHint},
	"duration":        {"a duration", isDuration, durationHint},
	"quantity":        {"a quantity", isQuantity, quantityHint},
	"time":            {"a time", isTime, fixedHint(`write a time such as "2026-01-31T12:00:00Z"`)},
	"bytes":           {"Base64", isBytes, fixedHint("write the content in Base64")},
	"int-or-string":   {"a whole number or a string", func(v value) bool { return isInteger(v) || isString(v) }, numberHint},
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
		return "write one string, on the line of the field"
	case strings.HasPrefix(v.path, "evictionSoftGracePeriod."): // a duration declared as a string
		return durationHint(v)
	case len(s) > maxQuotedValueLen:
		return "write it in quotes"
	default:
		return fmt.Sprintf("write it in quotes: %q", s)
	}
}

func numberHint(v value) string {
	s, _ := v.text()
	if _, err := strconv.ParseFloat(s, 64); err == nil && len(s) <= maxQuotedValueLen {
		return "write it without quotes: " + s
	}
	return "write it in digits, without quotes and without a unit"
}

func durationHint(v value) string {
	if n, err := strconv.Atoi(fmt.Sprint(v.raw)); err == nil {
		return fmt.Sprintf("write it with a unit: %ds for seconds, %[1]dm for minutes", n)
	}
	return "write a duration such as 90s, 5m or 1h30m; there is no unit for days"
}

func quantityHint(value) string {
	return "write a number with one of the suffixes Ki, Mi, Gi, k, M, G and m, or with none: 512Mi, 250m"
}
