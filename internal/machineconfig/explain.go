package machineconfig

import (
	"crypto/sha256"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// Explanation is a rendered config with the origin of each value. An origin is the name of a user's patch, the name of a
// built-in patch ("talos-manager: hostname"), or "" for values that Talos generates.
type Explanation struct {
	YAML        []byte   // the output of Render; contains secrets
	LineOrigins []string // element i is the origin of line i+1
	Values      []Origin // all scalars, empty lists and empty maps, in text order
	Removed     []Origin // values that patches removed; Line is 0
	NoOpPatches []string
	// Warnings lists deprecated fields. Cache.CheckForNode returns all other warnings.
	Warnings []string
}

// Origin locates a value and names the patch that set it.
type Origin struct {
	Kind, Name string // identify the document; Kind is "v1alpha1" for machine: and cluster:
	Path       string // machine.network.interfaces[0].addresses; map keys with dots as mirrors["docker.io"]
	Line       int
	SetBy      string
}

// Explain renders a config and attributes each value to the last patch that changed it. It takes several times as long as Render.
func Explain(in Input) (Explanation, error) { return newRenderer().explain(&in) }

func (rd *renderer) explain(in *Input) (Explanation, error) {
	secrets := sha256.Sum256(in.Secrets)
	text, err := rd.render(in, secrets)
	if err != nil {
		return Explanation{}, err
	}

	r, err := rd.newRendering(in, secrets)
	if err != nil {
		return Explanation{}, err
	}
	out := Explanation{YAML: text}
	t := originTracer{setBy: map[*yaml.Node]string{}, removed: &out.Removed}
	d := r.baseDocuments()
	d.memo = nil

	if _, err := t.recordPatch("", d); err != nil {
		return Explanation{}, err
	}
	for _, s := range r.steps {
		if err := s.apply(d); err != nil {
			return Explanation{}, err
		}
		changed, err := t.recordPatch(s.name, d)
		if err != nil {
			return Explanation{}, err
		}
		if !changed && s.user != nil {
			out.NoOpPatches = append(out.NoOpPatches, s.name)
		}
	}

	t.fillOrigins(&out)
	c, err := d.toProvider()
	if err == nil {
		_, out.Warnings = validate(c, in.TalosVersion)
	}
	return out, err
}

// originTracer tracks the origin of each value from patch to patch.
type originTracer struct {
	docs    []*parsedDocument
	setBy   map[*yaml.Node]string // covers every node of docs except aliases
	removed *[]Origin
}

// parsedDocument is one document of a config, as of some patch.
type parsedDocument struct {
	kind, name string
	root       *yaml.Node // a mapping
	line       int        // line of the root in the whole text
}

// recordPatch compares d with the previous state and attributes the differences to the named patch.
func (t *originTracer) recordPatch(name string, d *documents) (changed bool, err error) {
	docs, err := encodeAndParse(d)
	if err != nil {
		return false, err
	}
	c := originComparer{originTracer: t, patch: name}
	for _, d := range docs {
		c.document = d
		old := findParsed(t.docs, d)
		if old == nil {
			c.markAll(d.root)
			continue
		}
		c.compareNode("", old.root, d.root)
	}
	for _, old := range t.docs {
		if findParsed(docs, old) == nil {
			c.document = old
			c.markRemoved("")
		}
	}
	t.docs = docs
	return c.changed, nil
}

func findParsed(docs []*parsedDocument, want *parsedDocument) *parsedDocument {
	for _, d := range docs {
		if d.kind == want.kind && d.name == want.name {
			return d
		}
	}
	return nil
}

// encodeAndParse goes through the text, so that the comparison covers exactly what users see.
func encodeAndParse(d *documents) ([]*parsedDocument, error) {
	text, err := d.encode()
	if err != nil {
		return nil, err
	}
	return parseConfigText(text)
}

func parseConfigText(text []byte) ([]*parsedDocument, error) {
	roots, err := parseYAML(string(text))
	if err != nil {
		return nil, err
	}
	var out []*parsedDocument
	for _, root := range roots {
		p := &parsedDocument{kind: yamlnode.Text(root, "kind"), root: root, line: root.Line}
		if p.kind == "" {
			p.kind = "v1alpha1"
		} else {
			p.name = yamlnode.Text(root, "name")
		}
		out = append(out, p)
	}
	return out, nil
}

// fillOrigins stores the origin of every value and line in out.
func (t *originTracer) fillOrigins(out *Explanation) {
	lines := strings.Count(string(out.YAML), "\n")
	set := make([]bool, lines+1)
	out.LineOrigins = make([]string, lines)
	mark := func(line int, origin string) {
		if line >= 1 && line <= lines && !set[line-1] {
			out.LineOrigins[line-1], set[line-1] = origin, true
		}
	}
	for _, d := range t.docs {
		mark(d.line-1, t.setBy[d.root]) // the --- separator
		t.walkValues(d, "", d.root, func(path string, key, value *yaml.Node) {
			origin := t.setBy[value]
			if key != nil {
				mark(key.Line, origin)
			}
			if len(value.Content) == 0 {
				mark(value.Line, origin)
				out.Values = append(out.Values, Origin{d.kind, d.name, path, value.Line, origin})
			}
		})
	}

	for i := 1; i < lines; i++ { // continuation lines of multi-line scalars
		if !set[i] {
			out.LineOrigins[i] = out.LineOrigins[i-1]
		}
	}
}

// walkValues visits all descendants of n in text order.
func (t *originTracer) walkValues(d *parsedDocument, path string, n *yaml.Node, visit func(path string, key, value *yaml.Node)) {
	for i, child := range n.Content {
		switch {
		case n.Kind == yaml.SequenceNode:
			subPath := elementPath(path, i)
			visit(subPath, nil, child)
			t.walkValues(d, subPath, child, visit)
		case i%2 == 1:
			subPath := keyPath(path, n.Content[i-1].Value)
			visit(subPath, n.Content[i-1], child)
			t.walkValues(d, subPath, child, visit)
		}
	}
}
