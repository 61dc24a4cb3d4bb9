package configs

import (
	"net/http"
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// configVariablesData is the variables of a layer, and what they are on a chosen server.
type configVariablesData struct {
	configHead
	Own     []page.Option // names and values, by name
	Server  string        // id of the chosen one
	Values  []patches.VariableValue
	Problem string // why they cannot be told
}

// ConfigVariables is the page of a layer's own variables, and of all that patches can use on a chosen server.
func (s *Site) ConfigVariables(r *http.Request) (page.View, error) {
	ctx := r.Context()
	h, err := s.layer(ctx, layerRef(r), "/variables")
	if err != nil {
		return page.View{}, err
	}

	d := configVariablesData{configHead: h, Server: h.chosenServer(r)}
	for name, value := range h.Layer.Variables {
		d.Own = append(d.Own, page.Option{Value: name, Name: value})
	}
	slices.SortFunc(d.Own, byValue)

	if d.Server != "" {
		if d.Values, err = s.Manager.Variables(ctx, d.Server); err != nil {
			d.Problem = page.NoticeOf(err).Text
		}
	}

	layer := h.cli()
	v := h.view(
		"", configVariablesPage(d),
		page.Command{What: "List them", CLI: "variable list " + layer, API: "GET " + h.api("")},
		page.Command{What: "Set one", CLI: "variable set " + layer + " NAME VALUE", API: "PUT " + h.api("/variables/NAME") + ` {"value": "…"}`},
		page.Command{What: "Take one away", CLI: "variable unset " + layer + " NAME", API: "POST " + h.api("/variables/NAME/remove") + ` {"why": "…"}`},
	)

	if d.Server != "" {
		v.Address = page.LayerPage(h.Ref, "/variables", url.Values{"server": {d.Server}})
	}
	v.Sheet = func() (page.Sheet, error) {
		out := page.Sheet{Name: "variables", Columns: []string{"name", "value", "set by"}}
		for _, value := range d.Values {
			out.Rows = append(out.Rows, []string{value.Name, value.Value, value.SetBy})
		}
		return out, nil
	}

	return v.Live(page.PartOf("config-head", h, configHeading), page.PartOf("config-own", d, configOwn), page.PartOf("config-values", d, configServerValues)), nil
}

func byValue(a, b page.Option) int {
	if a.Value < b.Value {
		return -1
	}
	if a.Value > b.Value {
		return 1
	}
	return 0
}
