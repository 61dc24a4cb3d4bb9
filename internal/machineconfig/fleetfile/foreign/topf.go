package foreign

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// topf holds the state of an import of topf.yaml. Source of all its rules: topf 0.5, pkg/config.
type topf struct {
	*nodeList
	decrypted *node // root with its data decrypted
}

var (
	patchFile     = regexp.MustCompile(`\.ya?ml`)
	valsReference = regexp.MustCompile(`ref\+\w+://`)

	unsupportedImageFields = map[string]string{"factory": otherFactory, "platform": chosenImage, "secureboot": chosenImage}
)

// Topf converts a topf.yaml with its folders of patches and its secrets. path is the file or its folder.
func Topf(path string, o Options) (Result, error) {
	l, err := openNodeList(path, o, "topf", "topf", "clusterEndpoint")
	if err != nil {
		return Result{}, err
	}
	t := &topf{nodeList: l}
	f, err := t.load(t.main)
	if err != nil {
		return Result{}, err
	}
	if t.decrypted, err = t.parseOne(t.main, f.text); err != nil {
		return Result{}, err
	}

	t.readCluster("clusterEndpoint")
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

// load reads a file, and reports its references to stores of secrets, which topf resolves.
func (t *topf) load(path string) (file, error) {
	f, err := t.read(path)
	for i, line := range strings.Split(f.text, "\n") {
		if valsReference.MatchString(line) {
			t.skip(fleetfile.Position{File: path, Line: i + 1}, "ref+ references are not resolved: add the value to the output")
		}
	}
	return f, err
}

func (t *topf) readNodes() error {
	t.root.skipFields(unsupportedImageFields)
	t.root.skipFields(map[string]string{"nodesProvider": "nodes from a command are not imported: add its output to nodes, and import again"})
	for _, key := range []string{"data", "sops", "schematicId"} { // known, even if nothing reads them
		t.root.get(key)
	}

	for _, entry := range t.root.get("nodes").items() {
		role, ok := map[string]fleet.Role{"control-plane": fleet.ControlPlane, "worker": fleet.Worker}[entry.get("role").text()]
		if !ok {
			return errorAt(entry.at, "a node needs a role: control-plane or worker")
		}
		m, err := t.addNode(entry, entry.get("host").text(), role, entry.get("ip").text())
		if err != nil {
			return err
		}
		entry.get("data")
		entry.skipFields(unsupportedImageFields)
		entry.skipFields(map[string]string{"talosVersion": "a cluster has one Talos version"})
		if err := t.readSchematic(m); err != nil {
			return err
		}
	}
	return nil
}

func (t *topf) readSchematic(m *member) error {
	id := cmp.Or(m.entry.get("schematicId"), t.root.get("schematicId"))
	name, isFile := strings.CutPrefix(id.text(), "@")
	if !isFile {
		if id != nil {
			id.skip("schematicId: only the Image Factory can resolve an ID: add a Schematic document")
		}
		return nil
	}
	p := &listedPatch{name: "schematicId", at: id.at}
	text, err := t.render(p, t.resolve(name), m)
	if p.sealed {
		id.skip("schematicId: it has encrypted values, and a schematic cannot be secret")
	} else if _, ok := t.parsePatch(id.at, text); ok {
		m.Schematic = t.addSchematic(t.cluster.Name, strings.TrimPrefix(text, "---\n"))
	}
	return atNode(id, err)
}

func (t *topf) readBundle() error {
	path := t.resolve(cmp.Or(t.root.get("secretsPath").text(), "secrets.yaml"))
	if provider := t.root.get("secretsProvider"); provider != nil {
		provider.skip("secretsProvider: commands are not run: save its output as %s, remove this field, and import again", path)
		return nil
	}
	f, err := t.load(path)
	if errors.Is(err, fs.ErrNotExist) {
		t.skipBundle(path)
		return nil
	}
	t.setBundle(&t.cluster, f.text)
	return err
}

func (t *topf) readPatches() error {
	field := t.root.get("patchesDir")
	folder := t.resolve(field.text())
	if _, err := os.Stat(folder); err != nil {
		return errorAt(cmp.Or(field, t.root).at, "%v", err)
	}
	if err := t.readFolder(filepath.Join(folder, "all"), clusterLevel, t.withRole("")); err != nil {
		return err
	}
	if err := t.readFolder(filepath.Join(folder, "control-plane"), roleLevel, t.withRole(fleet.ControlPlane)); err != nil {
		return err
	}
	if err := t.readFolder(filepath.Join(folder, "worker"), roleLevel, t.withRole(fleet.Worker)); err != nil {
		return err
	}

	hosts, _ := os.ReadDir(filepath.Join(folder, "node"))
	for _, host := range hosts {
		if i := slices.IndexFunc(t.nodes, func(m *member) bool { return m.entry.value("host") == host.Name() }); i >= 0 {
			if err := t.readFolder(filepath.Join(folder, "node", host.Name()), serverLevel, t.nodes[i:i+1]); err != nil {
				return err
			}
		} else if host.IsDir() {
			t.root.skip("the patches in node/%s: no node has this host", host.Name())
		}
	}
	return nil
}

// readFolder adds the patches in a folder and its subfolders, in the order of their names.
func (t *topf) readFolder(folder string, at level, members []*member) error {
	entries, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		path := filepath.Join(folder, entry.Name())
		switch info, statErr := os.Stat(path); {
		case statErr != nil: // also ends a loop of links
			err = fleet.Errorf(fleet.Invalid, "%w", statErr)
		case info.IsDir():
			err = t.readFolder(path, at, members)
		case patchFile.MatchString(entry.Name()):
			p := &listedPatch{name: stem(path), at: fleetfile.Position{File: path, Line: 1}, level: at, members: members}
			err = t.add(p, func(m *member) (string, error) {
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
func (t *topf) render(p *listedPatch, path string, m *member) (string, error) {
	f, err := t.load(path)
	if p.sealed = p.sealed || f.sealed; err != nil || !strings.HasSuffix(path, ".tpl") {
		return f.text, err
	}
	getenv := func(name string) string { return t.environment(p.at, name) }
	out, err := t.runTemplate(p.at, f.text, t.templateData(t.decrypted, m), getenv)
	public, publicErr := t.runTemplate(p.at, f.text, t.templateData(t.root, m), getenv)
	if err != nil {
		if publicErr == nil || f.sealed {
			publicErr = errEncrypted
		}
		t.skipTemplate(p, m, publicErr)
		return "", nil
	}
	p.sealed = p.sealed || publicErr != nil || public != out
	return out, nil
}

// templateData returns what topf offers to templates, except the ID of the schematic. A future server has no host and no IP.
func (t *topf) templateData(root *node, m *member) map[string]any {
	var entry *node
	self := map[string]any{"Role": "worker"}
	if m.Role == string(fleet.ControlPlane) {
		self["Role"] = "control-plane"
	}
	if i := slices.Index(t.nodes, m); i >= 0 {
		entry = root.lookup("nodes").items()[i]
		self["Host"], self["IP"] = entry.value("host"), entry.value("ip")
	}
	self["Data"], self["TalosVersion"] = dataOf(entry), entry.value("talosVersion")

	return map[string]any{
		"ClusterName": root.value("clusterName"), "ClusterEndpoint": root.value("clusterEndpoint"),
		"TalosVersion": root.value("talosVersion"), "KubernetesVersion": root.value("kubernetesVersion"),
		"Data": dataOf(root), "Node": self,
	}
}

func dataOf(n *node) (data map[string]any) {
	if n = n.lookup("data"); n != nil {
		_ = n.yaml.Decode(&data) // if it is no mapping, the templates that use it fail
	}
	return data
}
