package web_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"
)

// parsedPage is a parsed HTML response.
type parsedPage struct {
	root   *html.Node
	source string
	path   string
	header http.Header
}

func (p *parsedPage) findAll(match func(*html.Node) bool) []*html.Node {
	var out []*html.Node
	for n := range p.root.Descendants() {
		if n.Type == html.ElementNode && match(n) {
			out = append(out, n)
		}
	}
	return out
}

func (p *parsedPage) byTag(names ...string) []*html.Node {
	return p.findAll(func(n *html.Node) bool { return slices.Contains(names, n.Data) })
}

func (p *parsedPage) byID(id string) *html.Node {
	for _, n := range p.findAll(func(n *html.Node) bool { return attr(n, "id") == id }) {
		return n
	}
	return nil
}

// text returns the page's text on one line.
func (p *parsedPage) text() string { return textOf(p.root) }

func (p *parsedPage) assertText(t testing.TB, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(p.text(), w) {
			t.Errorf("%s does not say %q:\n%s", p.path, w, p.text())
		}
	}
}

func (p *parsedPage) assertNoText(t testing.TB, words ...string) {
	t.Helper()
	for _, w := range words {
		if strings.Contains(p.text(), w) {
			t.Errorf("%s says %q", p.path, w)
		}
	}
}

func (p *parsedPage) form(t testing.TB, action string) *html.Node {
	t.Helper()
	for _, f := range p.byTag("form") {
		if attr(f, "action") == action {
			return f
		}
	}
	t.Fatalf("%s has no form for %s:\n%s", p.path, action, p.text())
	return nil
}

func (p *parsedPage) hasForm(action string) bool {
	return slices.ContainsFunc(p.byTag("form"), func(f *html.Node) bool { return attr(f, "action") == action })
}

// defaultFormValues returns what a browser submits for an untouched form.
func defaultFormValues(form *html.Node) url.Values {
	values := url.Values{}
	for n := range form.Descendants() {
		name := attr(n, "name")
		if n.Type != html.ElementNode || name == "" {
			continue
		}
		switch n.Data {
		case "input":
			kind := attr(n, "type")
			if (kind == "checkbox" || kind == "radio") && !hasAttr(n, "checked") {
				continue
			}
			values.Add(name, attr(n, "value"))
		case "textarea":
			values.Add(name, rawText(n))
		case "select":
			values.Add(name, selectedOption(n))
		}
	}
	return values
}

// rawText returns an element's text with its white space preserved.
func rawText(n *html.Node) string {
	var text strings.Builder
	for d := range n.Descendants() {
		if d.Type == html.TextNode {
			text.WriteString(d.Data)
		}
	}
	return text.String()
}

func selectedOption(list *html.Node) string {
	first, any := "", false
	for n := range list.Descendants() {
		if n.Data != "option" {
			continue
		}
		if hasAttr(n, "selected") {
			return attr(n, "value")
		}
		if !any {
			first, any = attr(n, "value"), true
		}
	}
	return first
}

func hasField(form *html.Node, name string) bool {
	for n := range form.Descendants() {
		if n.Type == html.ElementNode && attr(n, "name") == name {
			return true
		}
	}
	return false
}

func attr(n *html.Node, name string) string {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val
		}
	}
	return ""
}

func hasAttr(n *html.Node, name string) bool {
	return slices.ContainsFunc(n.Attr, func(a html.Attribute) bool { return a.Key == name })
}

func textOf(n *html.Node) string {
	var words []string
	for d := range n.Descendants() {
		if d.Type == html.TextNode && d.Parent.Data != "script" && d.Parent.Data != "style" {
			words = append(words, strings.Fields(d.Data)...)
		}
	}
	return strings.Join(words, " ")
}

