package yamlnode

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

func numbered(format string, count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, format, i)
	}
	return text.String()
}

// aliasLevels returns lists that each have nine aliases of the one before.
func aliasLevels(levels int, separator string) string {
	text := "a0: &a0 x\n"
	for i := range levels {
		text += fmt.Sprintf("%sa%d: &a%[2]d [%s]\n", separator, i+1, strings.Repeat(fmt.Sprintf("*a%d,", i), 9))
	}
	return text
}

func nested(levels int, value string) string {
	return strings.Repeat("[", levels) + value + strings.Repeat("]", levels)
}

func TestLimitsOfAPatch(t *testing.T) {
	for _, c := range []struct{ reason, text, want string }{
		{"some aliases", aliasLevels(4, ""), ""},
		{"aliases of aliases", aliasLevels(30, ""), "line 6: aliases expand to more than 1 MiB"},
		{"aliases across documents", aliasLevels(30, "---\n"), "aliases expand"},
		{"aliases of a long text", "- &a " + strings.Repeat("x", 20_000) + strings.Repeat("\n- *a", 60), "aliases expand"},
		{"a cycle", "a: &a {<<: *a}", "inside its own anchor"},
		{"as deep as allowed", nested(100, ""), ""},
		{"deeper", "\n" + nested(101, ""), "line 2: mappings and lists are nested more than 100 levels"},
		{"deep through an alias", "- &a " + nested(60, "") + "\n- " + nested(60, "*a"), "100 levels"},
		{"as many keys as allowed", numbered("k%d: v\n", 5000), ""},
		{"more keys", numbered("k%d: v\n", 5001), "more than 5000 keys"},
		{"one key again and again", strings.Repeat("k: v\n", 200), "keys are repeated"},
		{"a long list", strings.Repeat("- a\n", 50_000), "more than 50000 keys and values"},
		{"a long list in a text", "a: |\n " + strings.Repeat("a,", 200_000), ""},
		{"many documents", strings.Repeat("---\n", 1001), "more than 1000 documents"},
		{"many deeply indented lines", nested(99, `"`+strings.Repeat(`\n`, 50_000)+`"`), "including indentation"},
	} {
		_, err := Parse(c.text, Patch)
		refused := AsLimit(err) != nil && AsLimit(err).Hint != ""
		if c.want == "" && err != nil || c.want != "" && !(refused && strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", c.reason, err, c.want)
		}
	}
}

// This test fails if an update of the library changes the name or the meaning of a private field that stream reads.
func TestALargeDocumentIsNotReadToItsEnd(t *testing.T) {
	for _, start := range []string{"[", "a: ["} {
		s := newStream(NewParser(Patch), start+strings.Repeat("a,", 500_000))
		if _, err := s.next(); AsLimit(err) == nil || s.offset < 100_000 || s.offset > 200_000 {
			t.Errorf("%s: %v after %d bytes", start, err, s.offset)
		}
	}
}

func TestAChangedLibraryFailsClosed(t *testing.T) {
	s := newStream(NewParser(Patch), "a: b")
	s.findCounters(&struct{}{})
	if _, err := s.next(); AsLimit(err) == nil {
		t.Errorf("got %v, which Check would ignore", err)
	}
}

func TestTextsOfOneParserShareTheLimits(t *testing.T) {
	p, text := NewParser(Patch), strings.Repeat("---\n", 600)
	if first, second := p.Check(text), p.Check(text); first != nil || second == nil {
		t.Errorf("got %v, then %v", first, second)
	}
}

// FuzzParse uses small limits, so that short inputs reach them.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		"", "a: b\n---\n- c\n", `{"a": [1, null]}`, "a: &a {b: 1}\nc: {<<: *a}", "&a [*a]", "? [a]\n: !!binary |\n  YQ==\n",
		aliasLevels(3, ""), aliasLevels(2, "---\n"), nested(9, "a"),
	} {
		f.Add(seed)
	}
	limits := Limits{nodes: 60, aliasBytes: 100 * nodeSize, depth: 8, keys: 5, documents: 4}
	f.Fuzz(func(t *testing.T, text string) {
		roots, err := Parse(text, limits)
		if e := AsLimit(err); e != nil && e.Line < 1 {
			t.Errorf("a limit without a line: %v", err)
		}
		if len(text) > 1<<20 { // the limits grow
			return
		}

		nodes := 0
		var expand func(n *yaml.Node, depth int)
		expand = func(n *yaml.Node, depth int) {
			n = Resolve(n)
			wide := n.Kind == yaml.MappingNode && len(n.Content) > 2*limits.keys
			if nodes++; nodes > limits.nodes+limits.aliasBytes/nodeSize || depth > limits.depth || wide {
				t.Fatalf("accepted node %d at depth %d with %d children", nodes, depth, len(n.Content))
			}
			for _, child := range n.Content {
				expand(child, depth+1)
			}
		}
		for _, root := range roots {
			expand(root, 1)
		}

		// Other libraries get the text after Check, so they must not read further than it did.
		if err != nil && AsLimit(err) == nil && libraryAccepts(text) {
			t.Errorf("the library accepts a text that was not checked to its end: %v", err)
		}
	})
}

func libraryAccepts(text string) bool {
	defer func() { _ = recover() }()
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		if err := decoder.Decode(&yaml.Node{}); err != nil {
			return errors.Is(err, io.EOF)
		}
	}
}
