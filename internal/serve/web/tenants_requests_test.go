package web_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/serve/web"
)

// tenantRequest is a request in which <kind> stands for a record, and <other kind> for a record that the sender must not see.
type tenantRequest struct{ method, path, body string }

var refPattern = regexp.MustCompile(`<(other )?(\w+)>`)

func (r tenantRequest) namesOther() bool { return strings.Contains(r.path+r.body, "<other ") }

// with returns the request with the names of records, and the names that it took from other.
func (r tenantRequest) with(own, other tenant) (_ tenantRequest, sent []string) {
	fill := func(placeholder string) string {
		m := refPattern.FindStringSubmatch(placeholder)
		if m[1] == "" {
			return own.refs[m[2]]
		}
		sent = append(sent, other.refs[m[2]])
		return other.refs[m[2]]
	}
	return tenantRequest{r.method, refPattern.ReplaceAllStringFunc(r.path, fill), refPattern.ReplaceAllStringFunc(r.body, fill)}, sent
}

// kindOfField returns the kind of record that a parameter or field names, or "".
func kindOfField(name string) string {
	for kind, fields := range map[string]string{
		"cluster": "cluster canaryCluster owner ref", "server": "server servers node nodes names with member lost canary endpoints",
		"operation": "operation operations before", "config": "config", "schematic": "schematic", "extension": "extension", "vswitch": "vSwitch vswitch",
		"snapshot": "snapshot", "text": "search q",
	} {
		if slices.Contains(strings.Fields(fields), name) {
			return kind
		}
	}
	return ""
}

// fillPath returns the forms of a route's path: with the sender's records, with the shared config, and with the other's records.
func fillPath(pattern string) (own, more []string) {
	paths := []string{pattern}
	if before, after, found := strings.Cut(pattern, "{scope}/{owner}"); found {
		paths = []string{before + "cluster/<cluster>" + after, before + "server/<server>" + after, before + "config/<config>" + after}
	}
	names := strings.NewReplacer(
		"clusters/{ref}", "clusters/<cluster>", "servers/{ref}", "servers/<server>", "nodes/{ref}", "nodes/<server>", "configs/{ref}", "configs/<config>",
		"schematics/{ref}", "schematics/<schematic>", "extensions/{ref}", "extensions/<extension>", "rules/{id}", "rules/<rule>",
		"operations/{id}", "operations/<operation>", "snapshots/{id}", "snapshots/<snapshot>", "accounts/{ref}", "accounts/robot",
		"recipes/{name}", "recipes/kubespan", "{revision}", "draft", "{do}", "restart", "{$}", "", "{", "", "}", "",
	)
	for _, path := range paths {
		path = names.Replace(path)
		own = append(own, path)
		if strings.Contains(path, "<config>") {
			more = append(more, strings.Replace(path, "<config>", "shared", 1))
		}
		if last := strings.LastIndexByte(path, '<'); last >= 0 {
			more = append(more, path[:last]+"<other "+path[last+1:])
		}
	}
	return own, more
}

type apiSchema struct {
	Ref        string `json:"$ref"`
	Type       any
	Enum       []any
	Required   []string
	Properties map[string]apiSchema
	Items      *apiSchema
}

type apiRoute struct {
	Parameters []struct {
		Name, In string
		Required bool
	}
	RequestBody struct {
		Content map[string]struct{ Schema apiSchema }
	}
}

type apiDocument struct {
	Paths      map[string]map[string]apiRoute
	Components struct{ Schemas map[string]apiSchema }
}

// apiRequests returns requests to every route of the OpenAPI document. Each parameter and field that can name a record does so once.
func (l *lab) apiRequests(t *testing.T) (all []tenantRequest) {
	resp, err := http.Get(l.server.URL + "/openapi.json")
	must(t, err)
	defer resp.Body.Close()
	var doc apiDocument
	must(t, json.NewDecoder(resp.Body).Decode(&doc))

	for _, pattern := range slices.Sorted(maps.Keys(doc.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(doc.Paths[pattern])) {
			route := doc.Paths[pattern][method]
			queries, bodies := route.queries(), doc.bodies(route.RequestBody.Content["application/json"].Schema)
			own, more := fillPath(pattern)
			add := func(path, query, body string) {
				all = append(all, tenantRequest{strings.ToUpper(method), path + query, body})
			}
			for _, query := range queries[1:] {
				add(own[0], query, bodies[0])
			}
			for _, body := range bodies[1:] {
				add(own[0], queries[0], body)
			}
			for _, path := range append(more, own...) {
				add(path, queries[0], bodies[0])
			}
		}
	}
	return append(all,
		tenantRequest{"GET", "/metrics", ""},
		tenantRequest{"POST", "/api/v1/plan", `{"layers": [{"scope": "config", "owner": "shared", "patches": [{"name": "a", "text": "machine: {sysctls: {a: b}}"}]}]}`},
		tenantRequest{"POST", "/api/v1/plan", `{"layers": [{"scope": "config", "owner": "shared", "patches": [{"name": "a", "text": "machine: {a: b}"}]}]}`},
		tenantRequest{"POST", "/api/v1/rules/preview", `{"match": "server", "labels": {"a": "b"}}`},
		tenantRequest{"POST", "/api/v1/rules", `{"cluster": "<other cluster>", "match": "server", "labels": {"a": "b"}}`},
	)
}

