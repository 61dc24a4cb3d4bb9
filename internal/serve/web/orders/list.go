package orders

import (
	"net/http"
	"slices"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

type listData struct {
	Orders   []fleet.Order
	Clusters page.Names
}

// LoadListPage loads the orders that have not become nodes yet.
func (s *Site) LoadListPage(r *http.Request) (page.View, error) {
	all, err := s.Store.Orders(r.Context(), store.OrderFilter{Open: true})
	if err != nil {
		return page.View{}, err
	}
	d := listData{Orders: slices.DeleteFunc(all, func(o fleet.Order) bool { return !o.State.IsUnfinished() })}
	d.Clusters, err = s.ClusterNames(r.Context())
	list := page.NewPart("orders", d, ordersCard)
	return page.View{
		Title: "Orders", Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: page.OrdersPath,
		Body:  func([]fleet.LogLine) templ.Component { return listPage(list) },
		Parts: []page.Part{list}, ReloadOn: page.MatchTables("orders"),
		Commands: []page.Command{{Label: "List the open orders", CLI: "order list", API: "GET /api/v1/orders"}},
	}, err
}

// DropOrder gives up an order. It deletes no server.
func (s *Site) DropOrder(w http.ResponseWriter, r *http.Request) error {
	order, err := s.Cloud.DropOrder(r.Context(), access.Actor(r.Context()), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadListPage, err)
	}
	return s.RedirectDone(w, r, page.OrdersPath, "Cancelled the order for "+order.Name+".")
}

func describeOrder(o fleet.Order) string {
	switch o.State {
	case fleet.OrderWanted:
		return "No server exists yet."
	case fleet.OrderSent:
		return "Requested from Hetzner. The server may exist."
	}
	return "The server exists and is billed, but is not a node yet."
}

func orderTone(o fleet.Order) page.Tone {
	switch {
	case o.Problem == "":
		return page.Working
	case o.RetryAt.IsZero():
		return page.Broken
	}
	return page.Attention
}
