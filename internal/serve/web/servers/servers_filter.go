package servers

import (
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// filterChip is an active filter condition and the URL that removes it.
type filterChip struct{ Name, Value, RemoveURL string }

func (d serversData) filterChips() []filterChip {
	f := d.Filter
	f.Page = 1
	label := func(all []page.Option, value string) string {
		if i := slices.IndexFunc(all, func(o page.Option) bool { return o.Value == value }); i >= 0 {
			return all[i].Name
		}
		return value
	}
	var out []filterChip
	for _, c := range []struct {
		name, value string
		field       *string
	}{
		{"Search", f.Search, &f.Search},
		{"State", records.StateFilterLabel(f.State), &f.State},
		{"Cluster", label(d.Clusters, f.Cluster), &f.Cluster},
		{"Role", label(records.RoleOptions(), f.Role), &f.Role},
		{"Location", page.FormatLocation(f.Location), &f.Location},
		{"Account", label(d.AccountOptions, f.Account), &f.Account},
		{"Problem", label(problemOptions(), f.Problem), &f.Problem},
	} {
		saved := *c.field
		if saved == "" {
			continue
		}
		*c.field = ""
		out = append(out, filterChip{c.name, c.value, f.URL()})
		*c.field = saved
	}

	if f.Missing {
		f.Missing = false
		out = append(out, filterChip{"Missing", "included", f.URL()})
	}
	return out
}

func problemOptions() []page.Option {
	return []page.Option{
		{Value: "", Name: "Any or none"},
		{Value: string(fleet.ProblemUUID), Name: "Invalid UUID"},
		{Value: string(fleet.ProblemGone), Name: "Missing or cancelled"},
		{Value: string(fleet.ProblemDraft), Name: "Draft"},
		{Value: string(fleet.ProblemConfig), Name: "Config or image drift"},
		{Value: string(fleet.ProblemReboot), Name: "Reboot pending"},
	}
}