// queries returns the query with the required parameters, and then one for each parameter that can name the other's record.
func (r apiRoute) queries() []string {
	required := "?"
	for _, p := range r.Parameters {
		if p.In == "query" && p.Required {
			required += p.Name + "=" + sampleValue(p.Name, "") + "&"
		}
	}
	all := []string{required}
	for _, p := range r.Parameters {
		if kind := kindOfField(p.Name); p.In == "query" && kind != "" {
			all = append(all, strings.Replace(required, p.Name+"=<"+kind+">&", "", 1)+p.Name+"=<other "+kind+">")
		}
	}
	return all
}

// bodies is like queries for the JSON body.
func (d apiDocument) bodies(s apiSchema) []string {
	if s = d.resolve(s); s.Properties == nil {
		return []string{""}
	}
	encode := func(v any) string {
		text, _ := json.Marshal(v)
		return strings.NewReplacer(`\u003c`, "<", `\u003e`, ">").Replace(string(text))
	}
	required := d.sample(s, "", "").(map[string]any)
	all := []string{encode(required)}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		body := maps.Clone(required)
		if body[name] = d.sample(s.Properties[name], name, "other "); strings.Contains(encode(body), "<other ") {
			all = append(all, encode(body))
		}
	}
	return all
}

func (d apiDocument) resolve(s apiSchema) apiSchema {
	if name, found := strings.CutPrefix(s.Ref, "#/components/schemas/"); found {
		return d.Components.Schemas[name]
	}
	return s
}

// sample returns a value with the required fields. If whose is "other ", it also has the fields that name records.
func (d apiDocument) sample(s apiSchema, name, whose string) any {
	switch s = d.resolve(s); {
	case s.Properties != nil:
		object := map[string]any{}
		for field, inner := range s.Properties {
			if slices.Contains(s.Required, field) || whose != "" && kindOfField(field) != "" {
				object[field] = d.sample(inner, field, whose)
			}
		}
		return object
	case s.Items != nil:
		return []any{d.sample(*s.Items, name, whose)}
	case len(s.Enum) > 0:
		return s.Enum[0]
	case s.Type == "boolean":
		return false
	case s.Type == "integer":
		return 1
	}
	return sampleValue(name, whose)
}

func sampleValue(name, whose string) string {
	if kind := kindOfField(name); kind != "" {
		return "<" + whose + kind + ">"
	}
	known := map[string]string{"talosVersion": "v1.14.1", "scope": "cluster", "role": "reader", "from": "current", "to": "draft", "source": "kernel", "text": "machine: {}"}
	if value, ok := known[name]; ok {
		return value
	}
	return "x"
}

// pageRequests returns requests to every page, download and form, with the other's records in their paths and fields.
func pageRequests() (all []tenantRequest) {
	fields := []string{"q=<other text>&search=<other text>&text=<other text>", "node=<other server>", "server=<other server>", "cluster=<other cluster>"}
	routes := web.ActionRoutes()
	for _, path := range web.PagePaths() {
		routes = append(routes, "GET "+path)
	}
	slices.Sort(routes)

	for _, route := range routes {
		method, pattern, found := strings.Cut(route, " ")
		if !found || pattern == "/logout" {
			continue
		}
		own, more := fillPath(pattern)
		for _, path := range append(more, own...) {
			all = append(all, tenantRequest{method, path, ""})
		}
		switch {
		case method == http.MethodPost:
			all = append(all, tenantRequest{method, own[0], "server=<other server>&cluster=<other cluster>&operation=<other operation>&config=<other config>"})
		case !strings.Contains(pattern, "{"): // the lists
			for _, query := range append(fields, "all=true", "id=<other operation>", "q=<other operation>", "q=<text>") {
				all = append(all, tenantRequest{method, pattern + "?" + query, ""})
			}
		}
	}
	return all
}

var linkPattern = regexp.MustCompile(`(?:href|data-live)="(/[^"#]*)`)

// newLinks returns the links and the stream of a page that lead to a path, or use parameters, that are not in seen yet.
func newLinks(body string, seen map[string]bool) (all []tenantRequest) {
	for _, m := range linkPattern.FindAllStringSubmatch(body, -1) {
		link, err := url.Parse(strings.ReplaceAll(m[1], "&amp;", "&"))
		if err != nil || strings.HasPrefix(link.Path, "/assets/") {
			continue
		}
		link.RawQuery = strings.Replace(link.RawQuery, "seen=", "was-seen=", 1) // so that a stream sends all its parts
		key := idPattern.ReplaceAllString(link.Path, "ID") + " " + strings.Join(slices.Sorted(maps.Keys(link.Query())), " ")
		if !seen[key] {
			seen[key], all = true, append(all, tenantRequest{http.MethodGet, link.String(), ""})
		}
	}
	return all
}

var idPattern = regexp.MustCompile(`\b[0-9a-v]{20}\b`)
