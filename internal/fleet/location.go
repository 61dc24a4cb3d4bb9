package fleet

import (
	"slices"
	"strings"
)

// LayerRef names a layer of patches.
type LayerRef struct {
	Scope Scope  `json:"Scope"`
	Owner string `json:"Owner"` // cluster, config or server, by name or id
	Role  Role   `json:"Role"`  // for ScopeRole
}

// String returns the layer's name as used in errors: "config base", "role worker of prod".
func (r LayerRef) String() string { return r.message().String() }

func (r LayerRef) message() Message {
	if r.Scope == ScopeRole {
		return "role " + Message(r.Role) + " of " + Verbatim(r.Owner)
	}
	return Message(r.Scope) + " " + Verbatim(r.Owner)
}

// PatchLocation is the position in a patch, or in another text, that an error refers to. The error's text also names it.
type PatchLocation struct {
	Layer  LayerRef `json:"Layer"` // Owner is a name; empty if several servers each have a patch of this name
	Patch  string   `json:"Patch"` // "" if the text is not a patch of a layer
	Line   int      `json:"Line"`  // from 1; 0 for the whole patch
	Column int      `json:"Column"`
	Path   string   `json:"Path"` // the field: "machine.network.hostname"; may be empty
	Reason string   `json:"Why"`  // what is wrong there
}

// String formats the location as errors do: `config base, patch "all": line 5, column 14`.
func (p PatchLocation) String() string { return p.message().String() }

func (p PatchLocation) message() Message {
	if p.Patch != "" && p.Layer.Owner != "" {
		return p.Layer.message() + ", " + p.formatWithoutLayer()
	}
	return p.formatWithoutLayer()
}

func (p PatchLocation) formatWithoutLayer() Message {
	var words []Message
	if p.Patch != "" {
		words = append(words, Messagef("patch %q", p.Patch))
	}
	if p.Line > 0 && p.Column > 0 {
		words = append(words, Messagef("line %d, column %d", p.Line, p.Column))
	} else if p.Line > 0 {
		words = append(words, Messagef("line %d", p.Line))
	}
	return JoinMessages(words, ": ")
}

// FindIn returns the byte range in which text mentions the location, including a layer name just before it.
func (p PatchLocation) FindIn(text string) (from, to int, found bool) {
	short := p.formatWithoutLayer().String()
	if from = strings.Index(text, short); p.Patch == "" || from < 0 {
		return 0, 0, false
	}
	to = from + len(short)
	if layer := p.Layer.String() + ", "; from >= len(layer) && strings.EqualFold(text[from-len(layer):from], layer) {
		from -= len(layer)
	}
	return from, to, true
}

// InPatch returns p with its layer and patch set.
func (p PatchLocation) InPatch(layer LayerRef, patch string) PatchLocation {
	p.Layer, p.Patch = layer, patch
	return p
}

// Message returns the reason, prefixed with the field's path.
func (p PatchLocation) Message() string { return strings.TrimPrefix(p.Path+": "+p.Reason, ": ") }

// ErrorAt returns an Invalid error whose text begins with the location p.
func ErrorAt(p PatchLocation) *Error { return MessageAt(p, Verbatim(p.Reason)) }

// MessageAt is like ErrorAt for a reason in our own wording.
func MessageAt(p PatchLocation, reason Message) *Error {
	if p.Reason = reason.String(); p.Path != "" {
		reason = Messagef("%s: %s", p.Path, reason)
	}
	return Errorf(Invalid, "%s: %s", p, reason).WithLocations(p)
}

// WithLocations returns a copy of e with the locations that it refers to, in the order of its text.
func (e *Error) WithLocations(locations ...PatchLocation) *Error {
	c := *e
	c.Locations = slices.Clone(locations)
	return &c
}

// LocationsOf returns the Locations of the outermost Error in err's chain that has any.
func LocationsOf(err error) []PatchLocation {
	e := findError(err, func(e *Error) bool { return len(e.Locations) > 0 })
	return e.Locations
}
