package servers

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// column is an optional column of the server table. The name column is always shown.
type column struct {
	Name    string // used in URLs and in the cookie
	Title   string
	Sort    string // the store's sort key; "" if not sortable
	Class   string // CSS class of the cells
	Default bool   // shown unless the user chose other columns
	text    func(records.ServerRow) string
}

// serverColumns returns all optional columns in display order.
func serverColumns() []column {
	return []column{
		{"state", "State", "state", "state", true, func(r records.ServerRow) string { return r.Status.Word }},
		{"power", "Power", "power", "short power", true, func(r records.ServerRow) string { return page.PowerTitle(r.Power) }},
		{"product", "Product", "product", "product", true, func(r records.ServerRow) string { return r.Product }},
		{"location", "Location", "location", "short location", true, func(r records.ServerRow) string { return r.Location }},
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
		{"number", "Number", "", "mono", false, func(r records.ServerRow) string { return r.ProviderID }},
		{"seen", "Listed", "seen", "short", false, func(r records.ServerRow) string { return page.SheetTime(r.Seen) }},
	}
}

// columnCookie stores the chosen columns as dot-separated names. It is not secret.
const columnCookie = "server-columns"

// visibleColumns returns the columns in the request's cookie, or the defaults. custom reports whether there is a cookie.
func visibleColumns(r *http.Request) (all []column, custom bool) {
	cookie, err := r.Cookie(columnCookie)
	if err != nil {
		return slices.DeleteFunc(serverColumns(), func(c column) bool { return !c.Default }), false
	}
	names := strings.Split(cookie.Value, ".")
	return slices.DeleteFunc(serverColumns(), func(c column) bool { return !slices.Contains(names, c.Name) }), true
}

// ChooseColumns stores the chosen columns in a cookie.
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

// needsFacts reports whether the column shows hardware facts.
func (c column) needsFacts() bool {
	return c.Name == "cores" || c.Name == "memory" || c.Name == "disks" || c.Name == "uuid"
}

// headerClass returns the CSS class of the column's header. It names the column, because narrow windows hide some.
func (c column) headerClass() string {
	if c.Class == "number" {
		return c.Class
	}
	return "column-" + c.Name
}
