package foreign

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// talhelper holds the state of an import of talconfig.yaml. Source of all its rules: talhelper 3.1, pkg/config and pkg/generate.
type talhelper struct {
	*nodeList
	env       map[string]string // the values of the talenv files, with markers for the encrypted ones
	sealedEnv map[string]string
	variables map[string]string // our names for the encrypted values that patches use
	expanded  int               // bytes that variables have added to the current file
}

// Talhelper converts a talconfig.yaml with its patches, variables and secrets. path is the file or its folder.
func Talhelper(path string, o Options) (Result, error) {
	l, err := openNodeList(path, o, "talhelper", "talconfig", "endpoint")
	if err != nil {
		return Result{}, err
	}
	t := &talhelper{l, map[string]string{}, map[string]string{}, map[string]string{}, 0}
	if err := t.readEnv(); err != nil {
		return Result{}, err
	}
	if err := t.expandNode(t.root); err != nil {
		return Result{}, err
	}

	t.readCluster("endpoint")
	t.cluster.Variables = map[string]fleetfile.Value{}
	t.root.skipFields(map[string]string{"imageFactory": otherFactory})
	if err := t.readNodes(); err != nil {
		return Result{}, err
	}
	if err := t.readBundle(); err != nil {
		return Result{}, err
	}
	if err := t.readPatches(); err != nil {
		return Result{}, err
	}
	return t.result()
}

func (t *talhelper) readNodes() error {
	for _, entry := range t.root.get("nodes").items() {
		role := fleet.Worker
		if entry.get("controlPlane").isTrue() {
			role = fleet.ControlPlane
		}
		m, err := t.addNode(entry, plain(entry.get("hostname")), role, plain(entry.get("ipAddress")))
		if err != nil {
			return err
		}
		m.InstallDisk = diskRule(entry.get("installDiskSelector"))
		entry.skipFields(map[string]string{"installDisk": "names in /dev change between boots: set the server's installDisk to a WWID or a rule"})
		if ignore := entry.get("ignoreHostname"); ignore.isTrue() {
			ignore.skip("ignoreHostname: the manager sets the hostname to identify the node")
		}
	}

	for _, s := range t.sources("schematic", "") {
		for _, m := range s.members {
			m.Schematic = t.addSchematic(t.cluster.Name, withoutMarkers(s.node, encode(s.node)))
		}
	}
	for field, reason := range unsupportedNodeFields {
		for _, s := range t.sources(field, "") {
			s.skip("%s: %s", field, reason)
		}
	}
	return nil
}

// diskRule returns the rule that chooses the same disks as a selector of Talos, or "" if there is none.
func diskRule(selector *node) string {
	if selector == nil {
		return ""
	}
	var terms []string
	for _, field := range selector.children {
		value := plain(field)
		term := field.key + "=" + value
		switch {
		case field.key == "size" && strings.ContainsAny(value, "<>="):
			term = "size" + strings.NewReplacer(" ", "", "==", "=").Replace(value)
		case term == "type=nvme":
			term = "transport=nvme"
		}
		if _, err := fleet.ParseDiskRule(fleet.DiskRulePrefix + term); err != nil || strings.Contains(value, "${") {
			field.skip("installDiskSelector: no disk rule is equivalent to its %s: set the server's installDisk", field.key)
			return ""
		}
		terms = append(terms, term)
	}
	if len(terms) == 0 {
		return ""
	}
	return fleet.DiskRulePrefix + strings.Join(terms, ",")
}

func (t *talhelper) readBundle() error {
	paths := existing(t.resolve(""), "talsecret.sops.yml", "talsecret.yml", "talsecret.sops.yaml", "talsecret.yaml")
	if len(paths) == 0 {
		t.skipBundle("talsecret.sops.yaml")
		return nil
	}
	f, err := t.read(paths[0])
	text, expandErr := t.expandFile(paths[0], f.text)
	t.setBundle(&t.cluster, t.unseal(text))
	return cmp.Or(err, expandErr)
}

