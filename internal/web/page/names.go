package page

import (
	"context"
	"slices"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Names are what records are called, by id.
type Names map[string]string

// ClusterNames reads what the clusters are called.
func (s *Site) ClusterNames(ctx context.Context) (Names, error) {
	return s.Store.ClusterNames(ctx)
}

// ServerNames reads what these servers are called; one that was removed has no name.
func (s *Site) ServerNames(ctx context.Context, ids ...string) (Names, error) {
	return s.Store.ServerNames(ctx, slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == "" })...)
}

func Options[T any](first []Option, all []T, convert func(T) Option) []Option {
	out := append([]Option(nil), first...)
	for _, v := range all {
		out = append(out, convert(v))
	}
	return out
}

// Some names the first of many, and says how many more there are.
func Some(names []string, most int) string { return fleet.JoinTruncated(names, most) }

// Breakable is an address that may break after a colon, without a space that a copy of it would hold.
func Breakable(address string) templ.Component {
	return templ.Raw(strings.ReplaceAll(templ.EscapeString(address), ":", ":<wbr>"))
}

func NamesOf(all []Option) Names {
	n := Names{}
	for _, o := range all {
		n[o.Value] = o.Name
	}
	return n
}

// NameOf is what the option with a value is called, "" if there is none.
func NameOf(all []Option, value string) string {
	for _, o := range all {
		if o.Value == value {
			return o.Name
		}
	}
	return ""
}

// Joined puts what is known behind one another.
func Joined(words ...string) string {
	var known []string
	for _, w := range words {
		if w != "" {
			known = append(known, w)
		}
	}
	return strings.Join(known, " · ")
}
