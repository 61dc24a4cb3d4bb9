package hetzner

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// listItem is an object in a listing: the values to filter and sort by, and its view.
type listItem struct {
	id      int64
	name    string
	created time.Time
	labels  map[string]string
	fields  map[string]string // further filters: status, type, architecture, …
	view    func() any
}

// pagination has null for a page that does not exist. schema.MetaPagination would send 0.
type pagination struct {
	Page         int  `json:"page"`
	PerPage      int  `json:"per_page"`
	PreviousPage *int `json:"previous_page"`
	NextPage     *int `json:"next_page"`
	LastPage     *int `json:"last_page"`
	TotalEntries *int `json:"total_entries"`
}

// listResponse filters, sorts and paginates items according to the query.
func listResponse(c *cloudCall, plural string, items []listItem) response {
	selector, problem := parseSelector(c.query.Get("label_selector"))
	if problem != "" {
		return invalidField("label_selector", problem)
	}
	items = slices.DeleteFunc(items, func(i listItem) bool { return !c.matchesQuery(i) || !selector.match(i.labels) })
	if unknown := sortItems(items, c.query["sort"]); unknown != "" {
		return invalidField("sort", "cannot sort by "+unknown)
	}

	page, perPage := parsePositive(c.query.Get("page"), 1), min(parsePositive(c.query.Get("per_page"), 25), 50)
	total := len(items)
	last := max(1, (total+perPage-1)/perPage)
	p := pagination{Page: page, PerPage: perPage, LastPage: &last, TotalEntries: &total}
	if page > 1 {
		p.PreviousPage = new(page - 1)
	}

	if page < last {
		p.NextPage = new(page + 1)
	}
	from := min((page-1)*perPage, total)
	views := []any{}
	for _, i := range items[from:min(from+perPage, total)] {
		views = append(views, i.view())
	}
	return okResponse(map[string]any{plural: views, "meta": map[string]any{"pagination": p}})
}

// matchesQuery applies the query's filters for the fields that the item has.
func (c *cloudCall) matchesQuery(i listItem) bool {
	if !matchesFilter(c.query["name"], i.name) {
		return false
	}
	for k, v := range i.fields {
		if !matchesFilter(c.query[k], v) {
			return false
		}
	}
	return true
}

func parsePositive(s string, fallback int) int {
	if n, err := strconv.Atoi(s); err == nil && n >= 1 {
		return n
	}
	return fallback
}

// sortItems sorts by one or more field[:asc|:desc] keys. It returns the name of an unknown field, or "".
func sortItems(items []listItem, sorts []string) (unknown string) {
	by := map[string]func(a, b listItem) int{
		"id":      func(a, b listItem) int { return cmp.Compare(a.id, b.id) },
		"name":    func(a, b listItem) int { return cmp.Compare(a.name, b.name) },
		"created": func(a, b listItem) int { return a.created.Compare(b.created) },
		"status":  func(a, b listItem) int { return cmp.Compare(a.fields["status"], b.fields["status"]) },
		"command": func(a, b listItem) int { return cmp.Compare(a.fields["command"], b.fields["command"]) },
		"started": func(a, b listItem) int { return a.created.Compare(b.created) },
	}
	slices.SortStableFunc(items, by["id"])

	for _, s := range slices.Backward(sorts) {
		field, direction, _ := strings.Cut(s, ":")
		compare := by[field]
		if compare == nil {
			return field
		}
		slices.SortStableFunc(items, func(a, b listItem) int {
			if direction == "desc" {
				a, b = b, a
			}
			return compare(a, b)
		})
	}

	return ""
}

// labelSelector is a list of conditions that must all hold.
type labelSelector []func(labels map[string]string) bool

func (s labelSelector) match(labels map[string]string) bool {
	return !slices.ContainsFunc(s, func(holds func(map[string]string) bool) bool { return !holds(labels) })
}

// parseSelector parses comma-separated terms: k, !k, k=v, k==v, k!=v, k in (a,b), k notin (a,b). The string is an error message, or "".
func parseSelector(text string) (labelSelector, string) {
	var s labelSelector
	for _, part := range splitSelector(text) {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}
		m := selectorTerm().FindStringSubmatch(part)
		if m == nil {
			return nil, "cannot be parsed at '" + part + "'"
		}
		s = append(s, newLabelCondition(m))
	}
	return s, ""
}

// newLabelCondition builds a condition from the submatches of selectorTerm: !, key, =|==|!=, value, in|notin, values.
func newLabelCondition(m []string) func(map[string]string) bool {
	key, value := m[2], m[4]
	var values []string
	for v := range strings.SplitSeq(m[6], ",") {
		values = append(values, strings.TrimSpace(v))
	}
	return func(labels map[string]string) bool {
		got, has := labels[key]
		switch {
		case m[1] == "!":
			return !has
		case m[3] == "!=":
			return has && got != value // unlike in Kubernetes
		case m[3] != "":
			return has && got == value
		case m[5] == "in":
			return has && slices.Contains(values, got)
		case m[5] == "notin":
			return !has || !slices.Contains(values, got)
		}
		return has
	}
}

func selectorTerm() *regexp.Regexp {
	const word = `[A-Za-z0-9._/-]`
	return regexp.MustCompile(`^(!?)(` + word + `+)(?:\s*(==|=|!=)\s*(` + word + `*)|\s+(in|notin)\s*\(([^()]*)\))?$`)
}

// splitSelector splits at commas outside parentheses.
func splitSelector(text string) []string {
	depth := 0
	return strings.FieldsFunc(text, func(r rune) bool {
		switch r {
		case '(':
			depth++
		case ')':
			depth--
		}
		return r == ',' && depth == 0
	})
}

// labelsProblem returns an error message for invalid labels, or "".
func labelsProblem(labels map[string]string) string {
	value := regexp.MustCompile(`^([A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?)?$`)
	prefix := regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?$`)
	for k, v := range labels {
		before, name, prefixed := strings.Cut(k, "/")
		if !prefixed {
			before, name = "", k
		}
		switch {
		case name == "" || !value.MatchString(name), prefixed && !prefix.MatchString(before):
			return "invalid label key '" + k + "'"
		case before == "hetzner.cloud":
			return "label key prefix 'hetzner.cloud/' is reserved"
		case !value.MatchString(v):
			return "invalid label value '" + v + "'"
		}
	}
	return ""
}

// rejectInvalidLabels returns an error response and true if the labels are invalid. Nil labels are valid.
func rejectInvalidLabels(labels *map[string]string) (response, bool) {
	if labels == nil {
		return response{}, false
	}
	if problem := labelsProblem(*labels); problem != "" {
		resp := invalidField("labels", problem)
		resp.status = http.StatusUnprocessableEntity
		return resp, true
	}
	return response{}, false
}
