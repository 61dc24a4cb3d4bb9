package diff

import (
	"cmp"
	"index/suffixarray"
	"regexp"
	"strings"
	"unicode"
)

var wordPattern = regexp.MustCompile(`\w+`)

// redactWords takes one pass, however many words are secret.
func (r *Redactor) redactWords(text string) string {
	if len(r.words) == 0 {
		return text
	}
	return wordPattern.ReplaceAllStringFunc(text, func(word string) string { return cmp.Or(r.words[word], word) })
}

// redactPatterns first rules out all patterns in one pass, because each pattern needs a pass of its own.
func (r *Redactor) redactPatterns(text string) string {
	if len(r.patterns) == 0 {
		return text
	}
	squeezed := squeeze(text)
	if r.anyPattern.Replace(squeezed) == squeezed {
		return text
	}
	index := suffixarray.New([]byte(squeezed))
	for _, p := range r.patterns {
		if p.squeezed == "" || len(index.Lookup([]byte(p.squeezed), 1)) > 0 {
			text = p.secret.ReplaceAllLiteralString(text, p.label)
		}
	}
	return text
}

// squeeze removes all characters that a pattern allows between the words of a secret, including those of the escapes \n and \r.
func squeeze(text string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsSpace(c) || strings.ContainsRune(`#\nr`, c) {
			return -1
		}
		return c
	}, text)
}
