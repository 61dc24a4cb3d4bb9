package api_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Programs of users were written against the descriptions of earlier releases. Each release adds its /openapi.json to
// testdata/released. What it takes is taken, and what it gives is given, in every later one.
func TestReleasedRoutesAndFieldsStay(t *testing.T) {
	today := described(t, "testdata/openapi.json") // which another test holds to what is served
	files, err := filepath.Glob("testdata/released/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("no release is known: %v", err)
	}
	for _, file := range files {
		released := described(t, file)
		if len(released.Paths) < 74 {
			t.Errorf("%s has only %d paths", file, len(released.Paths))
		}
		for _, broken := range breaks(released, today) {
			t.Errorf("%s: %s", filepath.Base(file), broken)
		}
	}
}

func described(t *testing.T, file string) (d description) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &d)
	}
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// The comparison sees each kind of break: a check that cannot fail keeps no promise.
func TestABreakOfTheAPIIsSeen(t *testing.T) {
	const before = `{"components": {"schemas": {"S": {"type": "object", "required": ["a"], "properties": {"a": {"type": "string", "enum": ["x", "y"]}, "b": {"type": "integer"}}}}},
		"paths": {"/s": {"post": {"parameters": [{"name": "q", "in": "query", "schema": {"type": "string"}}],
			"requestBody": {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/S"}}}},
			"responses": {"200": {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/S"}}}}}}}}}`
	read := func(text string) (d description) {
		if err := json.Unmarshal([]byte(text), &d); err != nil {
			t.Fatal(err)
		}
		return d
	}
	for _, c := range []struct{ why, old, new, want string }{
		{"nothing", "", "", ""},
		{"a new field", `"b": {`, `"c": {"type": "string"}, "b": {`, ""},
		{"a route is gone", `"/s"`, `"/t"`, "/s is gone"},
		{"a method is gone", `"post"`, `"put"`, "POST /s is gone"},
		{"a parameter is gone", `"name": "q"`, `"name": "p"`, "query parameter q is gone"},
		{"a parameter must be there now", `"in": "query"`, `"in": "query", "required": true`, "query parameter q must be there now"},
		{"a field is gone", `"b"`, `"c"`, "b is gone"},
		{"a field is of another type", `"integer"`, `"string"`, "b is string, was integer"},
		{"a field must be there now", `["a"]`, `["a", "b"]`, "b must be there now"},
		{"a field may be missing now", `"required": ["a"], `, "", "a may be missing now"},
		{"a value is not taken any more", `["x", "y"]`, `["x"]`, `a does not take "y" any more`},
	} {
		got := strings.Join(breaks(read(before), read(strings.Replace(before, c.old, c.new, 1))), "; ")
		if (c.want == "") != (got == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", c.why, got, c.want)
		}
	}
}

// description is what of an OpenAPI document clients rely on.
type description struct {
	Components struct{ Schemas map[string]*schema }
	Paths      map[string]map[string]route
}

type route struct {
	Parameters  []parameter
	RequestBody struct{ Content map[string]content }
	Responses   map[string]struct{ Content map[string]content }
}

type parameter struct {
	Name, In string
	Required bool
	Schema   *schema
}

type content struct{ Schema *schema }

type schema struct {
	Ref                  string `json:"$ref"`
	Type                 any    // "string" or ["string", "null"]
	Enum                 []any
	Required             []string
	Properties           map[string]*schema
	Items                *schema
	AdditionalProperties any
}

// comparison is of one release with today. It notes each pair of schemas once.
type comparison struct {
	was, is description
	found   []string
	seen    map[string]bool
}

func breaks(was, is description) []string {
	c := &comparison{was: was, is: is, seen: map[string]bool{}}
	for _, path := range slices.Sorted(maps.Keys(was.Paths)) {
		if is.Paths[path] == nil {
			c.found = append(c.found, path+" is gone")
			continue
		}
		for method, before := range was.Paths[path] {
			now, there := is.Paths[path][method]
			if name := strings.ToUpper(method) + " " + path; there {
				c.route(name, before, now)
			} else {
				c.found = append(c.found, name+" is gone")
			}
		}
	}
	return c.found
}

func (c *comparison) note(format string, args ...any) {
	c.found = append(c.found, fmt.Sprintf(format, args...))
}

func (c *comparison) route(name string, was, is route) {
	for _, p := range was.Parameters {
		i := slices.IndexFunc(is.Parameters, func(q parameter) bool {
			return q.Name == p.Name && q.In == p.In
		})
		if i < 0 {
			c.note("%s: %s parameter %s is gone", name, p.In, p.Name)
			continue
		}
		c.schema(name+": "+p.Name, p.Schema, is.Parameters[i].Schema, true)
	}

	for _, q := range is.Parameters {
		if q.Required && !slices.ContainsFunc(was.Parameters, func(p parameter) bool {
			return q.Name == p.Name && p.Required
		}) {
			c.note("%s: %s parameter %s must be there now", name, q.In, q.Name)
		}
	}

	for kind, body := range was.RequestBody.Content {
		c.schema(name+" takes", body.Schema, is.RequestBody.Content[kind].Schema, true)
	}
	for status, answer := range was.Responses {
		for kind, body := range answer.Content {
			c.schema(name+" gives", body.Schema, is.Responses[status].Content[kind].Schema, false)
		}
	}
}

// schema compares what is taken, or what is given.
func (c *comparison) schema(at string, was, is *schema, taken bool) {
	if was == nil {
		return
	}
	if is == nil {
		c.note("%s is gone", at)
		return
	}

	pair := fmt.Sprint(was.Ref, is.Ref, taken)
	if was.Ref != "" && c.seen[pair] {
		return
	}
	c.seen[pair] = true
	was, is = follow(c.was, was), follow(c.is, is)
	if b, n := fmt.Sprint(was.Type), fmt.Sprint(is.Type); b != n {
		c.note("%s is %s, was %s", at, n, b)
	}

	for _, v := range was.Enum {
		if taken && len(is.Enum) > 0 && !slices.Contains(is.Enum, v) {
			c.note("%s does not take %q any more", at, v)
		}
	}

	for name, p := range was.Properties {
		c.schema(at+" "+name, p, is.Properties[name], taken)
		if !taken && slices.Contains(was.Required, name) && !slices.Contains(is.Required, name) {
			c.note("%s %s may be missing now", at, name)
		}
	}

	for _, name := range is.Required {
		if taken && !slices.Contains(was.Required, name) {
			c.note("%s %s must be there now", at, name)
		}
	}

	if was.Items != nil {
		c.schema(at+" []", was.Items, is.Items, taken)
	}
}

func follow(d description, s *schema) *schema {
	if found := d.Components.Schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")]; s.Ref != "" && found != nil {
		return found
	}
	return s
}
