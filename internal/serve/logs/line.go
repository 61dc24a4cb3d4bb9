// Package logs receives the logs of nodes, stores them on disk and searches them.
//
//	nodes --TCP, UDP--> Receiver --identify node--> Store --each second--> DIR/NODE/*.zst
//	                                                  |                        |
//	                                                Follow                   Search
//
// Storing a line comes before delivering it: a slow follower misses lines and learns how many. Receiving never waits for the
// disk: lines that do not fit into memory are dropped and counted. Lines from senders that are not our nodes are rejected,
// unless Receiver.AllowFrom includes them.
package logs

import (
	"bytes"
	"regexp"
	"time"
)

// Line is one line of a log.
type Line struct {
	At      time.Time // the node's timestamp, or the arrival time if that is implausible
	Node    string    // see NodeKey
	Service string    // kubelet, kernel, ext-tailscale; "" if unknown
	Level   string    // debug, info, warn, error or above; "" if unknown
	Text    string
	Fields  string // remaining fields as a JSON object, or ""
}

// ID returns a stable identifier of the line. IDs sort by time, then by node.
func (l *Line) ID() string { return l.At.UTC().Format(timeLayout) + idSeparator + l.Node }

const idSeparator = "~"

// A line is stored as "TIME LEVEL SERVICE TEXT", a tab and the fields, so that zstdcat and grep can read it. Newlines in the
// text become vertical tabs.
const (
	timeLayout     = "2006-01-02T15:04:05.000000000Z" // fixed width, so that strings sort like times
	emptyColumn    = "-"
	escapedNewline = '\v'
)

// record holds the parts of a stored line without copying them.
type record struct {
	at, level, service, rest []byte // rest is the text and the fields
}

func parseRecord(line []byte) (r record, ok bool) {
	if len(line) <= len(timeLayout) {
		return r, false
	}
	var rest []byte
	r.at, rest = line[:len(timeLayout)], line[len(timeLayout)+1:]
	r.level, rest, ok = bytes.Cut(rest, space)
	if !ok {
		return r, false
	}
	r.service, r.rest, ok = bytes.Cut(rest, space)
	return r, ok
}

var (
	space           = []byte(" ")
	fieldsSeparator = []byte("\t{")
)

// toLine copies the record into a Line.
func (r record) toLine(node string) Line {
	l := Line{Node: node, Level: parseColumn(r.level), Service: parseColumn(r.service)}
	l.At, _ = time.Parse(timeLayout, string(r.at))
	text := r.rest
	if i := bytes.LastIndex(text, fieldsSeparator); i >= 0 {
		text, l.Fields = text[:i], string(text[i+1:])
	}
	if l.Fields == "{}" {
		l.Fields = ""
	}
	if bytes.IndexByte(text, '\x1b') >= 0 {
		text = colorEscapes.ReplaceAll(text, nil)
	}
	l.Text = string(bytes.ReplaceAll(text, []byte{escapedNewline}, []byte{'\n'}))
	return l
}

// colorEscapes matches the ANSI sequences that Talos' controllers put around their levels.
var colorEscapes = regexp.MustCompile("\x1b\\[[0-9;]*m")

func parseColumn(text []byte) string {
	if string(text) == emptyColumn {
		return ""
	}
	return string(text)
}
