// Package incoming reads files as editors, terminals and other tools write them. It extracts a machine config, patch or secrets
// bundle from its wrapper where that is safe. For any other file, it reports the type and the next step.
//
// The package does no I/O. Its errors never quote values from the input, which may be secret.
package incoming

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Normalize converts raw to UTF-8 with LF line endings and plain spaces, and blanks the prompts and fences that a terminal or
// chat adds. Line numbers are preserved. Anything that cannot be repaired safely is left unchanged.
func Normalize(raw []byte) []byte {
	text := strings.ReplaceAll(string(ToUTF8(raw)), "\r\n", "\n")
	text = stripCopyWrappers(text)
	if !strings.ContainsAny(text, unicodeSpaces+"\t") || isCleanYAML(text) {
		return []byte(text)
	}
	for _, repair := range []func(string) string{replaceUnicodeSpaces, replaceTabIndents} {
		if repaired := repair(text); repaired != text && isCleanYAML(repaired) {
			return []byte(repaired)
		}
	}
	return []byte(text)
}

// ToUTF8 converts UTF-16 and UTF-32 to UTF-8, and drops the byte order mark that Windows editors write.
func ToUTF8(raw []byte) []byte {
	for _, f := range []struct {
		mark  string
		width int
		order binary.ByteOrder
	}{
		{"\xff\xfe\x00\x00", 4, binary.LittleEndian},
		{"\x00\x00\xfe\xff", 4, binary.BigEndian},
		{"\xff\xfe", 2, binary.LittleEndian},
		{"\xfe\xff", 2, binary.BigEndian},
	} {
		if rest, found := bytes.CutPrefix(raw, []byte(f.mark)); found && len(rest)%f.width == 0 {
			return decodeUTF16Or32(rest, f.width, f.order)
		}
	}

	if len(raw) >= 4 && len(raw)%2 == 0 { // no byte order mark: configs are ASCII, so every other byte is zero
		switch {
		case raw[0] != 0 && raw[1] == 0 && raw[2] != 0 && raw[3] == 0:
			return decodeUTF16Or32(raw, 2, binary.LittleEndian)
		case raw[0] == 0 && raw[1] != 0 && raw[2] == 0 && raw[3] != 0:
			return decodeUTF16Or32(raw, 2, binary.BigEndian)
		}
	}
	return bytes.TrimPrefix(raw, []byte("\xef\xbb\xbf"))
}

func decodeUTF16Or32(raw []byte, width int, order binary.ByteOrder) []byte {
	out := make([]byte, 0, len(raw)/width)
	if width == 4 {
		for ; len(raw) > 0; raw = raw[4:] {
			out = utf8.AppendRune(out, rune(order.Uint32(raw)))
		}
		return out
	}
	units := make([]uint16, len(raw)/2)
	for i := range units {
		units[i] = order.Uint16(raw[2*i:])
	}
	return []byte(string(utf16.Decode(units)))
}

var (
	fence  = regexp.MustCompile("^\\s*(```|~~~)[\\w ={}\".-]*$")
	prompt = regexp.MustCompile(`^\s*([\w.-]+@[\w.-]+[^$#%]*[$#%]|[$%❯➜]|PS [^>]*>)( |$)`)
)

// stripCopyWrappers blanks the first and last line if they are Markdown fences, shell prompts or the heredoc markers of
// `terraform output`. No YAML starts like that.
func stripCopyWrappers(text string) string {
	lines := strings.Split(text, "\n")
	first, last := 0, len(lines)-1
	for first < last && strings.TrimSpace(lines[first]) == "" {
		first++
	}

	for last > first && strings.TrimSpace(lines[last]) == "" {
		last--
	}
	if first == last {
		return text
	}

	switch {
	case fence.MatchString(lines[first]):
		lines[first] = ""
		if fence.MatchString(lines[last]) {
			lines[last] = ""
		}
	case prompt.MatchString(lines[first]) && !strings.Contains(lines[first], "<<"):
		lines[first] = ""
		if prompt.MatchString(lines[last]) {
			lines[last] = ""
		}
	case lines[first] == "<<EOT" && lines[last] == "EOT":
		lines[first], lines[last] = "", ""
	default:
		return text
	}

	return strings.Join(lines, "\n")
}

