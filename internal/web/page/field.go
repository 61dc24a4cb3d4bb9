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

// Field is a field of a form.
type Field struct {
	Form, Name, Label string
	Value             string // what it stands at; what was typed into a refused form wins
	Hint              string
	Placeholder       string
	Kind              string // of an input; "" is text
	Required          bool
	Options           []Option
}

type Option struct {
	Value string `json:"Value"`
	Name  string `json:"Name"`
}

func (f Field) ID() string { return f.Form + "-" + f.Name }

func (f Field) kind() string {
	if f.Kind == "" {
		return "text"
	}
	return f.Kind
}

func (f Field) autocomplete() string {
	if f.Kind == "password" {
		return "new-password"
	}
	return "off"
}

// problem is what is wrong with a field: what its form was refused for, if that is about it.
func (f Field) problem(ctx context.Context) (Notice, bool) { return problemAt(ctx, f.ID()) }

func problemAt(ctx context.Context, id string) (Notice, bool) {
	n, there := NoticeFrom(ctx)
	return n, there && n.Field == id
}

// describedBy names what is said of a field under it.
func (f Field) describedBy(ctx context.Context) string {
	var ids []string
	if f.Hint != "" {
		ids = append(ids, f.ID()+"-hint")
	}
	if _, wrong := f.problem(ctx); wrong {
		ids = append(ids, f.ID()+"-problem")
	}
	return strings.Join(ids, " ")
}

// fieldOf finds the field that a refusal is about, as the id that it has on the page: that with the value which is wrong, or with the
// longest part of it.
func fieldOf(form url.Values, why error) string {
	id := form.Get("form")
	if id == "" || len(fleet.LocationsOf(why)) > 0 { // a place in a patch is shown by the editor
		return ""
	}
	if errors.Is(why, errNotTyped) {
		return id + "-confirm"
	}
	best, found := 0, ""
	for _, name := range slices.Sorted(maps.Keys(form)) {
		if slices.Contains([]string{"form", "base", "do", "of", "next", "back", "confirm"}, name) {
			continue
		}
		if score := blames(fleet.ValuesOf(why), form.Get(name)); score > best {
			best, found = score, id+"-"+name
		}
	}
	return found
}

// blames says how surely a refusal of some values is about a field with this one; 0: it is not.
func blames(refused []string, value string) (score int) {
	for _, v := range refused {
		if strings.Contains(value, v) {
			score = max(score, 2*len(v))
		}
		if value == v {
			score++
		}
	}
	return score
}
