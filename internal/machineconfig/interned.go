package machineconfig

import (
	"strings"
	"unique"
)

// internedText is a text split into chunks, each stored once for all texts that contain it. The machine configs of a cluster
// differ in only a few lines.
type internedText []unique.Handle[string]

// minChunkBytes is the size above which a field gets its own chunk.
const minChunkBytes = 100

// internText splits a text between documents, and around each long field of a document or of machine: and cluster:. A line that
// no other text has then affects only its own chunk.
func internText(whole []byte) internedText {
	text := string(whole) // the only full copy; unique copies the substrings it retains
	out := make(internedText, 0, 32)
	begin, field := 0, 0 // start of the uncut text, and of its last field
	cut := func(at int) {
		if at > begin {
			out = append(out, unique.Make(text[begin:at]))
			begin = at
		}
	}
	for at := 0; at < len(text); {
		if end := strings.IndexByte(text[at:], '\n'); end >= 0 {
			at += end + 1
		} else {
			at = len(text)
		}
		next := text[at:]
		if len(next) > 0 && strings.HasPrefix(next, "     ") {
			continue // the field continues
		}
		if at-field > minChunkBytes {
			cut(field)
			cut(at)
		} else if strings.HasPrefix(next, "---") {
			cut(at)
		}
		field = at
	}
	cut(len(text))
	return out
}

func (t internedText) text() []byte {
	n := 0
	for _, section := range t {
		n += len(section.Value())
	}
	text := make([]byte, 0, n)
	for _, section := range t {
		text = append(text, section.Value()...)
	}
	return text
}
