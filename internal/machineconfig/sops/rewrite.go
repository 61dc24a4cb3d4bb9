package sops

import (
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

var (
	yamlMetadata = regexp.MustCompile(`(?m)^["']?sops["']?:.*\n(?:[ \t].*\n?|\r?\n)*`)

	// ciphertextInText also matches what stands before a ciphertext: the dash of a list item, the header of a block, # or a quote.
	ciphertextInText = regexp.MustCompile(`(- +)?([>|]-\s+|[#"'])?(` + ciphertextSyntax + `)["']?`)
)

// removeMetadata removes the metadata from the text. The lines after it keep their numbers.
func (d *document) removeMetadata() (ok bool) {
	if d.root.Style == yaml.FlowStyle {
		return d.removeJSONMetadata()
	}
	at := yamlMetadata.FindStringIndex(d.text)
	if at == nil {
		return false
	}
	before, removed, after := d.text[:at[0]], d.text[at[0]:at[1]], d.text[at[1]:]
	if d.last && after == "" {
		d.text = before
	} else {
		d.text = before + "#" + lineBreaks(removed) + after // blank lines alone would extend a block that keeps its trailing ones
	}
	return true
}

// removeJSONMetadata expects the metadata in the last place, where sops writes it.
func (d *document) removeJSONMetadata() (ok bool) {
	at := strings.LastIndex(d.text, `"`+metadataKey+`"`)
	if at < 0 || !json.Valid([]byte("{"+d.text[at:])) {
		return false
	}
	before := strings.TrimRight(d.text[:at], ", \t\r\n")
	d.text = before + "}" + lineBreaks(d.text[len(before):])
	return true
}

func lineBreaks(text string) string { return strings.Repeat("\n", strings.Count(text, "\n")) }

// replaceCiphertexts replaces each ciphertext in the text, and reports whether it found all keys of values.
func (d *document) replaceCiphertexts(values map[string]value, decryptComment func(string) string) (ok bool) {
	found := map[string]bool{}
	d.text = ciphertextInText.ReplaceAllStringFunc(d.text, func(old string) string {
		match := ciphertextInText.FindStringSubmatch(old)
		dash, opening, ciphertext := match[1], match[2], match[3]
		v, isValue := values[ciphertext]
		switch {
		case opening == "#":
			return dash + "#" + decryptComment(ciphertext)
		case !isValue, v.kind == "comment" && dash == "":
			return old
		}

		found[ciphertext] = true
		if v.kind == "comment" { // sops stores a comment in a list as an item
			return "#" + v.text + lineBreaks(opening)
		}
		return dash + v.format(opening == `"` || opening == "'") + lineBreaks(opening)
	})
	return len(found) == len(values)
}

// format returns v on one line, as JSON or as YAML outside of brackets.
func (v value) format(asJSON bool) string {
	switch v.kind {
	case "bool":
		return strings.ToLower(v.text)
	case "int", "float":
		return strings.NewReplacer("+Inf", ".inf", "Inf", ".inf", "NaN", ".nan").Replace(v.text)
	case "time":
		if !asJSON {
			return v.text
		}
	}

	quoted := strconv.Quote(v.text) // YAML has all of Go's escapes, and JSON some
	if asJSON {
		if json.Valid([]byte(quoted)) {
			return quoted
		}
		text, _ := json.Marshal(v.text)
		return string(text)
	}
	// Quotes stay off where sops leaves them off, because they change the type of a ${variable}.
	if text, err := yaml.Marshal(v.text); err == nil && string(text) == v.text+"\n" {
		return v.text
	}
	return quoted
}
