package fleet

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// Capitalize upper-cases the first letter of text, unless text starts with a name or an address. Errors, hints and step names are
// written in lower case.
func Capitalize(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	if size == 0 || startsWithName(text) {
		return text
	}
	return string(unicode.ToUpper(first)) + text[size:]
}

// startsWithName reports whether the first word of text is a program's name, or has characters that English words lack.
func startsWithName(text string) bool {
	word, _, _ := strings.Cut(text, " ")
	switch word = strings.TrimRight(word, ".,:;"); word {
	case "etcd", "kubectl", "talosctl":
		return true
	}
	return strings.ContainsAny(word, "0123456789-_./:=@")
}

// AsSentence capitalizes text and ends it with one period.
func AsSentence(text string) string {
	text = strings.TrimRight(strings.TrimSpace(text), ".")
	if text == "" {
		return ""
	}
	return Capitalize(text) + "."
}
