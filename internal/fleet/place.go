package fleet

import (
	"fmt"
	"slices"
	"strings"
)

// LayerRef names a layer of patches.
type LayerRef struct {
	Scope Scope  `json:"Scope"`
	Owner string `json:"Owner"` // cluster, config or server, by name or id
	Role  Role   `json:"Role"`  // of ScopeRole
}

// String is what errors call the layer: "config base", "role worker of prod".
func (r LayerRef) String() string {
	if r.Scope == ScopeRole {
		return "role " + string(r.Role) + " of " + r.Owner
	}
	return string(r.Scope) + " " + r.Owner
}

// Place is a line of a patch, or of another text, that an error is about. The text of the error names it, too.
type Place struct {
	Layer  LayerRef `json:"Layer"` // its owner by name; of several servers, each with a patch of this name, without an owner
	Patch  string   `json:"Patch"` // "" in a text that is no patch of a layer
	Line   int      `json:"Line"`  // from 1; 0 if it is about all of the patch
	Column int      `json:"Column"`
	Path   string   `json:"Path"` // the field: "machine.network.hostname"; may be empty
	Why    string   `json:"Why"`  // what is wrong there
}

// String names the place as errors do: `config base, patch "all": line 5, column 14`.
func (p Place) String() string {
	if p.Patch != "" && p.Layer.Owner != "" {
		return p.Layer.String() + ", " + p.short()
	}
	return p.short()
}

// short is the place without the layer.
func (p Place) short() string {
	var words []string
	if p.Patch != "" {
		words = append(words, fmt.Sprintf("patch %q", p.Patch))
	}
	if p.Line > 0 && p.Column > 0 {
		words = append(words, fmt.Sprintf("line %d, column %d", p.Line, p.Column))
	} else if p.Line > 0 {
		words = append(words, fmt.Sprintf("line %d", p.Line))
	}
	return strings.Join(words, ": ")
}

// Find is where a text names the place, with its layer if that stands before it; false if it does not.
func (p Place) Find(text string) (from, to int, found bool) {
	short := p.short()
	if from = strings.Index(text, short); p.Patch == "" || from < 0 {
		return 0, 0, false
	}
	to = from + len(short)
	if layer := p.Layer.String() + ", "; from >= len(layer) && strings.EqualFold(text[from-len(layer):from], layer) {
		from -= len(layer)
	}
	return from, to, true
}

// At is the place as one of a patch.
func (p Place) At(layer LayerRef, patch string) Place {
	p.Layer, p.Patch = layer, patch
	return p
}

// Message is what is wrong there, with the field.
func (p Place) Message() string { return strings.TrimPrefix(p.Path+": "+p.Why, ": ") }

// ErrorAt is an error about a place, which its text begins with.
func ErrorAt(p Place) *Error {
	return Errorf(Invalid, "%s: %s", p, p.Message()).At(p)
}

// At returns e with the places that it is about, in the order of its text.
func (e *Error) At(places ...Place) *Error {
	c := *e
	c.Places = slices.Clone(places)
	return &c
}

// PlacesOf finds the places that err is about.
func PlacesOf(err error) []Place {
	e := find(err, func(e *Error) bool { return len(e.Places) > 0 })
	return e.Places
}
