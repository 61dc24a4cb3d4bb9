package logs

import (
	"bytes"
	"time"

	"github.com/go-json-experiment/json/jsontext"
)

// parser converts what nodes send into stored lines. Talos sends a JSON object with msg, talos-time, talos-level, talos-service
// or the kernel's facility, the tags from the machine config, and the service's own fields (talos:
// internal/app/machined/pkg/runtime/logging). Any other input is stored as plain text. Each connection needs its own parser.
type parser struct {
	maxAge   time.Duration // older timestamps are implausible
	in       bytes.Buffer
	json     jsontext.Decoder
	previous time.Time // time of the previous line

	// The remaining fields describe the line that was parsed last.
	at                               time.Time
	nodeTag                          []byte // value of the tag "node"
	level, service                   []byte
	text, scratch, fields, fieldName []byte
	isKernel                         bool
}

const maxClockSkew = time.Minute // how far a node's clock may be ahead

// parse parses a line. The results are valid until the next call.
func (p *parser) parse(line []byte, now time.Time) {
	p.at, p.isKernel = time.Time{}, false
	p.nodeTag, p.level, p.service, p.text, p.fields = p.nodeTag[:0], p.level[:0], p.service[:0], p.text[:0], p.fields[:0]
	if !p.parseObject(line) {
		p.nodeTag, p.level, p.service, p.fields = p.nodeTag[:0], p.level[:0], p.service[:0], p.fields[:0]
		p.at, p.isKernel = time.Time{}, false
		p.text = append(p.text[:0], line...)
	}
	if p.at.After(now.Add(maxClockSkew)) || now.Sub(p.at) > p.maxAge {
		p.at = now
	}
	// Give lines with the same timestamp distinct times, in arrival order.
	if behind := p.previous.Sub(p.at); behind >= 0 && behind < time.Millisecond {
		p.at = p.previous.Add(1)
	}
	p.previous = p.at
}

// parseObject parses line as a JSON object with a message, and reports whether it is one.
func (p *parser) parseObject(line []byte) bool {
	if len(line) == 0 || line[0] != '{' {
		return false
	}
	p.in = *bytes.NewBuffer(line)
	p.json.Reset(&p.in, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if _, err := p.json.ReadToken(); err != nil {
		return false
	}
	hasMessage := false
	for p.json.PeekKind() == '"' {
		name, err := p.json.ReadValue()
		if err != nil {
			return false
		}
		p.fieldName = append(p.fieldName[:0], name...) // the next read overwrites name
		value, err := p.json.ReadValue()
		if err != nil {
			return false
		}
		hasMessage = p.parseField(value) || hasMessage
	}
	if end, err := p.json.ReadToken(); err != nil || end.Kind() != '}' {
		return false
	}
	return hasMessage && len(bytes.TrimSpace(p.json.UnreadBuffer())) == 0
}

// parseField stores the value of the field whose quoted name is in p.fieldName.
func (p *parser) parseField(value jsontext.Value) (isMessage bool) {
	if value.Kind() == '"' {
		switch string(p.fieldName) {
		case `"msg"`:
			p.text, _ = jsontext.AppendUnquote(p.text[:0], value)
			return true
		case `"talos-time"`:
			p.scratch, _ = jsontext.AppendUnquote(p.scratch[:0], value)
			p.at, _ = time.Parse(time.RFC3339Nano, string(p.scratch))
			return false
		case `"talos-level"`:
			p.level, _ = jsontext.AppendUnquote(p.level[:0], value)
			return false
		case `"talos-service"`:
			p.service, _ = jsontext.AppendUnquote(p.service[:0], value)
			return false
		case `"node"`:
			p.nodeTag, _ = jsontext.AppendUnquote(p.nodeTag[:0], value)
			return false
		case `"facility"`:
			p.isKernel = true
		}
	}
	switch string(p.fieldName) {
	case `"clock"`, `"seq"`: // kernel fields that duplicate the timestamp
		return false
	}

	p.fields = append(append(append(p.fields, ','), p.fieldName...), ':')
	if bytes.ContainsAny(value, "\\\t\r\n") { // Go escapes < and & as \u003c and \u0026, which a search would miss
		if plain, err := jsontext.AppendFormat(p.fields, value, jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true), jsontext.EscapeForHTML(false)); err == nil {
			p.fields = plain
			return false
		}
	}
	p.fields = append(p.fields, value...)
	return false
}

// appendRecord appends the parsed line to out in the stored format.
func (p *parser) appendRecord(out []byte) []byte {
	out = p.at.UTC().AppendFormat(out, timeLayout)
	service := p.service
	if p.isKernel && len(service) == 0 {
		service = []byte("kernel")
	}
	for _, w := range [][]byte{p.level, service} {
		out = append(out, ' ')
		if len(w) == 0 {
			out = append(out, emptyColumn...)
		}
		for _, b := range w {
			if b <= ' ' {
				b = '_'
			}
			out = append(out, b)
		}
	}

	out = append(out, ' ')
	text := bytes.TrimRight(p.text, "\r\n")
	start := len(out)
	out = append(out, text...)
	for i := start; i < len(out); i++ {
		if out[i] == '\n' {
			out[i] = escapedNewline
		}
	}
	switch {
	case len(p.fields) > 0:
		out = append(append(append(out, fieldsSeparator...), p.fields[1:]...), '}')
	case bytes.Contains(text, fieldsSeparator): // the text would be mistaken for fields
		out = append(append(out, fieldsSeparator...), '}')
	}
	return append(out, '\n')
}
