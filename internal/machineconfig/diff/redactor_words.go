package diff

import (
	"index/suffixarray"
	"regexp"
	"strings"
	"unicode"
)

// secretWord is a secret that is replaced only as a whole word.
type secretWord struct {
	label          string
	keepInSentence bool
}

var (
	wordPattern  = regexp.MustCompile(`\w+`)
	ordinaryWord = regexp.MustCompile(`^([A-Za-z][a-z]{0,3}|secret)$`) // a longer word may be a password
)

// redactWords takes one pass, however many words are secret.
func (r *Redactor) redactWords(text string) string {
	if len(r.words) == 0 {
		return text
	}
	var out strings.Builder
	end := 0
	for _, at := range wordPattern.FindAllStringIndex(text, -1) {
		word, secret := r.words[text[at[0]:at[1]]]
		if secret && !(word.keepInSentence && isOwnWord(text[:at[0]], text[at[0]:at[1]], text[at[1]:])) {
			out.WriteString(text[end:at[0]] + word.label)
			end = at[1]
		}
	}
	return out.String() + text[end:]
}

// isOwnWord reports whether a word belongs to a sentence or to a placeholder. A value stands alone, in quotes or after a colon.
func isOwnWord(before, word, after string) bool {
	followsWord := len(before) > 1 && strings.HasSuffix(before, " ") && unicode.IsLetter(rune(before[len(before)-2]))
	precedesWord := len(after) > 1 && after[0] == ' ' && unicode.IsLetter(rune(after[1]))
	return followsWord || precedesWord || word == "secret" && strings.HasSuffix(before, "[")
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
