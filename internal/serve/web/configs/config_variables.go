package configs

import (
	"net/http"
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// configVariablesData holds a layer's variables and the values on the selected server.
type configVariablesData struct {
	layerInfo
	Own     []page.Option // sorted by name; Value is the name and Name the value
	Server  string        // id of the selected server
	Values  []patches.VariableValue
	Problem string // why Values could not be loaded
}

// LoadVariablesPage shows the layer's own variables and all variables available on the selected server.
func (s *Site) LoadVariablesPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	h, err := s.loadCheckedLayer(r, "/variables")
	if err != nil {
		return page.View{}, err
	}

	d := configVariablesData{layerInfo: h, Server: h.selectedServer(r)}
	for name, value := range h.Layer.Variables {
		d.Own = append(d.Own, page.Option{Value: name, Name: value})
	}
	slices.SortFunc(d.Own, compareByValue)

	if d.Server != "" {
		if d.Values, err = s.Manager.Variables(ctx, d.Server); err != nil {
			d.Problem = page.ErrorNotice(err).Text
		}
	}

	layer := h.cliRef()
	v := h.newView(
		"", configVariablesPage(d),
		page.Command{Label: "List them", CLI: "variable list " + layer, API: "GET " + h.apiPath("")},
		page.Command{Label: "Set one", CLI: "variable set " + layer + " NAME VALUE", API: "PUT " + h.apiPath("/variables/NAME") + ` {"value": "…"}`},
		page.Command{Label: "Unset one", CLI: "variable unset " + layer + " NAME", API: "POST " + h.apiPath("/variables/NAME/remove") + ` {"why": "…"}`},
	)

	if d.Server != "" {
		v.Address = page.LayerURL(h.Ref, "/variables", url.Values{"server": {d.Server}})
	}
	v.Sheet = func() (page.Sheet, error) {
		out := page.Sheet{Name: "variables", Columns: []string{"name", "value", "set by"}}
		for _, value := range d.Values {
			out.Rows = append(out.Rows, []string{value.Name, value.Value, value.SetBy})
		}
		return out, nil
	}

	return v.WithLiveParts(h.headerPart(), page.NewPart("config-own", d, ownVariables), page.NewPart("config-values", d, serverVariables)), nil
}

func compareByValue(a, b page.Option) int {
	if a.Value < b.Value {
		return -1
	}
	if a.Value > b.Value {
		return 1
	}
	return 0
}
