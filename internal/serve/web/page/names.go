package page

import (
	"context"
	"slices"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// Names maps record ids to names.
type Names map[string]string

func (s *Site) ClusterNames(ctx context.Context) (Names, error) {
	return s.Store.ClusterNames(ctx)
}

// ServerNames returns the names of the given servers. Removed servers have no entry.
func (s *Site) ServerNames(ctx context.Context, ids []string) (Names, error) {
	return s.Store.ServerNames(ctx, slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == "" }))
}

func BuildOptions[T any](first []Option, all []T, convert func(T) Option) []Option {
	return slices.Concat(first, lists.Map(all, convert))
}

// WrapAtColons lets an address wrap after each colon. It adds no spaces, so the text can still be copied.
func WrapAtColons(address string) templ.Component {
	return templ.Raw(strings.ReplaceAll(templ.EscapeString(address), ":", ":<wbr>"))
}

func OptionNames(all []Option) Names {
	n := Names{}
	for _, o := range all {
		n[o.Value] = o.Name
	}
	return n
}

// OptionName returns the name of the option with the given value, or "".
func OptionName(all []Option, value string) string {
	for _, o := range all {
		if o.Value == value {
			return o.Name
		}
	}
	return ""
}

// JoinNonEmpty joins the non-empty words with " · ".
func JoinNonEmpty(words ...string) string {
	known := lists.Filter(words, func(w string) bool { return w != "" })
	return strings.Join(known, " · ")
}
