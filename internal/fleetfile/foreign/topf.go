package foreign

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleetfile"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// topf holds the state of an import of topf.yaml. Source of all its rules: topf 0.5, pkg/config.
type topf struct {
	nodeList
	root      *node // as it is in the file, perhaps with encrypted data
	decrypted *node
}

var (
	patchFile     = regexp.MustCompile(`\.ya?ml`)
	valsReference = regexp.MustCompile(`ref\+\w+://`)

	unsupportedImageFields = map[string]string{
		"factory":    otherFactory,
		"platform":   "the manager chooses the image that suits the server",
		"secureboot": "the manager chooses the image that suits the server",
	}
)

// Topf converts a topf.yaml with its folders of patches and its secrets. path is the file or its folder.
func Topf(path string, o Options) (Result, error) {
	path, err := mainFile(path, "topf.yaml", "topf.yml")
	if err != nil {
		return Result{}, err
	}
	t := &topf{nodeList: nodeList{importer: newImporter(o)}}
	if t.root, err = t.readMain(path, "topf", "clusterName", "clusterEndpoint"); err != nil {
		return Result{}, err
	}
	text, _, err := t.load(path)
	if err != nil {
		return Result{}, err
	}
	if t.decrypted, err = t.parseOne(path, text); err != nil {
		return Result{}, err
	}
	if err := checkOnlyDataEncrypted(t.root); err != nil {
		return Result{}, err
	}

	if err := t.readCluster(); err != nil {
		return Result{}, err
	}
	folder := beside(path, t.root.get("patchesDir").text())
	err = cmp.Or(
		t.readBundle(),
		t.readFolder(filepath.Join(folder, "all"), clusterLevel, t.withRole("")),
		t.readFolder(filepath.Join(folder, "control-plane"), roleLevel, t.withRole(fleet.ControlPlane)),
		t.readFolder(filepath.Join(folder, "worker"), roleLevel, t.withRole(fleet.Worker)),
	)
	for _, m := range t.members {
		err = cmp.Or(err, t.readFolder(filepath.Join(folder, "node", m.entry.get("host").text()), serverLevel, []*listedNode{m}))
	}
	if err != nil {
		return Result{}, err
	}
	return t.result(), nil
}

func checkOnlyDataEncrypted(n *node) (err error) {
	if strings.HasPrefix(n.yaml.Value, "ENC[") {
		return errorAt(n.at, "%s is encrypted, and this field cannot be secret: import a decrypted copy of the file, or encrypt only data", n.name())
	}
	for _, child := range n.children {
		if child.key != "data" && child.key != "sops" {
			err = cmp.Or(err, checkOnlyDataEncrypted(child))
		}
	}
	return err
}

// load reads a file, and reports its references to stores of secrets, which topf resolves.
func (t *topf) load(path string) (text string, sealed bool, err error) {
	text, sealed, err = t.read(path)
	for i, line := range strings.Split(text, "\n") {
		if valsReference.MatchString(line) {
			t.skip(fleetfile.Position{File: path, Line: i + 1}, "a ref+ reference is not looked up: write its value into the output")
		}
	}
	return text, sealed, err
}

func (t *topf) readCluster() error {
	t.cluster.Name, t.cluster.Endpoint = t.root.get("clusterName").text(), t.root.get("clusterEndpoint").text()
	t.cluster.TalosVersion = machineconfig.NormalizeVersion(t.root.get("talosVersion").text())
	t.cluster.KubernetesVersion = machineconfig.NormalizeVersion(t.root.get("kubernetesVersion").text())
	t.root.skipFields(unsupportedImageFields)
	t.root.skipFields(map[string]string{"nodesProvider": "programs are not run: add the nodes that it prints to nodes, and import again"})
	for _, key := range []string{"data", "sops", "schematicId", "secretsPath"} { // not every file needs them
		t.root.get(key)
	}

	for _, entry := range t.root.get("nodes").items() {
		role, ok := map[string]fleet.Role{"control-plane": fleet.ControlPlane, "worker": fleet.Worker}[entry.get("role").text()]
		if !ok {
			return errorAt(entry.at, "a node needs a role: control-plane or worker")
		}
		m := t.addMember(entry, entry.get("host").text(), role, entry.get("ip").text())
		entry.get("data")
		entry.skipFields(unsupportedImageFields)
		entry.skipFields(map[string]string{"talosVersion": "a cluster has one version of Talos"})
		if err := t.readSchematic(m); err != nil {
			return err
		}
	}
	return nil
}