// checkStructure checks the rules for every page: one h1 and one main, labelled fields, unique ids, text on buttons and links,
// nothing inline and nothing cross-origin.
func (p *parsedPage) checkStructure(t testing.TB) {
	t.Helper()
	for _, tag := range []string{"h1", "main", "title"} {
		if n := len(p.findAll(func(n *html.Node) bool { return n.Type == html.ElementNode && n.Data == tag && n.Namespace == "" })); n != 1 {
			t.Errorf("%s has %d <%s>", p.path, n, tag)
		}
	}
	p.checkIDs(t)
	p.checkFields(t)
	p.checkLabels(t)
	p.checkNothingInline(t)
}

func (p *parsedPage) checkIDs(t testing.TB) {
	t.Helper()
	seen := map[string]bool{}
	for _, n := range p.findAll(func(n *html.Node) bool { return attr(n, "id") != "" }) {
		id := attr(n, "id")
		if seen[id] {
			t.Errorf("%s has two elements %q", p.path, id)
		}
		seen[id] = true
	}
	for _, n := range p.findAll(func(n *html.Node) bool { return true }) {
		for _, name := range []string{"for", "aria-describedby", "aria-labelledby"} {
			for _, id := range strings.Fields(attr(n, name)) {
				if !seen[id] {
					t.Errorf("%s: %s=%q names nothing", p.path, name, id)
				}
			}
		}
	}
}

func (p *parsedPage) checkFields(t testing.TB) {
	t.Helper()
	labelled := map[string]bool{}
	for _, n := range p.byTag("label") {
		labelled[attr(n, "for")] = true
	}
	for _, n := range p.byTag("input", "select", "textarea") {
		if attr(n, "type") == "hidden" || labelled[attr(n, "id")] && attr(n, "id") != "" || hasAncestor(n, "label") {
			continue
		}
		t.Errorf("%s: field %q has no label", p.path, attr(n, "name"))
	}
}

func hasAncestor(n *html.Node, tag string) bool {
	for a := range n.Ancestors() {
		if a.Data == tag {
			return true
		}
	}
	return false
}

func (p *parsedPage) checkLabels(t testing.TB) {
	t.Helper()
	for _, n := range p.byTag("button", "a", "summary", "th", "legend", "option", "h1", "h2", "h3") {
		if textOf(n) == "" && attr(n, "aria-label")+attr(n, "title") == "" {
			t.Errorf("%s: a <%s> without words: %v", p.path, n.Data, n.Attr)
		}
	}
	for _, n := range p.byTag("img") {
		if !hasAttr(n, "alt") {
			t.Errorf("%s: an image without alt", p.path)
		}
	}
	for _, n := range p.byTag("svg") {
		if attr(n, "aria-hidden") != "true" && attr(n, "aria-label") == "" && !hasAncestor(n, "svg") {
			t.Errorf("%s: a picture that is neither hidden nor labelled", p.path)
		}
	}
	if strings.Contains(p.text(), "Are you sure") {
		t.Errorf("%s asks whether one is sure instead of saying what is lost", p.path)
	}
}

// checkNothingInline checks that the page complies with the Content-Security-Policy.
func (p *parsedPage) checkNothingInline(t testing.TB) {
	t.Helper()
	for _, n := range p.findAll(func(n *html.Node) bool { return true }) {
		for _, a := range n.Attr {
			if a.Key == "style" || strings.HasPrefix(a.Key, "on") {
				t.Errorf("%s: <%s> has %s inline", p.path, n.Data, a.Key)
			}
			outside := strings.Contains(a.Val, "//") && !strings.HasPrefix(a.Val, "data:image/png;") && (a.Key == "src" || a.Key == "href" || a.Key == "action" || a.Key == "formaction")
			if outside || strings.HasPrefix(strings.ToLower(a.Val), "javascript:") {
				t.Errorf("%s: <%s %s=%q> leads elsewhere", p.path, n.Data, a.Key, a.Val)
			}
		}
		if n.Data == "style" || n.Data == "script" && attr(n, "src") == "" {
			t.Errorf("%s: an inline <%s>", p.path, n.Data)
		}
	}
}
