package web

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// movedPages maps the addresses of earlier releases to the pages that have their content now. Bookmarks and old alerts use them.
var movedPages = map[string]string{
	"/install/chosen": "/install",
	"/install/disks":  "/install/plan",
	"/install/boot":   "/install/plan",

	"/clusters/{ref}/health":    "/clusters/{ref}",
	"/clusters/{ref}/nodes":     "/clusters/{ref}",
	"/clusters/{ref}/rollouts":  "/clusters/{ref}/settings",
	"/clusters/{ref}/secrets":   "/clusters/{ref}/access#cluster-secrets",
	"/clusters/{ref}/versions":  "/clusters/{ref}/settings#cluster-versions",
	"/servers/{ref}/destroy":    "/servers/{ref}/remove-node?then=delete",
	"/servers/{ref}/leave":      "/servers/{ref}/remove-node?then=keep",
	"/servers/{ref}/inside":     "/servers/{ref}/services",
	"/servers/{ref}/operations": "/servers/{ref}/history",
}

// redirectMoved returns a handler that redirects to the pattern target, with the request's {ref} and query.
func redirectMoved(target string) page.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		to, fragment, hasFragment := strings.Cut(strings.Replace(target, "{ref}", url.PathEscape(r.PathValue("ref")), 1), "#")
		to, query, _ := strings.Cut(to, "?")
		if query = strings.Trim(query+"&"+r.URL.RawQuery, "&"); query != "" {
			to += "?" + query
		}
		if hasFragment {
			to += "#" + fragment
		}
		http.Redirect(w, r, to, http.StatusSeeOther)
		return nil
	}
}