// unicodeSpaces are invisible or look like a space, but are ordinary characters to YAML. They come from web pages and word processors.
const unicodeSpaces = "\u00a0\u2002\u2003\u2007\u2009\u200a\u200b\u202f\u2060\u3000\ufeff"

func replaceUnicodeSpaces(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\u200b' || r == '\u2060' || r == '\ufeff':
			return -1
		case strings.ContainsRune(unicodeSpaces, r):
			return ' '
		}
		return r
	}, text)
}

var (
	tabIndent        = regexp.MustCompile(`(?m)^\t+`)
	spaceIndent      = regexp.MustCompile(`(?m)^(\t* +\t*)\S`)
	blockScalarStart = regexp.MustCompile(`(?m)[|>][+-]?\d?\s*$`)
)

// replaceTabIndents converts tab indentation to spaces. It does nothing if the file also indents with spaces, or has a block
// scalar whose tabs may be intended.
func replaceTabIndents(text string) string {
	if spaceIndent.MatchString(text) || blockScalarStart.MatchString(text) {
		return text
	}
	return tabIndent.ReplaceAllStringFunc(text, func(tabs string) string { return strings.Repeat("  ", len(tabs)) })
}

var variableRef = regexp.MustCompile(`\$\{[^}\n]*\}`)

// isCleanYAML reports whether text parses to maps and lists, with none of unicodeSpaces in an unquoted scalar.
func isCleanYAML(text string) bool {
	docs, err := parseYAMLOrJSON(variableRef.ReplaceAllString(text, "x"))
	for _, d := range docs {
		if d.Kind != yaml.MappingNode && d.Kind != yaml.SequenceNode || anyNode(d, func(n *yaml.Node) bool {
			return n.Kind == yaml.ScalarNode && n.Style&quotedStyles == 0 && strings.ContainsAny(n.Value, unicodeSpaces)
		}) {
			return false
		}
	}
	return err == nil
}

const quotedStyles = yaml.SingleQuotedStyle | yaml.DoubleQuotedStyle | yaml.LiteralStyle | yaml.FoldedStyle

// parseYAMLOrJSON parses YAML, or the concatenated JSON values that some tools write.
func parseYAMLOrJSON(text string) ([]*yaml.Node, error) {
	if trimmed := strings.TrimSpace(text); strings.HasPrefix(trimmed, "{") || strings.HasPrefix(trimmed, `"`) {
		if docs, err := parseJSONStream(trimmed); err == nil || yamlnode.AsLimit(err) != nil {
			return docs, err
		}
	}
	return yamlnode.Parse(text, yamlnode.File)
}

// CheckSyntax returns an error with the line at which text stops being YAML, or nil if it finds none.
func CheckSyntax(text []byte) error {
	_, err := parseYAMLOrJSON(string(text))
	e, ok := errors.AsType[*yaml.LoadError](err)
	if !ok || e.Mark.Line == 0 {
		return nil
	}
	reason, _, _ := strings.Cut(e.Message, " '") // the name of an anchor may be a part of a secret
	return fleet.Errorf(fleet.Invalid, "invalid YAML on line %d: %s", e.Mark.Line, reason).
		WithHint("check this and the previous line for a tab, a missing quote or stray text")
}

func parseJSONStream(text string) (docs []*yaml.Node, err error) {
	parser := yamlnode.NewParser(yamlnode.File)
	for dec := json.NewDecoder(strings.NewReader(text)); ; {
		var raw json.RawMessage
		if err := dec.Decode(&raw); errors.Is(err, io.EOF) {
			return docs, nil
		} else if err != nil {
			return nil, err
		}
		var flat bytes.Buffer
		_ = json.Compact(&flat, raw) // raw is valid
		roots, err := parser.Parse(yamlnode.JSONPrefix + flat.String())
		if err != nil {
			return nil, err
		}
		docs = append(docs, roots...)
	}
}

// anyNode reports whether n or any of its descendants matches.
func anyNode(n *yaml.Node, match func(*yaml.Node) bool) bool {
	if match(n) {
		return true
	}
	return slices.ContainsFunc(n.Content, func(child *yaml.Node) bool { return anyNode(child, match) })
}

func hasKeys(n *yaml.Node, keys ...string) bool {
	for _, key := range keys {
		if yamlnode.Get(n, key) == nil {
			return false
		}
	}
	return true
}
