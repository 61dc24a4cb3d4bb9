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

// OnlyOnNode is what is said of a setting that a node runs and nobody here has set.
const OnlyOnNode = "only on the node"

// sayWho notes who set what each change leads to, where a config is compared with what a node runs.
func sayWho(d *diff.Diff, e machineconfig.Explanation) {
	for i := range d.Documents {
		doc := &d.Documents[i]
		for j := range doc.Changes {
			c := &doc.Changes[j]
			set, taken := whoIn(e.Values, doc, c.Path), whoIn(e.Removed, doc, c.Path)
			switch {
			case c.Op == diff.Removed && len(taken) > 0:
				c.By = "taken away by " + fleet.JoinTruncated(taken, namesShown)
			case c.Op == diff.Removed || len(set) == 0:
				c.By = OnlyOnNode
			default:
				c.By = "set by " + fleet.JoinTruncated(set, namesShown)
			}
		}
	}
}

// SetBy names the patches that set, or take away, what differs between the config that a node runs and its settings.
func (ls *Layers) SetBy(ctx context.Context, s fleet.Server, d *diff.Diff) (names []string, err error) {
	made, err := ls.Renderer.Compose(ctx, s)
	if err != nil {
		return nil, err
	}
	e, err := ls.Renderer.Cache.Explain(made.Input)
	if err != nil {
		return nil, err
	}
	origins := slices.DeleteFunc(slices.Concat(e.Values, e.Removed), func(o machineconfig.Origin) bool { return o.SetBy == "" })
	for _, doc := range d.Documents {
		for _, c := range doc.Changes {
			names = append(names, whoIn(origins, &doc, c.Path)...)
		}
		if len(doc.Changes) == 0 {
			names = append(names, whoIn(origins, &doc, "name")...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// whoIn lists who set or took away what is at a path, or below it.
func whoIn(all []machineconfig.Origin, doc *diff.Document, path string) (names []string) {
	path = anyElement(path)
	for _, o := range all {
		if o.Kind != doc.Kind || o.Name != doc.Name {
			continue
		}
		rest, within := strings.CutPrefix(anyElement(o.Path), path)
		if !within || rest != "" && rest[0] != '.' && rest[0] != '[' {
			continue
		}
		by := o.SetBy
		if by == "" {
			by = "Talos"
		}
		if !slices.Contains(names, by) {
			names = append(names, by)
		}
	}
	return names
}

// anyElement is a path for whichever element of a list: some name them, others count them. Keys in quotes stay.
func anyElement(path string) string {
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
