package foreign

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleetfile"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
)

// talhelper holds the state of an import of talconfig.yaml. Source of all its rules: talhelper 3.1, pkg/config and pkg/generate.
type talhelper struct {
	nodeList
	root      *node
	env       map[string]string // the values of the talenv files, with markers for the encrypted ones
	sealedEnv map[string]string
	variables map[string]string // our names for the encrypted values that patches use
}

// Talhelper converts a talconfig.yaml with its patches, variables and secrets. path is the file or its folder.
func Talhelper(path string, o Options) (Result, error) {
	path, err := mainFile(path, "talconfig.yaml", "talconfig.yml")
	if err != nil {
		return Result{}, err
	}
	t := &talhelper{nodeList: nodeList{importer: newImporter(o)}, env: map[string]string{}, sealedEnv: map[string]string{}, variables: map[string]string{}}
	if t.root, err = t.readMain(path, "talhelper", "clusterName", "endpoint"); err != nil {
		return Result{}, err
	}
	if err := t.readEnv(filepath.Dir(path)); err != nil {
		return Result{}, err
	}
	if err := t.expandNode(t.root); err != nil {
		return Result{}, err
	}

	t.readCluster()
	if err := cmp.Or(t.readBundle(filepath.Dir(path)), t.readPatches()); err != nil {
		return Result{}, err
	}
	return t.result(), nil
}

func (t *talhelper) readCluster() {
	field := func(n *node, key string) string { return plain(n.get(key), n.get(key).text()) }
	t.cluster.Name, t.cluster.Endpoint = field(t.root, "clusterName"), field(t.root, "endpoint")
	t.cluster.TalosVersion = machineconfig.NormalizeVersion(field(t.root, "talosVersion"))
	t.cluster.KubernetesVersion = machineconfig.NormalizeVersion(field(t.root, "kubernetesVersion"))
	t.cluster.Variables = map[string]fleetfile.Value{}
	t.root.skipFields(map[string]string{"imageFactory": otherFactory})

	for _, entry := range t.root.get("nodes").items() {
		role := fleet.Worker
		if entry.get("controlPlane").isTrue() {
			role = fleet.ControlPlane
		}
		m := t.addMember(entry, field(entry, "hostname"), role, field(entry, "ipAddress"))
		m.InstallDisk = diskRule(entry.get("installDiskSelector"))
		entry.skipFields(map[string]string{"installDisk": "names in /dev change between boots: give the server an installDisk, a WWID or a rule"})
		if ignore := entry.get("ignoreHostname"); ignore.isTrue() {
			ignore.skip("ignoreHostname: the manager sets the hostname, to know the node by it")
		}
	}

	for _, s := range t.sources("schematic", "") {
		for _, m := range s.members {
			m.Schematic = t.addSchematic(t.cluster.Name, plain(s.node, encode(s.node)))
		}
	}
	for field, reason := range unsupportedNodeFields {
		for _, s := range t.sources(field, "") {
			s.skip("%s: %s", field, reason)
		}
	}
}

// diskRule returns the rule that chooses the same disks as a selector of Talos, or "" if there is none.
func diskRule(selector *node) string {
	if selector == nil {
		return ""
	}
	var terms []string
	for _, field := range selector.children {
		value := plain(field, field.text())
		term := field.key + "=" + value
		switch {
		case field.key == "size" && strings.ContainsAny(value, "<>="):
			term = "size" + strings.NewReplacer(" ", "", "==", "=").Replace(value)
		case term == "type=nvme":
			term = "transport=nvme"
		}
		if _, err := fleet.ParseDiskRule(fleet.DiskRulePrefix + term); err != nil || strings.Contains(value, "${") {
			field.skip("installDiskSelector: no disk rule means the same as its %s: give the server an installDisk", field.key)
			return ""
		}
		terms = append(terms, term)
	}
	if len(terms) == 0 {
		return ""
	}
	return fleet.DiskRulePrefix + strings.Join(terms, ",")
}

