package page

import (
	"net/http"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Failure is the content of an error page: the error, its effect on the request, and links to continue.
type Failure struct {
	Title    string  `json:"Title"`
	Notice   Notice  `json:"Notice"`
	Advice   string  `json:"Next"`
	RetryURL string  `json:"Again"`  // "" if a retry could repeat an action
	Search   string  `json:"Search"` // search terms for the missing record
	List     Section `json:"List"`
}

func NewFailure(r *http.Request, err error) Failure {
	kind := fleet.KindOf(err)
	f := Failure{Title: failureTitle(kind), Notice: RequestNotice(r, err), Advice: failureAdvice(kind), List: sectionForPath(r.URL.Path)}
	if kind == fleet.Internal {
		f.Advice += " See the entry at " + FormatClock(time.Now()) + " UTC with path " + r.URL.Path + "."
	}
	if kind == fleet.Forbidden {
		f.Notice.Hint = fleet.Capitalize(f.Notice.Hint)
	}
	switch {
	case len(f.Notice.Choices) > 0:
		f.Title, f.Advice = "Which server?", "Nothing was changed."
	case r.Method != http.MethodGet:
	case kind == fleet.NotFound:
		path := strings.Trim(r.URL.Path, "/")
		f.Search = path[strings.LastIndexByte(path, '/')+1:]
	case kind != fleet.Forbidden:
		f.RetryURL = r.URL.RequestURI()
	}
	return f
}

// sectionForPath returns the section that contains path, by default the overview.
func sectionForPath(path string) Section {
	all := Sections()
	for _, s := range all[1:] {
		if strings.HasPrefix(path, s.Href+"/") {
			return s
		}
	}
	return all[0]
}

func failureTitle(kind fleet.Kind) string {
	switch kind {
	case fleet.NotFound:
		return "Not found"
	case fleet.Conflict:
		return "Conflict"
	case fleet.Forbidden:
		return "Permission denied"
	case fleet.Refused:
		return "Blocked by a safety check"
	case fleet.Unavailable:
		return "Unavailable"
	case fleet.Exhausted:
		return "Too many requests"
	case fleet.Internal:
		return "Internal error"
	}
	return "Request failed"
}

func failureAdvice(kind fleet.Kind) string {
	switch kind {
	case fleet.NotFound:
		return "It may have been removed or renamed."
	case fleet.Conflict:
		return "Nothing was changed. Review the current state, then try again."
	case fleet.Unavailable:
		return "Nothing was lost: running operations continue. Try again in a moment."
	case fleet.Exhausted:
		return "Nothing was lost. Try again in a moment."
	case fleet.Internal:
		return "This is a bug. Previously saved data is intact, and the manager’s log has details."
	}
	return "Nothing was changed."
}
