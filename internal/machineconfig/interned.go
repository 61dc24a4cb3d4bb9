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
	cut := func(pos int) {
		if pos > begin {
			out = append(out, unique.Make(text[begin:pos]))
			begin = pos
		}
	}
	for pos := 0; pos < len(text); {
		if end := strings.IndexByte(text[pos:], '\n'); end >= 0 {
			pos += end + 1
		} else {
			pos = len(text)
		}
		next := text[pos:]
		if len(next) > 0 && strings.HasPrefix(next, "     ") {
			continue // the field continues
		}
		if pos-field > minChunkBytes {
			cut(field)
			cut(pos)
		} else if strings.HasPrefix(next, "---") {
			cut(pos)
		}
		field = pos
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
