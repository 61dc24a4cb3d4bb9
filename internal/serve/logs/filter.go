package logs

import (
	"bytes"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Filter selects lines. Empty fields match everything.
type Filter struct {
	Nodes    []string // IDs or names, see NodeKey
	Services []string
	Since    time.Time // inclusive
	Until    time.Time // exclusive
	Text     string    // substring of the text or fields; case-sensitive only if it has capitals
	Regexp   string    // RE2 expression; an alternative to Text
	Level    string    // minimum level: debug, info, warn or error
	Visible  Visible
}

// Levels are the values of Filter.Level, in ascending severity.
var Levels = []string{"debug", "info", "warn", "error"}

// errorLevels are the levels of Talos and its services that count as errors (go.uber.org/zap/zapcore.Level).
var errorLevels = []string{"error", "dpanic", "panic", "fatal"}

// matcher is a compiled Filter. It is not safe for concurrent use.
type matcher struct {
	visible         Visible
	nodes, services []string
	since, until    []byte // in timeLayout
	from, to        int64  // since and until in Unix ns; to is MaxInt64 without an end
	text            []byte
	ignoreCase      bool
	regexp          *regexp.Regexp
	levels          []string // nil: all
	lowerBuf        []byte
}

func (f *Filter) Validate() error {
	_, err := f.compile()
	return err
}

func (f *Filter) compile() (*matcher, error) {
	m := &matcher{visible: f.Visible, nodes: f.Nodes, services: f.Services, to: 1<<63 - 1}
	if !f.Since.IsZero() {
		m.since, m.from = f.Since.UTC().AppendFormat(nil, timeLayout), f.Since.UnixNano()
	}
	if !f.Until.IsZero() {
		m.until, m.to = f.Until.UTC().AppendFormat(nil, timeLayout), f.Until.UnixNano()
	}
	if f.Level != "" && f.Level != Levels[0] {
		i := slices.Index(Levels, f.Level)
		if i < 0 {
			return nil, fleet.Errorf(fleet.Invalid, "level %q is not one of %s", f.Level, strings.Join(Levels, ", "))
		}
		m.levels = slices.Concat(Levels[i:], errorLevels)
	}

	m.text = []byte(f.Text)
	if f.Regexp != "" {
		if f.Text != "" {
			return nil, fleet.Errorf(fleet.Invalid, "text and regular expression filters are mutually exclusive")
		}
		re, err := regexp.Compile(f.Regexp)
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "%w", err).WithHint("the syntax is RE2: https://github.com/google/re2/wiki/Syntax")
		}
		m.regexp = re
		if tree, err := syntax.Parse(f.Regexp, syntax.Perl); err == nil {
			m.text = []byte(requiredLiteral(tree))
		}
		return m, nil
	}
	m.ignoreCase = f.Text == strings.ToLower(f.Text) && f.Text != strings.ToUpper(f.Text)
	return m, nil
}

// requiredLiteral returns the longest literal that every match of re contains. Searching for it first is much faster than
// running the expression.
func requiredLiteral(re *syntax.Regexp) (longest string) {
	switch re.Op {
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase == 0 {
			return string(re.Rune)
		}
	case syntax.OpCapture, syntax.OpPlus:
		return requiredLiteral(re.Sub[0])
	case syntax.OpRepeat:
		if re.Min > 0 {
			return requiredLiteral(re.Sub[0])
		}
	case syntax.OpConcat:
		for _, sub := range re.Sub {
			if text := requiredLiteral(sub); len(text) > len(longest) {
				longest = text
			}
		}
	}
	return longest
}

func (m *matcher) matchesNode(key string) bool {
	if !m.visible.hasNode(key) {
		return false
	}
	if len(m.nodes) == 0 {
		return true
	}
	id, name := SplitNodeKey(key)
	return slices.Contains(m.nodes, name) || id != "" && slices.Contains(m.nodes, id)
}

// forEachMatch calls f for each matching line of text, in order, until f returns false.
func (m *matcher) forEachMatch(text []byte, f func(record) bool) {
	haystack := text
	if m.ignoreCase {
		m.lowerBuf = toLowerASCII(m.lowerBuf, text)
		haystack = m.lowerBuf
	}
	for start := 0; start < len(text); {
		if len(m.text) > 0 { // skip to the next line that contains it
			i := bytes.Index(haystack[start:], m.text)
			if i < 0 {
				return
			}
			start += bytes.LastIndexByte(text[start:start+i], '\n') + 1
		}
		end := start + bytes.IndexByte(text[start:], '\n')
		if end < start {
			end = len(text)
		}
		if r, ok := parseRecord(text[start:end]); ok && m.matchesRecord(r, haystack[start:end]) && !f(r) {
			return
		}
		start = end + 1
	}
}

// matchesRecord reports whether a line passes the filter. haystack is the line, lowercased if the search ignores case.
func (m *matcher) matchesRecord(r record, haystack []byte) bool {
	if m.since != nil && bytes.Compare(r.at, m.since) < 0 || m.until != nil && bytes.Compare(r.at, m.until) >= 0 {
		return false
	}
	if len(m.services) > 0 && !isOneOf(r.service, m.services) || m.levels != nil && !isOneOf(r.level, m.levels) {
		return false
	}
	if len(m.text) > 0 && !bytes.Contains(haystack[len(haystack)-len(r.rest):], m.text) {
		return false // the hit was in the time, level or service
	}
	return m.regexp == nil || m.regexp.Match(r.rest)
}

func isOneOf(word []byte, words []string) bool {
	return slices.ContainsFunc(words, func(w string) bool { return w == string(word) })
}

// toLowerASCII lowercases text into out. It only changes ASCII letters, so offsets stay valid.
func toLowerASCII(out, text []byte) []byte {
	if cap(out) < len(text) {
		out = make([]byte, len(text))
	}
	out = out[:len(text)]
	for i, b := range text {
		out[i] = lowerTable[b]
	}
	return out
}

var lowerTable = func() (all [256]byte) {
	for i := range all {
		all[i] = byte(i)
		if 'A' <= i && i <= 'Z' {
			all[i] += 'a' - 'A'
		}
	}
	return all
}()
