package patches

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// OnlyOnNode is the origin of a setting that a node runs but no patch sets.
const OnlyOnNode = "only on the node"

// annotateOrigins records the origin of each change in a diff against a node's running config.
func annotateOrigins(d *diff.Diff, e machineconfig.Explanation) {
	for i := range d.Documents {
		doc := &d.Documents[i]
		for j := range doc.Changes {
			c := &doc.Changes[j]
			set, removed := originsAt(e.Values, doc, c.Path), originsAt(e.Removed, doc, c.Path)
			switch {
			case c.Op == diff.Removed && len(removed) > 0:
				c.SetBy = "removed by " + fleet.JoinTruncated(removed, maxNamesShown)
			case c.Op == diff.Removed || len(set) == 0:
				c.SetBy = OnlyOnNode
			default:
				c.SetBy = "set by " + fleet.JoinTruncated(set, maxNamesShown)
			}
		}
	}
}

// PatchesBehindDiff returns the patches that set or remove the values in which a node's running config differs from its records.
func (ls *Layers) PatchesBehindDiff(ctx context.Context, s fleet.Server, d *diff.Diff) (names []string, err error) {
	cfg, err := ls.Renderer.CollectInput(ctx, s)
	if err != nil {
		return nil, err
	}
	e, err := ls.Renderer.Cache.Explain(cfg.Input)
	if err != nil {
		return nil, err
	}
	origins := slices.DeleteFunc(slices.Concat(e.Values, e.Removed), func(o machineconfig.Origin) bool { return o.SetBy == "" })
	for _, doc := range d.Documents {
		for _, c := range doc.Changes {
			names = append(names, originsAt(origins, &doc, c.Path)...)
		}
		if len(doc.Changes) == 0 {
			names = append(names, originsAt(origins, &doc, "name")...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// originsAt returns the patches that set or removed the values at or under a path.
func originsAt(all []machineconfig.Origin, doc *diff.Document, path string) (names []string) {
	path = wildcardListElements(path)
	for _, o := range all {
		if o.Kind != doc.Kind || o.Name != doc.Name {
			continue
		}
		rest, within := strings.CutPrefix(wildcardListElements(o.Path), path)
		if !within || rest != "" && rest[0] != '.' && rest[0] != '[' {
			continue
		}
		name := o.SetBy
		if name == "" {
			name = "Talos"
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// wildcardListElements replaces each list element in a path with [], because some paths use names and others indexes. Quoted
// keys are kept.
func wildcardListElements(path string) string {
	var out strings.Builder
	for path != "" {
		if quoted, err := strconv.QuotedPrefix(strings.TrimPrefix(path, "[")); path[0] == '[' && err == nil {
			out.WriteString("[" + quoted + "]")
			path = strings.TrimPrefix(path[1+len(quoted):], "]")
			continue
		}
		end := strings.IndexByte(path[1:], '[') + 1
		if path[0] == '[' {
			out.WriteString("[]")
			end = strings.IndexByte(path, ']') + 1
		} else if end > 0 {
			out.WriteString(path[:end])
		} else {
			out.WriteString(path)
		}
		if end <= 0 {
			break
		}
		path = path[end:]
	}
	return out.String()
}
