package home

import (
	"slices"
	"strings"
	"unicode"
)

// maxQueryWords limits the work of a search: each word is looked up among the servers.
const maxQueryWords = 6

// fillerWords are ignored, so that a query can be a sentence.
var fillerWords = []string{"a", "all", "an", "are", "cluster", "for", "is", "my", "node", "of", "please", "server", "the", "to", "what", "with"}

// powerVerbs are the words after which "on" is no filler.
var powerVerbs = []string{"power", "switch", "turn"}

// query is what a person typed into the search.
type query struct {
	text  string
	typed []string // its words, without filler words
	words []string // typed, in lower case

	mentionsNode bool // it has the filler word "node" or "server"
}

func parseQuery(text string) query {
	q := query{text: strings.Join(strings.Fields(text), " ")}
	all := strings.Fields(strings.TrimRight(q.text, "?"))
	isAboutPower := slices.ContainsFunc(all, func(w string) bool { return slices.Contains(powerVerbs, strings.ToLower(w)) })
	q.mentionsNode = slices.ContainsFunc(all, func(w string) bool { return strings.EqualFold(w, "node") || strings.EqualFold(w, "server") })
	q.typed = slices.DeleteFunc(slices.Clone(all), func(w string) bool {
		return slices.Contains(fillerWords, strings.ToLower(w)) || strings.EqualFold(w, "on") && !isAboutPower
	})
	if len(q.typed) == 0 {
		q.typed = all
	}
	q.typed = q.typed[:min(len(q.typed), maxQueryWords)]
	q.words = strings.Fields(strings.ToLower(strings.Join(q.typed, " ")))
	return q
}

// asksWhy reports whether the query asks for a cause.
func (q query) asksWhy() bool {
	return slices.Contains(q.words, "why") || slices.Contains(q.words, "wrong")
}

// rank returns how well h matches, or 0 if a word matches nothing. name is that of h's server or cluster, or "". A word may be any
// part of the name, but only the beginning of any other word.
func (q query) rank(h hit, name string) (rank int) {
	title := splitWords(strings.Replace(h.Title, name, "", 1))
	other := splitWords(h.Detail + " " + h.Keywords)
	name = strings.ToLower(name)
	for _, w := range q.words {
		startsWithWord := func(word string) bool { return strings.HasPrefix(word, w) }
		switch {
		case w == name:
			rank += 8
		case slices.ContainsFunc(title, startsWithWord):
			rank += 3
		case slices.ContainsFunc(other, startsWithWord):
			rank += 2
		case strings.Contains(name, w):
			rank++
		default:
			return 0
		}
	}
	if rank == len(q.words) { // only parts of the name: the query looks for the server or cluster itself
		return 0
	}
	return rank
}

// spellsOut reports whether the query consists of exactly the words of title, in any order.
func (q query) spellsOut(title string) bool {
	return slices.Equal(slices.Sorted(slices.Values(q.words)), slices.Sorted(slices.Values(parseQuery(title).words)))
}

// needsSynonym reports whether a word of the query is missing from h's title.
func (q query) needsSynonym(h hit) bool {
	return slices.ContainsFunc(q.words, func(w string) bool { return !strings.Contains(strings.ToLower(h.Title), w) })
}

// filter returns the hits that match, in their order.
func (q query) filter(all []hit) []hit {
	return slices.DeleteFunc(all, func(h hit) bool { return q.rank(h, "") == 0 })
}

func splitWords(text string) []string {
	return strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(",:…", r) })
}
