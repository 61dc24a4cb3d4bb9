package settings

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// leftoversData is the section of the accounts page on what costs money and belongs to nobody.
type leftoversData struct {
	client.Leftovers
	Shown bool
	Asked bool // the list costs several calls, so it is read only on request
}

func (s *Site) loadLeftovers(r *http.Request, accounts []fleet.Account) (d leftoversData, err error) {
	isCloud := func(a fleet.Account) bool { return a.Provider == fleet.HetznerCloud }
	if !slices.ContainsFunc(accounts, isCloud) || !page.MayAnywhere(r.Context(), "list-leftovers") {
		return d, nil
	}
	if d.Shown, d.Asked = true, page.WantsFreshQuery(r); d.Asked {
		d.Leftovers, err = s.Orphans.List(r.Context(), client.LeftoverFilter{})
	}
	return d, err
}

func leftoverURL(l client.Leftover, action string) string {
	return "/accounts/" + l.Account.ID + "/leftovers/" + url.PathEscape(l.ID) + "/" + action
}

func describeLeftover(l client.Leftover) string {
	switch l.Kind {
	case client.UnknownServer:
		return "The manager created this server, but has no order for it. It may be a running node."
	case client.IdleServer:
		return "The manager created this server, and it is not in a cluster."
	}
	if l.Deletable && !l.MayBeInUse {
		return "A cluster of this manager left it."
	}
	return fleet.AsSentence(l.Next)
}

func leftoverFacts(l client.Leftover) string {
	kind, price := strings.NewReplacer("-ip", " IP", "-", " ").Replace(l.Kind), ""
	if l.IsServer() {
		kind = "server"
	}
	if l.Net != "" {
		price = l.Net + " " + l.Currency + " net per month"
	}
	return page.JoinNonEmpty(kind, l.Detail, l.Location, "account "+l.Account.Name, price)
}

// TakeOverLeftover gives a server its order back.
func (s *Site) TakeOverLeftover(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	v, err := s.Orphans.Adopt(ctx, access.Actor(ctx), r.PathValue("ref"), r.PathValue("id"), client.LeftoverConsent{Name: r.PostFormValue("name")})
	if err != nil {
		return s.RejectForm(w, r, s.LoadAccountsPage, err)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, "Adopted "+v.Name+". The server was not modified.")
}
