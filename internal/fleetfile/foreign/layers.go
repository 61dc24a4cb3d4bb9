package foreign

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleetfile"
)

// nodeList is a cluster from a tool that lists its nodes, and applies patches to each of them in an order of its own.
type nodeList struct {
	*importer
	cluster fleetfile.Cluster
	members []*listedNode
	patches []*listedPatch // in the tool's order
}

// listedNode is a member of a nodeList.
type listedNode struct {
	fleetfile.Server
	entry *node // nil for the stand-in of a role without nodes
}

// level is a layer. Higher levels win.
type level int

const (
	clusterLevel level = iota
	roleLevel
	serverLevel
)

// listedPatch is a patch with its text for each member that gets it.
type listedPatch struct {
	name   string
	at     fleetfile.Position
	level  level
	sealed bool
	texts  map[*listedNode]string
}

const otherFactory = "the manager has one image factory for all clusters"

func noBundle(file string, c fleetfile.Cluster) string {
	return "there is no " + file + ": the secret " + c.Secrets.Secret + " has no value"
}

// addMember adds a node. Its first public and its first private address are carried over.
func (l *nodeList) addMember(entry *node, hostname string, role fleet.Role, addresses string) *listedNode {
	m := &listedNode{entry: entry, Server: fleetfile.Server{Cluster: l.cluster.Name, Role: string(role)}}
	if m.Name = hostname; !strings.Contains(hostname, "${") {
		m.Name = fleet.NodeName(hostname)
	}
	if m.Hostname = m.Name; m.Name != hostname {
		entry.skip("the hostname %q is not a DNS label, so the node is called %s", hostname, m.Name)
	}
	for _, text := range strings.Fields(strings.ReplaceAll(addresses, ",", " ")) {
		switch ip, err := netip.ParseAddr(text); {
		case err != nil:
			entry.skip("%s: %s is not an IP address", m.Name, text)
		case ip.IsPrivate() && m.PrivateIP == "":
			m.PrivateIP = text
		case !ip.IsPrivate() && m.Address == "":
			m.Address = text
		default:
			entry.skip("%s: %s is left out: a server has one public and one private address", m.Name, text)
		}
	}
	if m.Address == "" {
		entry.skip("%s has no public address: give it one, unless an account lists a server of this name", m.Name)
	}
	l.members = append(l.members, m)
	return m
}

// withRole returns the members with a role, or all for "". If there are none it returns a stand-in, so that their patches are kept.
func (l *nodeList) withRole(role fleet.Role) []*listedNode {
	members := slices.DeleteFunc(slices.Clone(l.members), func(m *listedNode) bool { return role != "" && m.Role != string(role) })
	if len(members) == 0 {
		return []*listedNode{{Server: fleetfile.Server{Role: string(role)}}}
	}
	return members
}

// add appends p with the text that render returns for each member. An empty text means that the member does not get it.
func (l *nodeList) add(p *listedPatch, members []*listedNode, render func(*listedNode) (string, error)) error {
	p.texts = map[*listedNode]string{}
	for _, m := range members {
		text, err := render(m)
		if err != nil {
			return err
		}
		if _, ok := l.parsePatch(p.at, variableRef.ReplaceAllString(text, "x")); ok && len(touchedPaths(text)) > 0 {
			p.texts[m] = strings.Trim(strings.TrimPrefix(text, "---\n"), "\n")
		}
	}
	l.patches = append(l.patches, p)
	return nil
}

// result puts each patch into the lowest layer that keeps its effect, and finishes the import.
func (l *nodeList) result() Result {
	for i, p := range l.patches {
		l.raise(p, l.patches[:i])
		done := map[*fleetfile.Layer]bool{}
		for m, text := range p.texts {
			if layer := l.layerOf(m, p.level); !done[layer] {
				done[layer] = true
				if added := addPatch(layer, p.name, text); p.sealed {
					added.Secret = sealedPatch
				}
			}
		}
	}

	shared := len(l.members) > 0 && !slices.ContainsFunc(l.members, func(m *listedNode) bool { return m.Schematic != l.members[0].Schematic })
	for _, m := range l.members {
		if shared {
			l.cluster.Schematic, m.Schematic = m.Schematic, ""
		}
		l.Fleet.Servers = append(l.Fleet.Servers, m.Server)
	}
	l.Fleet.Clusters = append(l.Fleet.Clusters, l.cluster)
	return l.finish()
}

func (l *nodeList) layerOf(m *listedNode, at level) *fleetfile.Layer {
	switch {
	case at == clusterLevel:
		return &l.cluster.Layer
	case at == serverLevel:
		return &m.Layer
	case m.Role == string(fleet.ControlPlane):
		return &l.cluster.ControlPlanes
	}
	return &l.cluster.Workers
}

// raise moves p up until it comes after the earlier patches that it overrides, and all members of its layer have the same text. It
// is moved rather than repeated, because a patch that is applied twice adds the items of its lists twice.
func (l *nodeList) raise(p *listedPatch, earlier []*listedPatch) {
	from, reason := p.level, "it differs between nodes"
	for _, e := range earlier {
		for m, text := range e.texts {
			if e.level > p.level && p.texts[m] != "" && overlap(text, p.texts[m]) {
				p.level, reason = e.level, fmt.Sprintf("it must win over %s:%d", filepath.Base(e.at.File), e.at.Line)
			}
		}
	}
	for m, text := range p.texts {
		for _, other := range l.members {
			if p.texts[other] != text && other.Role == m.Role {
				p.level = serverLevel
			} else if p.texts[other] != text {
				p.level = max(p.level, roleLevel)
			}
		}
	}
	if from < serverLevel && p.level == serverLevel {
		l.skip(p.at, "%s is copied to the servers, because %s; a new server does not get it", p.name, reason)
	}
}

// overlap reports whether the order of two patches may matter.
func overlap(a, b string) bool {
	others := touchedPaths(b)
	return slices.ContainsFunc(touchedPaths(a), func(x string) bool {
		return slices.ContainsFunc(others, func(y string) bool { return strings.HasPrefix(x, y) || strings.HasPrefix(y, x) })
	})
}

var variableRef = regexp.MustCompile(`\$\{[^}\n]*\}`)

// touchedPaths returns the paths of the values that a patch sets or deletes. The path "" stands for all.
func touchedPaths(text string) (paths []string) {
	var walk func(path string, n *node)
	walk = func(path string, n *node) {
		if !n.is(yaml.MappingNode) || n.find("$patch") != nil {
			paths = append(paths, path)
			return
		}
		for _, field := range n.children {
			walk(path+field.key+"/", field)
		}
	}
	im := newImporter(Options{})
	docs, err := im.parse("", variableRef.ReplaceAllString(text, "x"))
	if err != nil {
		return []string{""}
	}
	for _, doc := range docs {
		switch {
		case doc.is(yaml.SequenceNode): // RFC 6902; an operation may fail if another patch has not made its parent yet
			for _, op := range doc.children {
				parts := strings.Split(op.find("path").text(), "/")
				paths = append(paths, strings.Join(parts[:min(len(parts), 3)], "/"))
			}
		case doc.find("kind") != nil:
			paths = append(paths, doc.find("kind").text()+" "+doc.find("name").text()+"/")
		default:
			walk("/", doc)
		}
	}
	return paths
}