// source is the value of a field, with the members that it applies to.
type source struct {
	*node
	level   level
	members []*member
}

// sources returns the values of a node's field: those of controlPlane and worker, then those of the nodes. A node's value replaces
// the role's. If the field has an override switch, the values add up unless the node sets it.
func (t *talhelper) sources(field, override string) (all []source) {
	for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
		members := slices.DeleteFunc(t.withRole(role), func(m *member) bool {
			adds := override != "" && !m.entry.get(override).isTrue()
			return !adds && isSet(m.entry.get(field))
		})
		if n := t.root.get(roleSections[role]).get(field); isSet(n) {
			all = append(all, source{n, roleLevel, members})
		}
	}
	for _, m := range t.nodes {
		if n := m.entry.get(field); isSet(n) {
			all = append(all, source{n, serverLevel, []*member{m}})
		}
	}
	return all
}

var roleSections = map[fleet.Role]string{fleet.ControlPlane: "controlPlane", fleet.Worker: "worker"}

func isSet(n *node) bool { return n != nil && !strings.EqualFold(n.value(), "false") }

// readPatches lists the patches in talhelper's order: the fields, the roles' patches, the nodes', the top level's, the manifests.
func (t *talhelper) readPatches() error {
	patches := append(t.sources("patches", "overridePatches"), source{t.root.get("patches"), clusterLevel, t.withRole("")})
	for _, s := range append(patches, t.sources("extraManifests", "overrideExtraManifests")...) {
		for _, item := range s.items() {
			if err := t.readPatch(s, item); err != nil {
				return err
			}
		}
	}

	// The user's patches decide on the form, and the fields are then written in it.
	written := t.patches
	for _, p := range written {
		for _, rendered := range p.rendered {
			fitConfigForm(&t.cluster, rendered)
		}
	}
	t.patches = nil
	err := t.readFields()
	t.patches = append(t.patches, written...)
	return err
}

func (t *talhelper) readPatch(s source, item *node) error {
	p := &listedPatch{at: item.at, level: s.level, members: s.members}
	text, isManifest := item.text(), s.key == "extraManifests"
	path, isFile := strings.CutPrefix(text, "@")
	if isFile || isManifest {
		path = t.resolve(strings.TrimSpace(path))
		f, err := t.read(path)
		if err != nil {
			return atNode(item, err)
		}
		p.name, p.sealed, text = stem(path), f.sealed, f.text
	}

	return t.add(p, func(m *member) (_ string, err error) {
		text := t.execute(p, text, m)
		if isFile && !isManifest {
			text, err = t.expandFile(path, text)
		}
		return t.withVariables(text), err
	})
}

// execute runs a template for a member. If that fails, it reports p and returns "".
func (t *talhelper) execute(p *listedPatch, text string, m *member) string {
	getenv, endpoint := t.getenv(p.at), t.root.value("endpoint")
	out, err := t.runTemplate(p.at, text, t.templateData(m, endpoint), getenv)
	if err != nil {
		if p.sealed {
			err = errEncrypted
		}
		t.skipTemplate(p, m, err)
		return ""
	}

	// A marker can stand for a value only if the template does nothing but copy it.
	want, err := t.runTemplate(p.at, t.unseal(text), t.templateData(m, t.unseal(endpoint)), func(name string) string { return t.unseal(getenv(name)) })
	if err != nil || want != t.unseal(out) {
		t.skipTemplate(p, m, errors.New("it uses an encrypted value in an expression"))
		return ""
	}
	return out
}

// templateData returns the parts of a node's machine config that are the same here. talhelper offers all of it.
func (t *talhelper) templateData(m *member, endpoint string) any {
	type fields = map[string]any
	network := fields{}
	if m.entry != nil {
		network["NetworkHostname"] = m.Hostname
	}
	return fields{
		"MachineConfig": fields{"MachineType": m.Role, "MachineNetwork": network},
		"ClusterConfig": fields{"ClusterName": plain(t.root.get("clusterName")), "ControlPlane": fields{"Endpoint": endpoint}},
	}
}
