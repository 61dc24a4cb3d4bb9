package servers

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// column is one that the table of servers can have, besides the name, which it always has.
type column struct {
	Name   string // in addresses and in the cookie
	Title  string
	Sort   string // what the store calls the order by it, "" if there is none
	Class  string // of its cells
	Chosen bool   // unless somebody chose otherwise
	text   func(records.ServerRow) string
}

// serverColumns are all columns, in their order.
func serverColumns() []column {
	return []column{
		{"state", "State", "state", "state", true, func(r records.ServerRow) string { return r.Status.Label }},
		{"power", "Power", "power", "short", true, func(r records.ServerRow) string { return page.PowerStatus(r.Power) }},
		{"product", "Product", "product", "product", true, func(r records.ServerRow) string { return r.Product }},
		{"location", "Location", "location", "short", true, func(r records.ServerRow) string { return r.Location }},
		{"address", "Address", "", "mono address", true, func(r records.ServerRow) string { return r.Address }},
		{"private", "Private network", "private", "private", false, func(r records.ServerRow) string { return r.PrivateIP }},
		{"cluster", "Cluster", "", "", true, func(r records.ServerRow) string { return r.Cluster }},
		{"role", "Role", "role", "short", true, func(r records.ServerRow) string { return string(r.Role) }},
		{"config", "Config", "", "", false, func(r records.ServerRow) string { return r.Config }},
		{"cores", "Cores", "cores", "number", false, func(r records.ServerRow) string { return page.SheetNumber(int64(r.Cores)) }},
		{"memory", "Memory", "memory", "number", false, func(r records.ServerRow) string { return page.SheetNumber(r.MemoryBytes) }},
		{"disks", "Disks", "disks", "number", false, func(r records.ServerRow) string { return page.SheetNumber(r.DiskBytes) }},
		{"uuid", "UUID", "", "mono wrap", false, func(r records.ServerRow) string { return r.UUID }},
		{"account", "Account", "", "", false, func(r records.ServerRow) string { return r.Account }},
		{"number", "Number", "", "mono", false, func(r records.ServerRow) string { return r.Number }},
		{"seen", "Listed", "seen", "short", false, func(r records.ServerRow) string { return page.SheetTime(r.Seen) }},
	}
}

// columnCookie keeps which columns somebody chose, as names between dots; it is no secret.
const columnCookie = "server-columns"

// columnsOf are the columns that a browser wants.
func columnsOf(r *http.Request) []column {
	wanted := map[string]bool{}
	c, err := r.Cookie(columnCookie)
	for name := range strings.SplitSeq(cookieValue(c), ".") {
		wanted[name] = true
	}
	return slices.DeleteFunc(serverColumns(), func(o column) bool {
		if err != nil {
			return !o.Chosen
		}
		return !wanted[o.Name]
	})
}

func cookieValue(c *http.Cookie) string {
	if c == nil {
		return ""
	}
	return c.Value
}

// ChooseColumns keeps which columns the table is to have.
func (s *Site) ChooseColumns(w http.ResponseWriter, r *http.Request) error {
	var names []string
	for _, c := range serverColumns() {
		if slices.Contains(r.PostForm["column"], c.Name) {
			names = append(names, c.Name)
		}
	}
	cookie := http.Cookie{Name: columnCookie, Value: strings.Join(names, "."), Path: "/", MaxAge: int((365 * 24 * time.Hour).Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if r.PostFormValue("usual") != "" {
		cookie.MaxAge = -1
	}
	http.SetCookie(w, &cookie)
	http.Redirect(w, r, page.SafeRedirectURL(r.PostFormValue("next")), http.StatusSeeOther)
	return nil
}

// ofFacts says that a column needs what the machine said of itself.
func (c column) ofFacts() bool {
	return c.Name == "cores" || c.Name == "memory" || c.Name == "disks" || c.Name == "uuid"
}
