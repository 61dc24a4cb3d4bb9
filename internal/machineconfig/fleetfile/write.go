package fleetfile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

const (
	maxListWidth = 60   // of a list on one line
	maxKeyLength = 1000 // YAML wants a ? before a longer key
)

// Write returns the documents, sorted by kind and name, without empty fields. Read returns them as they were, except that a
// schematic may be spelled differently.
func Write(f Fleet) []byte {
	var w writer
	for kind, list := range f.documentLists() {
		for _, doc := range sortedDocuments(list) {
			if w.Len() > 0 {
				w.WriteString("---\n")
			}
			w.inline = yamlnode.NewParser(yamlnode.Patch)
			w.WriteString("kind: " + cmp.Or(headerOf(doc).Kind, kind) + "\n")
			w.writeStruct(doc, "", "")
			if schematic, ok := doc.Addr().Interface().(*Schematic); ok {
				w.WriteString(formatSchematic(string(schematic.YAML)))
			}
		}
	}
	return w.Bytes()
}

type writer struct {
	bytes.Buffer
	inline *yamlnode.Parser // counts the patches of a document; past the limits they are written as text, which Read does not count
}

// writeStruct writes the fields of v. The first line begins with prefix, such as "- ", and the others with indent.
func (w *writer) writeStruct(v reflect.Value, prefix, indent string) {
	for _, f := range structFields(v.Type()) {
		if value := v.FieldByIndex(f.index); f.required || !isUnset(value) {
			w.WriteString(prefix + f.name + ":")
			w.writeValue(value, indent+"  ")
			prefix = indent
		}
	}
}

// writeValue writes what follows the colon of a key. Further lines begin with indent.
func (w *writer) writeValue(v reflect.Value, indent string) {
	v = reflect.Indirect(v)
	if patch, ok := v.Interface().(YAML); ok {
		w.writePatch(patch, indent)
		return
	}
	if text, ok := formatLeaf(v, indent); ok {
		w.WriteString(" " + text + "\n")
		return
	}

	w.WriteString("\n")
	switch v.Kind() {
	case reflect.Struct:
		w.writeStruct(v, indent, indent)
	case reflect.Map:
		for key, value := range sortedEntries(v) {
			if key = formatString(key); len(key) > maxKeyLength {
				key = "? " + key + "\n" + indent
			}
			w.WriteString(indent + key + ":")
			w.writeValue(value, indent+"  ")
		}
	case reflect.Slice:
		for _, item := range v.Seq2() {
			if item.Kind() == reflect.Struct {
				w.writeStruct(item, indent+"- ", indent+"  ")
				continue
			}
			w.WriteString(indent + "-")
			w.writeValue(item, indent+"  ")
		}
	}
}

// formatLeaf formats a value that begins on the line of its key.
func formatLeaf(v reflect.Value, indent string) (text string, ok bool) {
	switch value := v.Interface().(type) {
	case Value:
		if value.Secret != "" {
			return "{secret: " + formatWord(value.Secret) + "}", true
		}
		return formatText(value.Text, indent), true
	case []string:
		text = formatList(value)
		return text, len(text) <= maxListWidth
	}

	switch v.Kind() {
	case reflect.String:
		return formatText(v.String(), indent), true
	case reflect.Struct, reflect.Map:
		return "{}", isUnset(v)
	case reflect.Slice:
		return "[]", isUnset(v)
	}
	return fmt.Sprint(v), true
}

func (w *writer) writePatch(patch YAML, indent string) {
	switch text := string(patch); {
	case w.inline.Check(maskVariables(text)) == nil && readsBack(patch):
		w.WriteString("\n" + indentLines(text, indent))
	case fitsBlock(text):
		w.WriteString(" " + formatBlock(text, indent) + "\n")
	default:
		w.WriteString(" " + formatString(text) + "\n")
	}
}

// readsBack reports whether Read would return an inline patch byte for byte.
func readsBack(patch YAML) bool {
	const head = "kind: Cluster\nname: a\nendpoint: a\nworkers:\n patches:\n - name: a\n   patch:\n" // the deepest place of a patch
	if !fitsBlock(string(patch)) || !strings.HasSuffix(string(patch), "\n") {
		return false
	}
	f, err := Read(context.Background(), []client.File{{Text: head + indentLines(string(patch), "     ")}})
	return err == nil && f.Clusters[0].Workers.Patches[0].Patch == patch
}

// formatSchematic returns the lines that follow the kind and name of a schematic.
func formatSchematic(text string) string {
	docs, ok := parseText(text)
	switch {
	case ok && (len(docs) == 0 || len(docs) == 1 && isEmpty(docs[0])):
		return ""
	case !ok || len(docs) > 1 || docs[0].Kind != yaml.MappingNode: // no schematic; keep it from breaking other documents
		return "customization: " + formatString(text) + "\n"
	}

	text = strings.TrimSuffix(normalizeLineEnds(text), "\n") + "\n"
	together, ok := parseText("name: a\n" + text)
	if ok && len(together) == 1 && yamlnode.Get(together[0], "name").Value == "a" && sameNode(withoutKeys(together[0], "name"), docs[0]) {
		return text
	}
	return encodeNode(docs[0])
}

// formatText formats a string, as a block if it has several lines.
func formatText(s, indent string) string {
	if strings.Contains(s, "\n") && fitsBlock(s) {
		return formatBlock(s, indent)
	}
	return formatString(s)
}

func fitsBlock(s string) bool {
	needsEscape := func(r rune) bool { return r != '\n' && r != '\t' && !strconv.IsGraphic(r) }
	return strings.TrimSpace(s) != "" && utf8.ValidString(s) && !strings.ContainsFunc(s, needsEscape)
}

// formatBlock formats a literal block without its last line end. Its key is indented two spaces less.
func formatBlock(s, indent string) string {
	header := "|"
	if s[0] <= ' ' {
		header += "2"
	}
	body, ended := strings.CutSuffix(s, "\n")
	switch {
	case !ended:
		header += "-"
	case strings.HasSuffix(body, "\n"):
		header += "+"
	}
	return header + "\n" + indentLines(body, indent)
}

var (
	plainText = regexp.MustCompile(`^[\pL\d/$_]([\pL\d !-~]*[\pL\d!-9;-~])?$`)
	plainWord = regexp.MustCompile(`^[\pL\d_./=@+-]+$`)
	// otherType matches null, booleans, numbers and dates. It includes those of YAML 1.1, which many tools read.
	otherType = regexp.MustCompile(`^(?i:null|true|false|y|n|yes|no|on|off|0[xob][\da-f_]+|[\d_]+(:\d+)*(\.[\d_]*)?(e[\d_+-]+)?|\d{4}-\d\d?-\d.*)$`)
)

// formatString formats a string on one line, in quotes if any reader of YAML could take it for something else.
func formatString(s string) string {
	if plainText.MatchString(s) && !otherType.MatchString(s) && !strings.Contains(s, ": ") && !strings.Contains(s, " #") {
		return s
	}
	return quote(s)
}

// formatWord formats a string inside { } or [ ].
func formatWord(s string) string {
	if plainWord.MatchString(s) {
		return formatString(s)
	}
	return quote(s)
}

func formatList(items []string) string {
	words := lists.Map(items, formatWord)
	return "[" + strings.Join(words, ", ") + "]"
}

func quote(s string) string {
	if !utf8.ValidString(s) {
		return "!!binary " + base64.StdEncoding.EncodeToString([]byte(s))
	}
	return strconv.Quote(s) // YAML has all of Go's escapes
}
