package fleet

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Kind classifies an error. Package httpd maps it to an HTTP status, and package cli to an exit code.
type Kind string

// The kinds of error that users and clients can distinguish.
const (
	Invalid      Kind = "invalid"      // the request is wrong; say what to write instead
	NotFound     Kind = "not-found"    // no such thing
	Conflict     Kind = "conflict"     // a concurrent change won, or the object is busy
	Forbidden    Kind = "forbidden"    // authenticated, but not allowed
	Unauthorized Kind = "unauthorized" // not authenticated
	Exhausted    Kind = "exhausted"    // a budget is used up; it refills over time
	Unavailable  Kind = "unavailable"  // an external system does not answer; may be retried
	Refused      Kind = "refused"      // the request would do harm
	Internal     Kind = "internal"     // a bug in this program
)

// Error is an error for users: what went wrong, with which object, and what to do next.
type Error struct {
	Kind           Kind
	Text           string // "server db-1 has no cluster"
	Hint           string // "assign it first: talos-manager server assign db-1 --cluster prod"; may be empty
	SuggestedField string // request field that would make it succeed: "modernise"; may be empty
	Err            error  // cause; may be nil

	Cause     Cause           // machine-readable, with the remedies in Hint; may be empty
	Locations []PatchLocation // in patches, in the order of Text; may be empty
	Values    []string        // the rejected values: quoted strings and numbers in Text
	Ambiguity *Ambiguity      // the servers that a name in Text means; nil unless they are several

	text, hint Message // Error() and Hint, for redaction
}

func (e *Error) Error() string {
	switch {
	case e.Err == nil:
		return e.Text
	case e.Text == "":
		return e.Err.Error()
	}
	return e.Text + ": " + e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// Errorf returns an Error of the given kind. A %w verb wraps its operand, as in fmt.Errorf. The format is never
// redacted, so user input belongs in args.
func Errorf(kind Kind, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	e := &Error{Kind: kind, Values: quotedValues(err.Error(), args), text: markValues(format, args).orVerbatim(err.Error())}
	if _, several := err.(interface{ Unwrap() []error }); several || errors.Unwrap(err) != nil {
		e.Err = err
	} else {
		e.Text = err.Error()
	}
	return e
}

// quotedValues returns the args that are integers or appear quoted in text.
func quotedValues(text string, args []any) (all []string) {
	for _, arg := range args {
		v := fmt.Sprint(arg)
		_, number := arg.(int)
		if number || v != "" && strings.Contains(text, strconv.Quote(v)) {
			all = append(all, v)
		}
	}
	return all
}

// RejectedValuesOf returns the Values of every Error in err's chain.
func RejectedValuesOf(err error) (all []string) {
	for err != nil {
		e, ok := errors.AsType[*Error](err)
		if !ok {
			break
		}
		all, err = append(all, e.Values...), e.Err
	}
	return all
}

// WithHint returns a copy of e with the user's next step. A Remedy or Advice in args is also recorded in e.Cause.
func (e *Error) WithHint(format string, args ...any) *Error {
	advice, c := Advicef(format, args...), *e
	c.Hint, c.hint, c.Cause.Remedies = advice.Text, markValues(format, args), advice.Remedies
	return &c
}

// WithHintOf returns a copy of e with the hint and remedies of err.
func (e *Error) WithHintOf(err error) *Error {
	c := e.WithHint("%s", AdviceOf(err))
	c.hint = HintMessageOf(err)
	return c
}

// HintMessageOf is like HintOf, for use in another message.
func HintMessageOf(err error) Message {
	e := findError(err, func(e *Error) bool { return e.Hint != "" })
	return e.hint.orVerbatim(e.Hint)
}

// WithCause returns a copy of e with the given cause. It keeps the remedies of e's hint.
func (e *Error) WithCause(cause Cause) *Error {
	c := *e
	cause.Remedies = c.Cause.Remedies
	c.Cause = cause
	return &c
}

// WithSuggestedField returns a copy of e that names the request field that would make the request succeed.
func (e *Error) WithSuggestedField(field string) *Error {
	c := *e
	c.SuggestedField = field
	return &c
}

// SuggestedFieldOf returns the first SuggestedField in err's chain, or "".
func SuggestedFieldOf(err error) string {
	e := findError(err, func(e *Error) bool { return e.SuggestedField != "" })
	return e.SuggestedField
}

// findError returns the outermost Error in err's chain that satisfies match, or the zero Error.
func findError(err error, match func(*Error) bool) Error {
	for err != nil {
		e, ok := errors.AsType[*Error](err)
		if !ok {
			break
		}
		if match(e) {
			return *e
		}
		err = e.Err
	}
	return Error{}
}

// RedactError flattens err into one Error and passes all but our own wording through redact to remove secrets.
func RedactError(err error, redact func(string) string) Error {
	text := messageOf(err, err.Error())
	out := Error{Kind: KindOf(err), SuggestedField: SuggestedFieldOf(err), Ambiguity: AmbiguityOf(err)}
	out.text, out.hint = text.MapValues(redact), HintMessageOf(err).MapValues(redact)
	out.Text, out.Hint, out.Cause.Code = out.text.String(), out.hint.String(), CauseOf(err).Code
	for _, remedy := range AdviceOf(err).Remedies {
		if messageOf(remedy, remedy.Command).MapValues(redact).String() == remedy.Command { // a redacted command would not work
			out.Cause.Remedies = append(out.Cause.Remedies, remedy)
		}
	}
	for _, v := range RejectedValuesOf(err) {
		if redact(v) == v {
			out.Values = append(out.Values, v)
		}
	}
	for _, p := range LocationsOf(err) {
		p.Layer.Owner, p.Patch, p.Path = redact(p.Layer.Owner), redact(p.Patch), redact(p.Path)
		p.Reason = text.excerpt(p.Reason).MapValues(redact).String()
		out.Locations = append(out.Locations, p)
	}
	return out
}

// KindOf returns the kind of the outermost Error in err's chain, or Internal if there is none.
func KindOf(err error) Kind {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	return Internal
}
