package page

import (
	"net/http"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Failure is what an error page says: what is wrong, what became of what was asked for, and where to go from there.
type Failure struct {
	Title  string  `json:"Title"`
	Notice Notice  `json:"Notice"`
	Next   string  `json:"Next"`
	Again  string  `json:"Again"`  // address to try once more, "" if that may do something twice
	Search string  `json:"Search"` // words that a search may find what was looked for by
	List   Section `json:"List"`
}

func FailureOf(r *http.Request, err error) Failure {
	kind := fleet.KindOf(err)
	f := Failure{Title: failureTitle(kind), Notice: NoticeOf(err), Next: failureNext(kind), List: listOf(r.URL.Path)}
	if kind == fleet.Internal {
		f.Next += " It is the line of " + Clock(time.Now()) + " UTC with path " + r.URL.Path + "."
	}
	switch {
	case r.Method != http.MethodGet:
	case kind == fleet.NotFound:
		path := strings.Trim(r.URL.Path, "/")
		f.Search = path[strings.LastIndexByte(path, '/')+1:]
	case kind != fleet.Forbidden:
		f.Again = r.URL.RequestURI()
	}
	return f
}

// listOf is the section that an address belongs to; the overview if it is none's.
func listOf(path string) Section {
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
		return "Somebody was faster"
	case fleet.Forbidden:
		return "Not allowed"
	case fleet.Refused:
		return "Refused, because it would do harm"
	case fleet.Unavailable:
		return "No answer"
	case fleet.Exhausted:
		return "Too much at once"
	case fleet.Internal:
		return "A bug in Talos Manager"
	}
	return "Not done"
}

func failureNext(kind fleet.Kind) string {
	switch kind {
	case fleet.NotFound:
		return "It may have been removed or renamed meanwhile."
	case fleet.Conflict:
		return "Nothing was changed. Look at the present state, then do it again if you still want it."
	case fleet.Forbidden:
		return "Nothing was changed. Log in with an account that may do it."
	case fleet.Unavailable:
		return "Nothing was lost: running operations continue. Try again in a moment."
	case fleet.Exhausted:
		return "Nothing was lost. Try again in a moment."
	case fleet.Internal:
		return "What was saved before stays saved. The log of Talos Manager says more."
	}
	return "Nothing was changed."
}
