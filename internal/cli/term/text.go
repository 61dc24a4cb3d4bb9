package term

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxTextWidth is the width of descriptions. Terminals have 80 columns, and longer lines are hard to read.
const MaxTextWidth = 80

// StripControlChars replaces characters that a terminal would interpret. The text may come from servers or other users.
func StripControlChars(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\t':
			return ' '
		case r != '\n' && unicode.IsControl(r):
			return '?'
		}
		return r
	}, s)
}

// QuoteForShell quotes word if a shell would interpret it.
func QuoteForShell(word string) string {
	if word == "" || strings.ContainsAny(word, " \t\n'\"\\$`{}[]()<>|&;*?#~!") {
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return word
}

// WrapText breaks the lines of text at spaces, to fit width.
func WrapText(text string, width int) string { return WrapWords(text, width, strings.Fields) }

// WrapWords is like WrapText, but breaks only between the words that split returns.
func WrapWords(text string, width int, split func(string) []string) string {
	var lines []string
	for paragraph := range strings.SplitSeq(text, "\n") {
		line := ""
		for _, word := range split(paragraph) {
			if line != "" && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > width {
				lines, line = append(lines, line), ""
			}
			line = strings.TrimLeft(line+" "+word, " ")
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

// SplitKeepingCommands splits text into words, but treats a talos-manager command as one word. A command ends at the next
// unquoted punctuation.
func SplitKeepingCommands(text string) (words []string) {
	inside, quoted := false, false
	for _, word := range strings.Fields(text) {
		if inside {
			words[len(words)-1] += " " + word
		} else {
			words = append(words, word)
			inside = strings.TrimLeft(word, "(`") == "talos-manager"
		}
		quoted = quoted != (strings.Count(word, "'")%2 == 1)
		inside = inside && (quoted || !strings.ContainsAny(word[len(word)-1:], ".,;:)`"))
	}
	return words
}
