package modernise

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// ensureLinkAlias returns the name of a LinkAliasConfig for a device selector, and creates the document if necessary.
func (w *rewriter) ensureLinkAlias(f legacyField, selector *yaml.Node) (string, bool) {
	match, ok := w.linkSelectorCEL(f, selector)
	if !ok {
		return "", false
	}
	for _, d := range w.newDocs { // two entries may select the same interface
		if d.kind == "LinkAliasConfig" && yamlnode.Text(d.root, "selector", "match") == match {
			w.markWritten(d)
			return d.name, true
		}
	}
	name := w.nextAliasName()
	w.ensureDocument("LinkAliasConfig", name, allNodes).set(nil, yamlnode.String(match), "selector", "match")
	w.addNote(Hint, f, "the interface is now named %s; a selector must match one interface, and no other patch may use the name", name)
	return name, true
}

// nextAliasName returns the first unused name of the form netN.
func (w *rewriter) nextAliasName() string {
	for n := 0; ; n++ {
		name := fmt.Sprintf("net%d", n)
		if !slices.ContainsFunc(slices.Concat(w.newDocs, w.docs), func(d *document) bool { return d.kind == "LinkAliasConfig" && d.name == name }) {
			return name
		}
	}
}

// linkSelectorCEL translates a device selector to CEL. The legacy selector uses globs, and all its fields must match.
func (w *rewriter) linkSelectorCEL(f legacyField, n *yaml.Node) (string, bool) {
	cel := []struct{ key, expression string }{
		{"hardwareAddr", "mac(link.hardware_addr)"},
		{"permanentAddr", "mac(link.permanent_addr)"},
		{"pciID", "link.pciid"},
		{"driver", "link.driver"},
		{"busPath", "link.bus_path"},
	}
	var terms []string
	for _, c := range cel {
		switch v := yamlnode.Text(n, c.key); {
		case v == "":
		case strings.Contains(v, "*"):
			terms = append(terms, fmt.Sprintf("glob(%s, %s)", strconv.Quote(v), c.expression))
		default:
			terms = append(terms, fmt.Sprintf("%s == %s", c.expression, strconv.Quote(v)))
		}
	}

	if physical, known := parseBool(yamlnode.Get(n, "physical")); known && !physical {
		w.addNote(ByHand, f, "a selector for non-physical links has no equivalent; the interface is unchanged")
		return "", false
	}
	if len(terms) == 0 {
		terms = []string{"true"} // aliases match only physical links
	}
	return strings.Join(terms, " && "), true
}
