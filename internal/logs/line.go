// Package logs receives what nodes log, keeps it on disk and finds it again.
//
//	nodes --TCP, UDP--> Receiver --whose is it?--> Store --each second--> DIR/NODE/*.zst
//	                                                 |                         |
//	                                              Follow                    Search
//
// A line is kept before anybody reads it: who reads slowly misses lines, and is told how many. Nothing here waits for a disk while it receives:
// what does not fit into memory meanwhile is dropped and counted. It refuses lines of senders that are no nodes of ours, unless it is told to take
// them.
package logs

import (
	"bytes"
	"regexp"
	"time"
)

// Line is one line of a log.
type Line struct {
	At      time.Time // as the node says; when it came, if that cannot be
	Node    string    // see Key
	Service string    // kubelet, kernel, ext-tailscale; "" if it does not say
	Level   string    // debug, info, warn, error, and worse ones; "" if it does not say
	Text    string
	Fields  string // an object of JSON with what else it said, "" for nothing
}

// ID names a line for ever. In their order lines are as old as they say; the lines of one moment are in the order of their nodes.
func (l *Line) ID() string { return l.At.UTC().Format(timeForm) + idMark + l.Node }

const idMark = "~"

// A line is kept as "TIME LEVEL SERVICE TEXT", a tab and the fields, so that zstdcat and grep can read it, too. A text of several lines has
// vertical tabs between them.
const (
	timeForm  = "2006-01-02T15:04:05.000000000Z" // as long for every time, so that texts compare as times do
	noWord    = "-"
	lineBreak = '\v'
)

// record are the parts of a kept line, without copies.
type record struct {
	at, level, service, rest []byte // rest is the text and the fields
}

// cutRecord finds the parts of a kept line; ok is false for what is none.
func cutRecord(line []byte) (r record, ok bool) {
	if len(line) <= len(timeForm) {
		return r, false
	}
	var rest []byte
	r.at, rest = line[:len(timeForm)], line[len(timeForm)+1:]
	r.level, rest, ok = bytes.Cut(rest, space)
	if !ok {
		return r, false
	}
	r.service, r.rest, ok = bytes.Cut(rest, space)
	return r, ok
}

var (
	space      = []byte(" ")
	fieldsMark = []byte("\t{")
)

// line copies the parts.
func (r record) line(node string) Line {
	l := Line{Node: node, Level: word(r.level), Service: word(r.service)}
	l.At, _ = time.Parse(timeForm, string(r.at))
	text := r.rest
	if i := bytes.LastIndex(text, fieldsMark); i >= 0 {
		text, l.Fields = text[:i], string(text[i+1:])
	}
	if l.Fields == "{}" {
		l.Fields = ""
	}
	if bytes.IndexByte(text, '\x1b') >= 0 {
		text = colours.ReplaceAll(text, nil)
	}
	l.Text = string(bytes.ReplaceAll(text, []byte{lineBreak}, []byte{'\n'}))
	return l
}

// colours are the escape sequences with which Talos' controllers colour their levels.
var colours = regexp.MustCompile("\x1b\\[[0-9;]*m")

func word(text []byte) string {
	if string(text) == noWord {
		return ""
	}
	return string(text)
}
