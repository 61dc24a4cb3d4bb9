package machineconfig

import (
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// originComparer carries the origins of values from one state of a config to the state after the next patch.
type originComparer struct {
	*originTracer
	patch    string
	document *parsedDocument
	changed  bool
}

// markAll attributes n and all its descendants to the current patch.
func (c *originComparer) markAll(n *yaml.Node) {
	c.changed = true
	c.setBy[n] = c.patch
	for _, child := range n.Content {
		c.markAll(child)
	}
}

// markRemoved records that the current patch removed a value.
func (c *originComparer) markRemoved(path string) {
	c.changed = true
	*c.removed = append(*c.removed, Origin{c.document.kind, c.document.name, path, 0, c.patch})
}

func (c *originComparer) compareNode(path string, old, n *yaml.Node) {
	if old.Kind != n.Kind || n.Kind == yaml.ScalarNode && (old.Value != n.Value || old.ShortTag() != n.ShortTag()) {
		c.markAll(n)
		return
	}
	c.setBy[n] = c.setBy[old]
	switch n.Kind {
	case yaml.MappingNode:
		c.compareMapping(path, old, n)
	case yaml.SequenceNode:
		c.compareSequence(path, old, n)
	}
}

func (c *originComparer) compareMapping(path string, old, n *yaml.Node) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		if before := yamlnode.Get(old, key.Value); before != nil {
			c.compareNode(keyPath(path, key.Value), before, value)
		} else {
			c.markAll(value)
		}
	}
	for i := 0; i+1 < len(old.Content); i += 2 {
		if key := old.Content[i].Value; yamlnode.Get(n, key) == nil {
			c.markRemoved(keyPath(path, key))
		}
	}
}

// compareSequence pairs the elements of two lists: first by equality, then by identity (such as an interface name), and the
// remaining scalars by position.
func (c *originComparer) compareSequence(path string, old, n *yaml.Node) {
	pair := make([]*yaml.Node, len(n.Content))
	taken := make([]bool, len(old.Content))
	for _, same := range []func(a, b *yaml.Node) bool{equalNodes, sameIdentity} {
		for i, e := range n.Content {
			for j, o := range old.Content {
				if pair[i] == nil && !taken[j] && same(o, e) {
					pair[i], taken[j] = o, true
				}
			}
		}
	}

	for i, e := range n.Content {
		switch {
		case pair[i] != nil:
		case i < len(old.Content) && !taken[i] && e.Kind == yaml.ScalarNode:
			pair[i], taken[i] = old.Content[i], true
		}
		if pair[i] == nil {
			c.markAll(e)
			continue
		}
		c.compareNode(elementPath(path, i), pair[i], e)
	}

	for j := range old.Content {
		if !taken[j] {
			c.markRemoved(elementPath(path, j))
		}
	}
}

func equalNodes(a, b *yaml.Node) bool {
	if a.Kind != b.Kind || len(a.Content) != len(b.Content) || a.Value != b.Value || a.ShortTag() != b.ShortTag() {
		return false
	}
	for i := range a.Content {
		if !equalNodes(a.Content[i], b.Content[i]) {
			return false
		}
	}
	return true
}

// sameIdentity reports whether two list elements are versions of the same item. It compares the first identifying key, such as
// interface or name, that both have.
func sameIdentity(a, b *yaml.Node) bool {
	if a.Kind != yaml.MappingNode || b.Kind != yaml.MappingNode {
		return false
	}
	for _, key := range []string{"interface", "deviceSelector", "vlanId", "name", "path", "network", "destination"} {
		va, vb := yamlnode.Get(a, key), yamlnode.Get(b, key)
		if va != nil && vb != nil {
			return equalNodes(va, vb)
		}
	}
	return false
}

var plainKey = regexp.MustCompile(`^[A-Za-z0-9_$-]+$`)

// keyPath and elementPath format paths like the findings of package schema.
func keyPath(path, key string) string {
	switch {
	case !plainKey.MatchString(key):
		return fmt.Sprintf("%s[%q]", path, key)
	case path == "":
		return key
	}
	return path + "." + key
}

func elementPath(path string, i int) string { return fmt.Sprintf("%s[%d]", path, i) }

// joinPath joins keys and indexes such as [0] into one path.
func joinPath(keys []string) string {
	path := ""
	for _, k := range keys {
		if strings.HasPrefix(k, "[") {
			path += k
			continue
		}
		path = keyPath(path, k)
	}
	return path
}
