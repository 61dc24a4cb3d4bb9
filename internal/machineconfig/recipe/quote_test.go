package recipe

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"go.yaml.in/yaml/v4"
)

var hostileStrings = []string{
	"", " ", "a", "'", `"`, `\`, `\"`, "a: b", "- a", "#", "a #b", "{a: b}", "[", "*a", "&a", "!!int 1", "%", "@", "`", "|", ">", "---", "...", "~", "null", "yes", "0x1f", "1e3", "1:20",
	"${hostname}", "$${x}", "{{ .x }}", "a\tb", "a\nb", "\na", "a\n", "a\n\n", "  a\nb", "\ta\nb", "a\n  b\n", "a\n---\nb", "a\r\nb", "\x00", "\x7f", "\u0085", "\u2028", "\u00a0", "\ufeff", "é", "😀", "\U000e0001", "a'b\"c\\d",
	"\"\nmachine:\n  type: worker\n", "x\nmachine: {type: worker}", "}\n", "key: |\n  x",
}

func TestQuotedTextsReadBackTheSame(t *testing.T) {
	for _, s := range hostileStrings {
		checkRoundTrip(t, s)
	}
}

func FuzzQuote(f *testing.F) {
	for _, s := range hostileStrings {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		checkRoundTrip(t, strings.ToValidUTF8(s, "?"))
	})
}

// checkRoundTrip writes s between other keys with each quoting function, and parses it back.
func checkRoundTrip(t *testing.T, s string) {
	t.Helper()
	for how, text := range map[string]string{
		"quote": "a:\n  b: " + quote(s) + "\n  c: 1\n", "literal": "a:\n  b: " + literalBlock(4, s) + "\n  c: 1\n", "quotes": "a:\n  b: " + quoteList([]string{s, s}) + "\n  c: 1\n",
		"key": "a:\n  " + quote(s) + ": x\n  \"#c#\": 1\n", "in braces": "a: {b: " + quote(s) + ", c: 1}\n",
	} {
		var got struct{ A map[string]any }
		if err := yaml.Unmarshal([]byte(text), &got); err != nil {
			t.Fatalf("%s of %q: %v\n%s", how, s, err, text)
		}
		ok := len(got.A) == 2
		switch how {
		case "key":
			ok = ok && got.A[s] == "x"
		case "quotes":
			list, _ := got.A["b"].([]any)
			ok = ok && len(list) == 2 && list[0] == s
		default:
			ok = ok && got.A["b"] == s
		}
		if !ok {
			t.Errorf("%s of %q reads as %v\n%s", how, s, got.A, text)
		}
	}
}

func TestQuotedTextsAreLiteralsOfTheExpressionLanguage(t *testing.T) {
	for _, s := range hostileStrings {
		if _, err := cel.ParseBooleanExpression("disk.wwid == "+quote(s), celenv.DiskLocator()); err != nil {
			t.Errorf("%q: %v", s, err)
		}
	}
}

// A value may be invalid, but it cannot add structure. The documents have the same keys and list lengths as with a harmless value.
func TestNoValueChangesTheStructure(t *testing.T) {
	for _, p := range allCases() {
		r, err := Get(p.recipe)
		if err != nil {
			t.Fatal(err)
		}
		for _, talos := range []string{"v1.8.4", "v1.11.6", "v1.14.1"} {
			params := p.paramsFor(r, mustParseMinor(t, talos))
			if !r.containsMinor(mustParseMinor(t, talos)) || params == nil {
				continue
			}
			for _, q := range r.Parameters {
				if _, given := params[q.Name]; given || q.Default != nil {
					tryHostileValues(t, r, talos, params, q)
				}
			}
		}
	}
}

func tryHostileValues(t *testing.T, r Recipe, talos string, params Params, param Parameter) {
	t.Helper()
	want := structureOf(t, mustApply(t, r.Name, talos, params))
	for _, s := range hostileStrings {
		if strings.TrimSpace(s) == "" {
			continue // treated as unset
		}
		var bad any = s
		switch given := params[param.Name].(type) {
		case map[string]any:
			bad = map[string]any{slices.Sorted(maps.Keys(given))[0]: s}
		case []string:
			bad = slices.Repeat([]string{s}, len(given))
		default:
			if param.Type == TypeList || param.Type == TypeMap || param.Type == TypeBool || param.Type == TypeEnum {
				continue
			}
		}
		tried := maps.Clone(params)
		tried[param.Name] = bad
		result, err := r.Apply(talos, tried)
		if err != nil {
			continue // a rejection is fine too
		}
		if got := structureOf(t, result); got != want {
			t.Errorf("%s on %s: %s %q changes the structure to\n%s\nfrom\n%s", r.Name, talos, param.Name, s, got, want)
		}
	}
}

// structureOf returns a result's documents with every scalar replaced by its type.
func structureOf(t *testing.T, r Result) string {
	t.Helper()
	var b strings.Builder
	for _, p := range r.Patches {
		for _, text := range []string{p.Text, p.Redacted} {
			decoder := yaml.NewDecoder(bytes.NewReader([]byte(text)))
			for {
				var doc yaml.Node
				err := decoder.Decode(&doc)
				if errors.Is(err, io.EOF) {
					break
				}
				if err != nil {
					t.Fatalf("%s is no YAML: %v\n%s", p.Name, err, text)
				}
				writeStructure(&b, &doc, 0)
			}
		}
	}
	return b.String()
}

func writeStructure(b *strings.Builder, n *yaml.Node, depth int) {
	b.WriteString(strings.Repeat(" ", depth))
	switch n.Kind {
	case yaml.ScalarNode:
		tag := n.ShortTag()
		if n.Style == 0 && isSingleVariable(n.Value) {
			tag = "!!int" // only numbers are unquoted
		}
		b.WriteString(tag + "\n")
	case yaml.AliasNode:
		b.WriteString("alias\n")
	default:
		b.WriteString("node\n")
	}

	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 {
			key := child.Value
			if child.Style&yaml.DoubleQuotedStyle != 0 {
				key = "a key from a parameter"
			}
			b.WriteString(strings.Repeat(" ", depth+1) + key + ":\n")
			continue
		}
		writeStructure(b, child, depth+1)
	}
}