func (t *topf) readSchematic(m *listedNode) error {
	id := cmp.Or(m.entry.get("schematicId"), t.root.get("schematicId"))
	name, isFile := strings.CutPrefix(id.text(), "@")
	if !isFile {
		if id != nil {
			id.skip("schematicId: only the image factory knows what an ID stands for: write a Schematic document")
		}
		return nil
	}
	p := &listedPatch{name: "schematicId", at: id.at}
	text, err := t.render(p, beside(id.at.File, name), m)
	if p.sealed {
		id.skip("schematicId: it has encrypted values, and a schematic cannot be secret")
	} else if len(touchedPaths(text)) > 0 {
		m.Schematic = t.addSchematic(t.cluster.Name, strings.TrimPrefix(text, "---\n"))
	}
	return atNode(id, err)
}

func (t *topf) readBundle() error {
	t.setBundle(&t.cluster, "")
	path := beside(t.root.at.File, cmp.Or(t.root.get("secretsPath").text(), "secrets.yaml"))
	if provider := t.root.get("secretsProvider"); provider != nil {
		provider.skip("secretsProvider: programs are not run: save what it prints as %s, remove this field, and import again", path)
		return nil
	}
	if len(existing("", path)) == 0 {
		t.root.skip("%s", noBundle(path, t.cluster))
		return nil
	}
	text, _, err := t.load(path)
	t.setBundle(&t.cluster, text)
	return err
}

// readFolder adds the patches in a folder and its subfolders, in the order of their names. The system ends a loop of links.
func (t *topf) readFolder(folder string, at level, members []*listedNode) error {
	entries, err := os.ReadDir(folder)
	if os.IsNotExist(err) {
		return nil
	}
	for _, entry := range entries {
		path := filepath.Join(folder, entry.Name())
		if info, _ := os.Stat(path); info != nil && info.IsDir() {
			err = t.readFolder(path, at, members)
		} else if patchFile.MatchString(entry.Name()) {
			p := &listedPatch{name: stem(path), at: fleetfile.Position{File: path, Line: 1}, level: at}
			err = t.add(p, members, func(m *listedNode) (string, error) {
				text, err := t.render(p, path, m)
				return escape(text), err
			})
		}
		if err != nil {
			break
		}
	}
	return err
}

// render returns the text of a file for a member, and marks p if it depends on encrypted values.
func (t *topf) render(p *listedPatch, path string, m *listedNode) (string, error) {
	text, sealed, err := t.load(path)
	if p.sealed = p.sealed || sealed; err != nil || !strings.HasSuffix(path, ".tpl") {
		return text, err
	}
	out, err := execute(text, templateData(t.decrypted, m), t.Getenv)
	public, publicErr := execute(text, templateData(t.root, m), t.Getenv)
	if err != nil { // its text may quote a decrypted value
		t.skipTemplate(p, cmp.Or(publicErr, error(fleet.Errorf(fleet.Invalid, "the cause is an encrypted value"))))
		return "", nil
	}
	p.sealed = p.sealed || publicErr != nil || public != out
	return out, nil
}

// templateData returns what topf offers to templates, except the ID of the schematic.
func templateData(root *node, m *listedNode) map[string]any {
	fill := func(n *node, names map[string]string) map[string]any {
		var data map[string]any
		if n := n.find("data"); n != nil {
			_ = n.yaml.Decode(&data) // if it is no mapping, the templates that use it fail
		}
		fields := map[string]any{"Data": data}
		for name, key := range names {
			fields[name] = n.find(key).text()
		}
		return fields
	}
	data := fill(root, map[string]string{"ClusterName": "clusterName", "ClusterEndpoint": "clusterEndpoint", "KubernetesVersion": "kubernetesVersion", "TalosVersion": "talosVersion"})
	for _, entry := range root.find("nodes").items() {
		if m.entry != nil && entry.find("host").text() == m.entry.find("host").text() {
			data["Node"] = fill(entry, map[string]string{"Host": "host", "IP": "ip", "Role": "role", "TalosVersion": "talosVersion"})
		}
	}
	return data
}
