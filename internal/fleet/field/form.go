package field

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ReadForm returns a new T with the values of form, without surrounding spaces. Fields that form lacks stay zero, or nil.
// It checks the tag "enum", as huma does for REST.
func ReadForm[T any](form url.Values) (T, error) {
	var request T
	for _, f := range Of(&request) {
		if f.FormName() == "" || !form.Has(f.FormName()) {
			continue
		}

		text := strings.TrimSpace(form.Get(f.FormName()))
		if text != "" && f.Tag.Get("enum") != "" && !slices.Contains(f.Values, text) {
			return request, fleet.Errorf(fleet.Invalid, "unknown %s %q", cmp.Or(f.Label, f.Name), text).WithHint("use one of %s", strings.Join(f.Values, ", "))
		}
		if err := f.SetText(text); err != nil {
			return request, err
		}
	}
	return request, nil
}