func (t *talhelper) readBundle(folder string) error {
	t.setBundle(&t.cluster, "")
	paths := existing(folder, "talsecret.yaml", "talsecret.sops.yaml", "talsecret.yml", "talsecret.sops.yml")
	if len(paths) == 0 {
		t.root.skip("%s", noBundle("talsecret.sops.yaml", t.cluster))
		return nil
	}
	text, _, err := t.read(paths[len(paths)-1])
	if err == nil {
		text, err = t.expandFile(paths[len(paths)-1], text)
	}
	t.setBundle(&t.cluster, marker.ReplaceAllStringFunc(text, func(found string) string { return t.sealedEnv[marker.FindStringSubmatch(found)[1]] }))
	return err
}

// source is the value of a field, with the members that it applies to.
type source struct {
	*node
	level   level
	members []*listedNode
}

// sources returns the values of a node's field: those of controlPlane and worker, then those of the nodes. A node's value replaces
// the role's. If the field has an override switch, the values add up unless the node sets it.
func (t *talhelper) sources(field, override string) (all []source) {
	isSet := func(n *node) bool { return n != nil && n.yaml.Value != "false" }
	for _, role := range []struct {
		key  string
		role fleet.Role
	}{{"controlPlane", fleet.ControlPlane}, {"worker", fleet.Worker}} {
		s := source{node: t.root.get(role.key).get(field), level: roleLevel}
		for _, m := range t.withRole(role.role) {
			if !isSet(m.entry.get(cmp.Or(override, field))) {
				s.members = append(s.members, m)
			}
		}
		if isSet(s.node) {
			all = append(all, s)
		}
	}
	for _, m := range t.members {
		if n := m.entry.get(field); isSet(n) {
			all = append(all, source{n, serverLevel, []*listedNode{m}})
		}
	}
	return all
}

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

	// talhelper is older than Talos 1.14, and its users' patches often have fields that the form of 1.14 refuses.
	for _, p := range t.patches {
		for _, text := range p.texts {
			if old, _ := modernise.NeedsRewrite(text, t.form(), modernise.Options{}); old && machineconfig.IsNewerMinor(t.form(), "v1.13") {
				t.cluster.ConfigForm = "v1.13"
			}
		}
	}

	written := t.patches
	t.patches = nil
	err := t.readFields()
	t.patches = append(t.patches, written...)
	return err
}

func (t *talhelper) form() string {
	return cmp.Or(t.cluster.ConfigForm, t.cluster.TalosVersion, machineconfig.NewestTalos())
}

func (t *talhelper) readPatch(s source, item *node) (err error) {
	p := &listedPatch{name: "patch", at: item.at, level: s.level}
	text, isManifest := item.text(), s.key == "extraManifests"
	path, isFile := strings.CutPrefix(text, "@")
	if isFile || isManifest {
		p.name, path = stem(path), beside(item.at.File, strings.TrimSpace(path))
		if text, p.sealed, err = t.read(path); err != nil {
			return atNode(item, err)
		}
	} else if paths := touchedPaths(text); len(paths) > 0 { // like machine-kubelet
		parts := strings.Split(strings.Trim(paths[0], "/"), "/")
		p.name = words(strings.Join(parts[:min(len(parts), 2)], "-"))
	}

	return t.add(p, s.members, func(m *listedNode) (string, error) {
		text, err := t.execute(p, text, m), error(nil)
		if isFile && !isManifest {
			text, err = t.expandFile(path, text)
		}
		return t.withVariables(text), err
	})
}

// execute runs a template for a member. If that fails, it reports p and returns "". talhelper offers the node's whole machine
// config; this offers the parts that are the same here.
func (t *talhelper) execute(p *listedPatch, text string, m *listedNode) string {
	type fields = map[string]any
	data := fields{
		"MachineConfig": fields{"MachineType": m.Role, "MachineNetwork": fields{"NetworkHostname": m.Hostname}},
		"ClusterConfig": fields{"ClusterName": t.cluster.Name, "ControlPlane": fields{"Endpoint": t.root.get("endpoint").text()}},
	}
	input := text
	out, err := execute(text, data, func(name string) string {
		input += t.getenv(name)
		return t.getenv(name)
	})
	if err != nil {
		t.skipTemplate(p, err)
		return ""
	}
	for _, m := range marker.FindAllStringSubmatch(input, -1) {
		if !strings.Contains(out, m[0]) {
			t.skip(p.at, "%s: the template computes with %s, which is encrypted", p.name, m[1])
			return ""
		}
	}
	return out
}
