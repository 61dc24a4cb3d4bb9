package servers

import (
	"cmp"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func describePrice(t actionTarget) actionData {
	call := formatServerCall("PATCH", "", t.Server, map[string]any{"monthlyPrice": "39.90"})
	return actionData{
		Name: "price", Title: "Set the price of " + t.Name, Button: "Save price",
		Summary: "Only Cloud servers get their price from Hetzner.",
		Fields: page.TextField(page.Field{
			Form: "price", Name: "monthlyPrice", Label: "Monthly price", Value: t.MonthlyPrice,
			Hint: "Net, including its addresses: 39.90 or 45 USD. Default currency: EUR. Leave it empty if it is unknown.",
		}),
		Steps:   []string{"The price is included in the monthly cost. Nothing on the server changes."},
		Command: serverCommand("Set its price", t.Server, "price", "39.90", call),
	}
}

// SetServerPrice sets or clears the monthly price of a server.
func (s *Site) SetServerPrice(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	v, err := s.Manager.SetServerPrice(ctx, access.Actor(ctx), r.PathValue("ref"), r.PostFormValue("monthlyPrice"))
	if err != nil {
		return s.RejectForm(w, r, s.actionLoader(describePrice), err)
	}
	next := "/cost" // it links to the next server without a price
	if v.Assignment.Assigned() {
		next = "/clusters/" + v.Assignment.ClusterID + "/cost"
	}
	return s.RedirectDone(w, r, next, "The monthly price of "+v.Name+" is "+cmp.Or(v.MonthlyPrice, "unknown"))
}
