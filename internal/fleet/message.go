package fleet

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// Message is text that keeps our own wording apart from the values in it, so that redaction changes only the values. A constant is
// all wording, and messages can be joined with +. Never convert input to a Message: use Messagef or Verbatim.
// Only String returns readable text.
type Message string

// valueMark encloses each value of a Message. Values are quoted, so they cannot contain it.
const valueMark = "\x00"

// Verbatim returns a Message that is one value, such as user input or an error from Talos.
func Verbatim(text string) Message {
	if text == "" {
		return ""
	}
	return Message(valueMark + strconv.Quote(text) + valueMark)
}

var formatVerb = regexp.MustCompile(`%[-+# 0-9.]*[a-zA-Z]`)

// Messagef is like fmt.Sprintf for a constant format. Arguments are values, but a Message, Error or Remedy keeps its wording.
func Messagef(format string, args ...any) Message {
	return markValues(format, args).orVerbatim(fmt.Sprintf(format, args...))
}

// JoinMessages is like strings.Join.
func JoinMessages(messages []Message, separator Message) (out Message) {
	for i, m := range messages {
		if i > 0 {
			out += separator
		}
		out += m
	}
	return out
}

// markValues handles simple formats only. Callers check its result with orVerbatim.
func markValues(format string, args []any) Message {
	return Message(formatVerb.ReplaceAllStringFunc(format, func(verb string) string {
		if len(args) == 0 {
			return verb
		}
		arg := args[0]
		args = args[1:]
		return string(messageOf(arg, fmt.Sprintf(strings.Replace(verb, "w", "v", 1), arg)))
	}))
}

// messageOf returns text, which is the formatted v, with the wording that v is known to have.
func messageOf(v any, text string) Message {
	var known Message
	switch v := v.(type) {
	case Message:
		known = v
	case interface{ message() Message }:
		known = v.message()
	case Remedy:
		known = Message("talos-manager " + v.Action)
	case error:
		if e, _ := errors.AsType[*Error](v); e != nil {
			known = e.text
		}
	}
	before, after, found := strings.Cut(text, known.String())
	if !found {
		return Verbatim(text)
	}
	return Verbatim(before) + known + Verbatim(after)
}

// orVerbatim returns m if it reads as text. Otherwise it fails closed: all of text is a value.
func (m Message) orVerbatim(text string) Message {
	if m.String() != text {
		return Verbatim(text)
	}
	return m
}

// parts returns the wording at even indexes, and the values between it.
func (m Message) parts() []string {
	parts := strings.Split(string(m), valueMark)
	for i := 1; i < len(parts); i += 2 {
		parts[i], _ = strconv.Unquote(parts[i]) // Verbatim has quoted it
	}
	return parts
}

func (m Message) String() string { return strings.Join(m.parts(), "") }

// MapValues passes the values through f. Values with only punctuation between them go together, because a secret may span them.
func (m Message) MapValues(f func(string) string) (out Message) {
	value := ""
	for i, part := range m.parts() {
		if i%2 == 1 || !strings.ContainsFunc(part, unicode.IsLetter) {
			value += part
			continue
		}
		out, value = out+Verbatim(f(value))+Message(part), ""
	}
	return out + Verbatim(f(value))
}

// excerpt returns the section of m that reads as text. Unless there is exactly one, all of text is a value.
func (m Message) excerpt(text string) (out Message) {
	whole := m.String()
	if strings.Count(whole, text) != 1 {
		return Verbatim(text)
	}
	start := strings.Index(whole, text)
	for i, part := range m.parts() {
		clamp := func(offset int) int { return min(max(offset, 0), len(part)) }
		if section := part[clamp(start):clamp(start+len(text))]; i%2 == 1 {
			out += Verbatim(section)
		} else {
			out += Message(section)
		}
		start -= len(part)
	}
	return out
}
