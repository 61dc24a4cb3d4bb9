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
	c := NodeSelector{terms: map[string][]string{}}
	for _, part := range splitList(text) {
		key, value, term := strings.Cut(part, "=")
		switch key, value = strings.TrimSpace(key), strings.TrimSpace(value); {
		case !term:
			c.names = append(c.names, part)
		case key == "" || value == "" && slices.Contains(serverKeys, key):
			return NodeSelector{}, Errorf(Invalid, "%q names no nodes", part).WithHint("write their names, or what they have in common: role=worker,location=fsn1")
		default:
			c.terms[key] = append(c.terms[key], value)
		}
	}
	for _, role := range c.terms["role"] {
		if role != string(Worker) && role != string(ControlPlane) {
			return NodeSelector{}, Errorf(Invalid, "there is no role %q", role).WithHint("use role=%s or role=%s", Worker, ControlPlane)
		}
	}
	if len(c.names) > 0 && len(c.terms) > 0 {
		return NodeSelector{}, Errorf(Invalid, "%q mixes names of nodes with what nodes have in common", text).WithHint("choose by one of the two")
	}
	return c, nil
}

var serverKeys = []string{"role", "location", "product"}

// UsesLabels reports whether the selector refers to Kubernetes labels.
func (c NodeSelector) UsesLabels() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(c.terms)), func(key string) bool { return !slices.Contains(serverKeys, key) })
}

// Matches reports whether the selector selects s, whose node has the given labels.
func (c NodeSelector) Matches(s *Server, labels map[string]string) bool {
	if len(c.names) > 0 {
		return slices.ContainsFunc(c.names, s.matchesName)
	}
	for key, values := range c.terms {
		is, has := labels[key]
		switch key {
		case "role":
			is, has = string(s.Assignment.Role), true
		case "location":
			is, has = s.Location, true
		case "product":
			is, has = s.Product, true
		}
		if !has || !slices.ContainsFunc(values, func(v string) bool { return strings.EqualFold(v, is) }) {
			return false
		}
	}
	return true
}

func (s *Server) matchesName(name string) bool {
	return strings.EqualFold(s.Name, name) || strings.EqualFold(s.Hostname(), name) || s.ID == name
}

// UnknownNames returns the selector's names that match none of the servers.
func (c NodeSelector) UnknownNames(all []Server) []string {
	return slices.DeleteFunc(slices.Clone(c.names), func(name string) bool {
		return slices.ContainsFunc(all, func(s Server) bool { return s.matchesName(name) })
	})
}
