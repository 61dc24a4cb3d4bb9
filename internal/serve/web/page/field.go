package page

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Field describes a form field.
type Field struct {
	Form, Name, Label string
	Value             string // current value; input from a rejected form overrides it
	Hint              string
	Placeholder       string
	InputType         string // "" means text
	Autocomplete      string // "" means off, or new-password for a password
	Required          bool
	Options           []Option
}

type Option struct {
	Value string `json:"Value"`
	Name  string `json:"Name"`
}

func (f Field) ID() string { return f.Form + "-" + f.Name }

func (f Field) inputType() string {
	if f.InputType == "" {
		return "text"
	}
	return f.InputType
}

func (f Field) autocomplete() string {
	if f.Autocomplete != "" {
		return f.Autocomplete
	}
	if f.InputType == "password" {
		return "new-password"
	}
	return "off"
}

// errorNotice returns the notice of the rejected form if it concerns this field.
func (f Field) errorNotice(ctx context.Context) (Notice, bool) { return noticeForField(ctx, f.ID()) }

func noticeForField(ctx context.Context, id string) (Notice, bool) {
	n, ok := NoticeFrom(ctx)
	return n, ok && n.Field == id
}

// describedBy returns the field's aria-describedby value: the ids of its hint and its error.
func (f Field) describedBy(ctx context.Context) string {
	var ids []string
	if f.Hint != "" {
		ids = append(ids, f.ID()+"-hint")
	}
	if _, invalid := f.errorNotice(ctx); invalid {
		ids = append(ids, f.ID()+"-problem")
	}
	return strings.Join(ids, " ")
}

type fieldError struct {
	error
	name string
}

func (e fieldError) Unwrap() error { return e.error }

// AtField makes RejectForm show err at the named field. Other errors appear at the field whose value they quote.
func AtField(name string, err error) error { return fieldError{err, name} }

// findInvalidField returns the element id of the field that an error concerns, or "". It picks the field that contains the
// longest of the rejected values.
func findInvalidField(form url.Values, err error) string {
	id := form.Get("form")
	if id == "" || len(fleet.LocationsOf(err)) > 0 { // the editor shows errors in patches
		return ""
	}
	if e, ok := errors.AsType[fieldError](err); ok {
		return id + "-" + e.name
	}
	if errors.Is(err, errNotConfirmed) {
		return id + "-confirm"
	}
	best, found := 0, ""
	for _, name := range slices.Sorted(maps.Keys(form)) {
		if slices.Contains([]string{"form", "base", "do", "of", "next", "back", "confirm"}, name) {
			continue
		}
		for _, value := range form[name] {
			if score := matchScore(fleet.RejectedValuesOf(err), value); score > best {
				best, found = score, id+"-"+name
			}
		}
	}
	return found
}

// matchScore rates how well a field's value matches the rejected values. Zero means no match.
func matchScore(rejected []string, value string) (score int) {
	for _, v := range rejected {
		if strings.Contains(value, v) {
			score = max(score, 2*len(v))
		}
		if value == v {
			score++
		}
	}
	return score
}
