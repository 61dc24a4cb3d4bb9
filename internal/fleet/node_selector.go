package fleet

import (
	"maps"
	"slices"
	"strings"
)

// NodeSelector selects nodes of a cluster, by name or by attributes.
type NodeSelector struct {
	names []string
	terms map[string][]string // by key; one of the values must match
}

// ParseNodeSelector parses "worker-1,worker-2" or "role=worker,location=fsn1,disk=nvme". The keys role, location and product
// refer to the server, and any other key is a Kubernetes label of the node. An empty text selects all nodes.
func ParseNodeSelector(text string) (NodeSelector, error) {
	sel := NodeSelector{terms: map[string][]string{}}
	for _, part := range SplitList(text, ruleSeparators) {
		key, value, isTerm := strings.Cut(part, "=")
		switch key, value = strings.TrimSpace(key), strings.TrimSpace(value); {
		case !isTerm:
			sel.names = append(sel.names, part)
		case key == "" || value == "" && slices.Contains(serverKeys, key):
			return NodeSelector{}, Errorf(Invalid, "%q specifies no nodes", part).WithHint("use node names or a selector: role=worker,location=fsn1")
		case key == "role" && value == "control-plane": // as Kubernetes spells it
			sel.terms[key] = append(sel.terms[key], string(ControlPlane))
		default:
			sel.terms[key] = append(sel.terms[key], value)
		}
	}
	for _, role := range sel.terms["role"] {
		if role != string(Worker) && role != string(ControlPlane) {
			return NodeSelector{}, Errorf(Invalid, "unknown role %q", role).WithHint("use role=%s or role=%s", Worker, ControlPlane)
		}
	}
	if len(sel.names) > 0 && len(sel.terms) > 0 {
		return NodeSelector{}, Errorf(Invalid, "%q mixes node names with selectors", text).WithHint("use either names or selectors")
	}
	return sel, nil
}

var serverKeys = []string{"role", "location", "product"}

// UsesLabels reports whether the selector refers to Kubernetes labels.
func (sel NodeSelector) UsesLabels() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(sel.terms)), func(key string) bool { return !slices.Contains(serverKeys, key) })
}

// withoutLabels returns the selector without its terms about Kubernetes labels.
func (sel NodeSelector) withoutLabels() NodeSelector {
	sel.terms = maps.Clone(sel.terms)
	maps.DeleteFunc(sel.terms, func(key string, _ []string) bool { return !slices.Contains(serverKeys, key) })
	return sel
}

// Matches reports whether the selector selects s, whose node has the given labels. Names need Resolve first.
func (sel NodeSelector) Matches(s *Server, labels map[string]string) bool {
	if len(sel.names) > 0 {
		return slices.Contains(sel.names, s.ID)
	}
	for key, values := range sel.terms {
		actual, has := labels[key]
		switch key {
		case "role":
			actual, has = string(s.Assignment.Role), true
		case "location":
			actual, has = s.Location, true
		case "product":
			actual, has = s.Product, true
		}
		if !has || !slices.ContainsFunc(values, func(v string) bool { return strings.EqualFold(v, actual) }) {
			return false
		}
	}
	return true
}

// Resolve returns the selector with the IDs of the nodes that it names. It fails if a name means none or several of them.
func (sel NodeSelector) Resolve(c *Cluster, nodes []Server) (NodeSelector, error) {
	var ids, unknown []string
	for _, name := range sel.names {
		s, found, err := c.FindServer(nodes, name)
		if err != nil {
			return sel, err
		}
		if found {
			ids = append(ids, s.ID)
		} else {
			unknown = append(unknown, name)
		}
	}
	if len(unknown) == 0 {
		return NodeSelector{names: ids, terms: sel.terms}, nil
	}

	hint := Advicef("list its nodes: %s", Command("cluster show", c.Name))
	if near := SimilarServerNames(unknown[0], nodes); len(near) > 0 {
		hint = Advicef("did you mean %s? Or %s", strings.Join(near, " or "), hint)
	}
	return sel, Errorf(NotFound, "cluster %s has no node %s", c.Name, strings.Join(unknown, ", ")).WithHint("%s", hint)
}
