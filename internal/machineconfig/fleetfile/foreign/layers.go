package foreign

import (
	"cmp"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// nodeList is a cluster from a tool that lists its nodes, and applies patches to each of them in an order of its own.
type nodeList struct {
	*importer
	root    *node // the main file, not decrypted
	cluster fleetfile.Cluster
	nodes   []*member
	// future stands for the control planes and the workers that are added later. They get only the patches of shared layers.
	future  map[fleet.Role]*member
	patches []*listedPatch // in the tool's order
}

// member is a node of a nodeList, or a future server.
type member struct {
	fleetfile.Server
	entry *node // nil for a future server
}

// level is a layer. Higher levels win.
type level int

const (
	clusterLevel level = iota
	roleLevel
	serverLevel
)

// listedPatch is a patch whose text may differ between its members.
type listedPatch struct {
	name     string
	at       fleetfile.Position
	level    level
	members  []*member
	sealed   bool
	rendered map[*member]patch // without the members that do not get it
}

const (
	otherFactory = "the manager uses one Image Factory for all clusters"
	chosenImage  = "the manager selects the image for each server"
)

// openNodeList reads the main file of a tool. path is the file or its folder.
func openNodeList(path string, o Options, tool, stem, endpointKey string) (*nodeList, error) {
	l := &nodeList{importer: newImporter(o), future: map[fleet.Role]*member{}}
	for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
		l.future[role] = &member{Server: fleetfile.Server{Role: string(role)}}
	}
	if err := l.findMain(path, stem+".yaml", stem+".yml"); err != nil {
		return nil, err
	}
	text, err := readText(l.main)
	if err != nil {
		return nil, err
	}
	if l.root, err = l.parseOne(l.main, text); err != nil {
		return nil, err
	}

	for _, key := range []string{"clusterName", endpointKey} {
		if l.root.get(key).text() == "" {
			return nil, errorAt(l.root.at, "%s is missing: is this a %s file?", key, tool)
		}
	}
	return l, checkNotEncrypted("data", l.root)
}

func (l *nodeList) readCluster(endpointKey string) {
	l.cluster.Name, l.cluster.Endpoint = clusterName(l.root.get("clusterName")), plain(l.root.get(endpointKey))
	l.cluster.TalosVersion = fleet.NormalizeVersion(plain(l.root.get("talosVersion")))
	l.cluster.KubernetesVersion = fleet.NormalizeVersion(plain(l.root.get("kubernetesVersion")))
	l.setBundle(&l.cluster, "")
}

func (l *nodeList) skipBundle(file string) {
	l.root.skip("%s not found: the secret %s has no value. Add that file and import again. "+
		"If no node runs yet, you can remove secrets from the Cluster to generate new ones", file, l.cluster.Secrets.Secret)
}

// addNode adds a node. Its first public and its first private address are carried over.
func (l *nodeList) addNode(entry *node, hostname string, role fleet.Role, addresses string) (*member, error) {
	m := &member{entry: entry, Server: fleetfile.Server{Cluster: l.cluster.Name, Role: string(role)}}
	if m.Name = hostname; !strings.Contains(hostname, "${") {
		m.Name = nodeName(hostname)
	}
	if m.Hostname = m.Name; m.Name != hostname {
		entry.skip("the hostname %q is not a DNS label, so the node is named %s", hostname, m.Name)
	}
	if i := slices.IndexFunc(l.nodes, func(other *member) bool { return other.Name == m.Name }); i >= 0 {
		return nil, errorAt(entry.at, "the node on line %d is also named %s: use names that differ before the first dot", l.nodes[i].entry.at.Line, m.Name)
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
			entry.skip("%s: %s is skipped: a server has one public and one private address", m.Name, text)
		}
	}
	if m.Address == "" {
		entry.skip("%s has no public address: set one, unless an account lists a server with this name", m.Name)
	}
	l.nodes = append(l.nodes, m)
	return m, nil
}

// withRole returns the nodes and then the future server of a role, or of both roles for "".
func (l *nodeList) withRole(role fleet.Role) []*member {
	all := slices.Concat(l.nodes, []*member{l.future[fleet.ControlPlane], l.future[fleet.Worker]})
	return slices.DeleteFunc(all, func(m *member) bool { return role != "" && m.Role != string(role) })
}

// variableMask stands for a variable in the parsed form of a patch.
const variableMask = "VARIABLE"

var variableRef = regexp.MustCompile(`\$\{[^}\n]*\}`)

// add appends p with the escaped text that render returns for each member. An empty text means that the member does not get it.
func (l *nodeList) add(p *listedPatch, render func(*member) (string, error)) error {
	p.rendered = map[*member]patch{}
	byText := map[string]patch{}
	for _, m := range p.members {
		text, err := render(m)
		if err != nil {
			return err
		}
		text = l.withoutGeneratedRules(p.at, text)
		parsed, ok := byText[text]
		if !ok {
			parsed, _ = l.parsePatch(p.at, variableRef.ReplaceAllString(text, variableMask)) // YAML would read the braces as a mapping
			parsed.text = strings.Trim(strings.TrimPrefix(text, "---\n"), "\n")
			byText[text] = parsed
		}
		if len(parsed.paths) > 0 {
			p.rendered[m], p.name = parsed, cmp.Or(p.name, parsed.subject())
		}
	}
	l.patches = append(l.patches, p)
	return nil
}

// result puts each patch into the lowest layer that keeps its effect, and finishes the import.
func (l *nodeList) result() (Result, error) {
	for i, p := range l.patches {
		l.raise(p, l.patches[:i])
		done := map[*fleetfile.Layer]bool{}
		for m, rendered := range p.rendered {
			if layer := l.layerOf(m, p.level); !done[layer] {
				done[layer] = true
				addPatches(layer, patch{name: p.name, text: rendered.text, sealed: p.sealed})
			}
		}
	}

	shared := !slices.ContainsFunc(l.nodes, func(m *member) bool { return m.Schematic != l.nodes[0].Schematic })
	for _, m := range l.nodes {
		if shared {
			l.cluster.Schematic, m.Schematic = m.Schematic, ""
		}
		l.fitHostname(&m.Server, l.patchesOf(m))
		l.Fleet.Servers = append(l.Fleet.Servers, m.Server)
	}
	l.Fleet.Clusters = append(l.Fleet.Clusters, l.cluster)
	return l.finish()
}

// patchesOf returns the patches that a member gets, in the tool's order.
func (l *nodeList) patchesOf(m *member) (all []patch) {
	for _, p := range l.patches {
		if rendered, ok := p.rendered[m]; ok {
			rendered.sealed = p.sealed
			all = append(all, rendered)
		}
	}
	return all
}

func (l *nodeList) layerOf(m *member, at level) *fleetfile.Layer {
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
	if p.level == serverLevel {
		return
	}
	reason := "it differs between nodes"
	for _, e := range earlier {
		for m, rendered := range e.rendered {
			if e.level > p.level && rendered.overlaps(p.rendered[m]) {
				p.level, reason = e.level, fmt.Sprintf("it must override %s:%d", filepath.Base(e.at.File), e.at.Line)
			}
		}
	}

	if p.rendered[l.future[fleet.ControlPlane]].text != p.rendered[l.future[fleet.Worker]].text {
		p.level = max(p.level, roleLevel)
	}
	for _, m := range l.nodes {
		if p.rendered[m].text != p.rendered[l.future[fleet.Role(m.Role)]].text {
			p.level = serverLevel
		}
	}
	if p.level == serverLevel {
		l.skip(p.at, "%s is copied to the servers, because %s; a new server does not get it", p.name, reason)
	}
}
