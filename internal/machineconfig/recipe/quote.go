package recipe

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"text/template"
	"unicode"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

func templateFuncs(minor int) template.FuncMap {
	return template.FuncMap{
		"quote":   quote,
		"literal": literalBlock,
		"base64":  func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) },
		"fields":  strings.Fields,
		"lines":   func(s string) []string { return strings.Split(strings.TrimSuffix(s, "\n"), "\n") },
		"join":    func(list []string, with string) string { return strings.Join(list, with) },
		"quotes":  quoteList,
		"host":    urlHost,
		"count":   intRange,
		"since":   func(version string) bool { return VersionRange{Since: version}.containsMinor(minor) },
		"prefix":  strings.HasPrefix,
		"has":     strings.Contains,
		// include returns a template's output as a value, which the template action cannot. executeTemplate binds it.
		"include": func(string, any) (string, error) { return "", nil },
		"split":   strings.Split,
		"last":    func(list []string) string { return list[len(list)-1] },
		"list":    func(of ...any) []any { return of },
		"dict":    dict,
		"trim":    func(s string) string { return strings.TrimRight(s, "/") },
		"add":     func(a, b int) int { return a + b },
	}
}

// quote returns s as a one-line double-quoted string that YAML, TOML and CEL all read the same way. It escapes all non-printable
// characters.
func quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\t':
			b.WriteString(`\t`)
		case r == '\r':
			b.WriteString(`\r`)
		case r > 0xffff && !unicode.IsPrint(r):
			fmt.Fprintf(&b, `\U%08x`, r)
		case !unicode.IsPrint(r) || r == '\ufeff':
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')

	return b.String()
}

// quoteList formats a list as a flow sequence of quoted scalars.
func quoteList(list []string) string {
	quoted := lists.Map(list, quote)
	return "[" + strings.Join(quoted, ", ") + "]"
}

// literalBlock formats s as a YAML literal block indented by indentWidth spaces. It quotes s instead if a block would not round-trip.
func literalBlock(indentWidth int, s string) string {
	body := strings.TrimSuffix(s, "\n")
	plain := body != "" && !strings.HasPrefix(body, " ") && !strings.HasPrefix(body, "\n") && !strings.HasSuffix(body, "\n") &&
		!strings.ContainsFunc(body, func(r rune) bool { return r != '\n' && r != '\t' && !unicode.IsPrint(r) || r == '\ufeff' })
	if !plain || strings.HasPrefix(body, "\t") {
		return quote(s)
	}
	var b strings.Builder
	b.WriteString("|")
	if body == s {
		b.WriteString("-")
	}
	for line := range strings.SplitSeq(body, "\n") {
		b.WriteByte('\n')
		if line != "" {
			b.WriteString(strings.Repeat(" ", indentWidth))
			b.WriteString(line)
		}
	}
	return b.String()
}

// urlHost returns the host and port of a URL.
func urlHost(text string) (string, error) {
	u, err := url.Parse(text)
	if err != nil {
		return "", err
	}
	return u.Host, nil
}

// intRange returns the numbers from 0 to n-1.
func intRange(n string) ([]int, error) {
	count, err := strconv.Atoi(n)
	if err != nil {
		return nil, err
	}
	list := make([]int, count)
	for i := range list {
		list[i] = i
	}
	return list, nil
}

// dict builds a map from name and value pairs. Templates range over it in name order.
func dict(pairs ...any) (map[string]any, error) {
	out := map[string]any{}
	for i := 0; i+1 < len(pairs); i += 2 {
		name, ok := pairs[i].(string)
		if !ok {
			return nil, fmt.Errorf("dict: %v is no name", pairs[i])
		}
		out[name] = pairs[i+1]
	}
	return out, nil
}
