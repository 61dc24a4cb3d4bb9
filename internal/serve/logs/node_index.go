package logs

import (
	"net/netip"
	"slices"
	"strings"
)

// Node is a server that may send its logs.
type Node struct {
	ID, Name  string
	Cluster   string   // ID
	Names     []string // possible values of the tag "node"
	Addresses []netip.Prefix
}

const maxNameLength = 63 // for senders that are not known servers

// nodeIndex is a snapshot of the nodes, indexed by address and name.
type nodeIndex struct {
	addresses     map[netip.Prefix][]*Node
	prefixLengths []int
	names         map[string][]*Node
}

func newNodeIndex(nodes []Node) *nodeIndex {
	index := &nodeIndex{addresses: map[netip.Prefix][]*Node{}, names: map[string][]*Node{}}
	for i := range nodes {
		n := &nodes[i]
		for _, p := range n.Addresses {
			index.addresses[p] = append(index.addresses[p], n)
			if !slices.Contains(index.prefixLengths, p.Bits()) {
				index.prefixLengths = append(index.prefixLengths, p.Bits())
			}
		}
		for _, name := range n.Names {
			if !slices.Contains(index.names[name], n) {
				index.names[name] = append(index.names[name], n)
			}
		}
	}
	return index
}

// findByAddr returns the nodes with an address. Separate clusters may use the same private address.
func (i *nodeIndex) findByAddr(a netip.Addr) (all []*Node) {
	for _, bits := range i.prefixLengths {
		if p, err := a.Prefix(bits); err == nil {
			all = append(all, i.addresses[p]...)
		}
	}
	return all
}

// identify returns the key of the node that a line from this address and with this name belongs to. ok is false if the address
// is unknown and allowUnknown is false.
//
// A name only counts within the sender's cluster, so one cluster cannot write into the logs of another.
func (i *nodeIndex) identify(from netip.Addr, name string, allowUnknown bool) (key string, ok bool) {
	senders, named := i.findByAddr(from), i.names[name]
	if len(senders) == 0 && !allowUnknown {
		return "", false
	}
	if len(senders) > 0 {
		named = slices.DeleteFunc(slices.Clone(named), func(n *Node) bool {
			return !slices.ContainsFunc(senders, func(s *Node) bool { return s.Cluster == n.Cluster })
		})
	}
	switch {
	case len(named) == 1:
		return NodeKey(named[0].ID, named[0].Name), true
	case len(senders) == 1:
		return NodeKey(senders[0].ID, senders[0].Name), true
	case name != "" && len(name) <= maxNameLength:
		return strings.ReplaceAll(name, "/", "_"), true // so that it cannot match a server's key
	}
	return from.String(), true
}
