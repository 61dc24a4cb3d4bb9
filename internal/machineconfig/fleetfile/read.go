package fleetfile

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Read parses files and returns their documents in their order. The error is Problems, with every mistake, unless ctx ends.
func Read(ctx context.Context, files []client.File) (Fleet, error) {
	budget := MaxSize
	for _, file := range files {
		if budget -= len(file.Text); budget < 0 {
			return Fleet{}, Problems{{Position{File: file.Name}, invalid("the files exceed %d MiB in total", MaxSize>>20)}}
		}
	}

	var f Fleet
	var problems Problems
	shared := yamlnode.NewParser(yamlnode.Fleet)
	r := reader{lists: maps.Collect(f.documentLists()), defined: map[definition]Position{}}
	for _, file := range files {
		r.parser = newParser(file.Name, file.Text, shared)
		r.patches, r.foreign = map[*yaml.Node]cutPatch{}, false
		for root := range r.documents {
			if err := ctx.Err(); err != nil {
				return Fleet{}, err
			}
			if r.readDocument(root); shared.AliasesExceeded() {
				break
			}
			clear(r.patches) // releases the nodes
		}
		slices.SortStableFunc(r.problems, func(a, b Problem) int { return cmp.Compare(a.At.Line, b.At.Line) })
		if problems = append(problems, r.problems...); shared.AliasesExceeded() {
			break
		}
	}

	switch {
	case len(problems) > 0:
		return Fleet{}, problems
	case len(r.defined) == 0:
		return Fleet{}, Problems{{Err: invalid("the files have no documents").WithHint("a document begins with a kind and a name, like kind: Cluster")}}
	}
	return f, nil
}

// A reader fills a Fleet from one file after another.
type reader struct {
	lists   map[string]reflect.Value // the slices of the Fleet, by kind
	defined map[definition]Position

	*parser                         // of the current file
	patches map[*yaml.Node]cutPatch // aliases share a patch
	foreign bool                    // the file was reported as another tool's

	// The current document.
	title      string // like "Cluster prod"
	fieldLines map[string]int
}

// definition identifies a document or a secret.
type definition struct{ kind, name string }

func (r *reader) readDocument(root *yaml.Node) {
	if line := sealedLine(root); line > 0 {
		r.report(line, invalid("this document is still encrypted with SOPS").
			WithHint("decrypt it first; the CLI does so with the key in SOPS_AGE_KEY_FILE, if the file has its sops section"))
		return
	}
	if err := r.detectForeign(root); err != nil {
		if !r.foreign {
			r.report(root.Line, err)
		}
		r.foreign = true
		return
	}
	kind, ok := r.readKind(root)
	if !ok {
		return
	}

	list := r.lists[kind]
	list.Grow(1)
	list.SetLen(list.Len() + 1)
	doc := list.Index(list.Len() - 1)
	r.fieldLines = make(map[string]int, len(root.Content)/2)
	r.title = yamlnode.Text(root, "kind")
	if name := yamlnode.Get(root, "name"); name != nil && name.Value != "" {
		r.title += " " + showKey(name.Value)
	}
	header := headerOf(doc)
	header.Source = Source{File: r.file, Line: root.Line, Lines: r.fieldLines}

	if schematic, ok := doc.Addr().Interface().(*Schematic); ok {
		r.readStruct(withoutKeys(root, "kind"), doc, "", root.Line, schematicKeys...)
		schematic.YAML = YAML(r.cutBody(root))
	} else {
		r.readStruct(withoutKeys(root, "kind"), doc, "", root.Line)
	}

	if header.Name != "" {
		r.define(definition{kind, header.Name}, root.Line)
	}
	if secrets, ok := doc.Addr().Interface().(*Secrets); ok {
		for name := range secrets.Values {
			r.define(definition{"secret", name}, r.fieldLines["values."+name])
		}
	}
}

// schematicKeys are the top-level keys of the image factory's schematic.
var schematicKeys = []string{"customization", "overlay", "owner"}

func (r *reader) readKind(root *yaml.Node) (string, bool) {
	kind := yamlnode.Get(root, "kind")
	if kind != nil {
		if name := cmp.Or(kindAliases[kind.Value], kind.Value); r.lists[name].IsValid() {
			return name, true
		}
	}

	kinds := slices.AppendSeq(slices.Collect(maps.Keys(r.lists)), maps.Keys(kindAliases))
	slices.Sort(kinds)
	hint := "valid kinds are " + strings.Join(kinds, ", ")
	switch {
	case root.Kind != yaml.MappingNode:
		r.report(root.Line, invalid("this is %s, not a document with a kind and a name", describe(root)).
			WithHint("use a mapping for each document, separated by ---"))
	case kind == nil || kind.Value == "":
		r.report(root.Line, invalid("kind is missing").WithHint("%s", hint))
	default:
		r.report(kind.Line, invalid("unknown kind %s%s", showKey(kind.Value), didYouMean(fleet.SimilarWords(showKey(kind.Value), kinds))).WithHint("%s", hint))
	}
	return "", false
}

func (r *reader) define(d definition, line int) {
	if first, ok := r.defined[d]; ok {
		r.report(line, invalid("%s %q is already defined at %s", d.kind, d.name, first).WithHint("remove or rename one of them"))
		return
	}
	r.defined[d] = Position{r.file, line}
}

func didYouMean(near []string) string {
	if len(near) == 0 {
		return ""
	}
	return ": did you mean " + strings.Join(near, " or ") + "?"
}

// sealedLine returns the line of the first value that SOPS encrypted, else that of its metadata, else 0.
func sealedLine(root *yaml.Node) int {
	if line := encryptedLine(root); line > 0 {
		return line
	}
	for key := range yamlnode.Pairs(root) {
		if key.Value == "sops" {
			return key.Line
		}
	}
	return 0
}

func encryptedLine(n *yaml.Node) int {
	if strings.HasPrefix(n.Value, "ENC[AES256_GCM,") {
		return n.Line
	}
	for _, child := range n.Content {
		if line := encryptedLine(child); line > 0 {
			return line
		}
	}
	return 0
}
