package foreign

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// The weights of the first patch of a cluster, and of a machine set or machine. Source: Omni's client/pkg/constants.
const omniClusterWeight, omniMachineWeight = 200, 400

// omniTemplate is an Omni cluster template that is being converted.
type omniTemplate struct {
	*importer
	root       *node // the Cluster document
	sets       []*node
	workerSets int
	machines   map[string]*node // Machine documents by UUID, until their set takes them
	cluster    fleetfile.Cluster
	patches    []patch // of the cluster
}

// Omni converts a cluster template of Omni. path is the template, or a folder that has it under a usual name.
func Omni(path string, o Options) (Result, error) {
	t := &omniTemplate{importer: newImporter(o), machines: map[string]*node{}}
	if err := t.findMain(path, "cluster-template.yaml", "template.yaml", "cluster.yaml"); err != nil {
		return Result{}, err
	}
	if err := t.load(); err != nil {
		return Result{}, err
	}

	t.convertCluster()
	if err := fleet.CheckEndpoint(t.cluster.Name, o.Endpoint); o.Endpoint != "" && err != nil {
		return Result{}, err
	}
	for _, set := range t.sets {
		t.convertSet(set)
	}
	for uuid, machine := range t.machines {
		machine.skip("Machine %s: no ControlPlane or Workers lists it", uuid)
	}
	if len(t.Fleet.Servers) > 0 {
		t.root.skip("server names: Omni has only their SMBIOS UUIDs. The manager finds a server by its UUID once it has read its hardware, "+
			"which restarts the server: %s. Or replace each UUID with the server's name", fleet.Command("server rescue", fleet.NamePlaceholder))
	}
	t.Fleet.Clusters = append(t.Fleet.Clusters, t.cluster)
	return t.finish()
}

// load reads the documents of the template and sorts them by kind.
func (t *omniTemplate) load() error {
	f, err := t.read(t.main)
	if err != nil {
		return err
	}
	docs, err := t.parse(t.main, f.text)
	if f.sealed {
		raw, _ := readText(t.main) // read has decoded and parsed it already
		encrypted, _ := t.parse(t.main, raw)
		if err == nil {
			err = checkNotEncrypted("inline", encrypted...)
		}
	}
	if err != nil {
		return err
	}

	for _, doc := range docs {
		switch kind, name := doc.value("kind"), strings.ToLower(doc.value("name")); {
		case kind == "Cluster" && t.root != nil:
			return errorAt(doc.at, "only one Cluster is allowed; the first is on line %d", t.root.at.Line)
		case kind == "Cluster":
			t.root = doc
		case kind == "ControlPlane":
			t.sets = append(t.sets, doc)
		case kind == "Workers":
			t.sets = append(t.sets, doc)
			t.workerSets++
		case kind == "Machine" && t.machines[name] != nil:
			return errorAt(doc.at, "Machine %s is already defined on line %d", name, t.machines[name].at.Line)
		case kind == "Machine":
			t.machines[name] = doc
		default:
			doc.skip("document: its kind is not Cluster, ControlPlane, Workers or Machine")
		}
	}
	if t.root.value("name") == "" {
		return fleet.Errorf(fleet.Invalid, "%s is not a cluster template: it has no document with kind: Cluster and a name", t.main).
			WithHint("export one: omnictl cluster template export --cluster NAME")
	}
	return nil
}

func (t *omniTemplate) convertCluster() {
	c, name := &t.cluster, readOmniHeader(t.root)
	c.Name = clusterName(t.root.find("name"))
	c.TalosVersion = fleet.NormalizeVersion(t.root.get("talos").get("version").text())
	c.KubernetesVersion = fleet.NormalizeVersion(t.root.get("kubernetes").get("version").text())
	c.Schematic = t.schematic(c.Name, t.root)
	t.patches = t.readPatches(t.root, omniClusterWeight, "cluster-"+name)
	addPatches(&c.Layer, t.patches...)

	if c.Endpoint = t.Endpoint; c.Endpoint == "" {
		t.root.skip("endpoint: a template has none, because Omni itself is the endpoint. Before you run plan, " +
			"add endpoint: https://HOST:6443 to the Cluster, or import again with --endpoint")
	}
	t.root.skip("secrets: Omni keeps them, so the cluster gets new ones, and its servers must be reinstalled, which deletes their data. "+
		"If the cluster was imported into Omni, adopt it instead, with the archive of that import: %s",
		fleet.Command("cluster adopt", c.Name, "--secrets", "@controlplane.yaml"))
	t.skipFeatures()
}

// readPatches returns the patches of a document in the order in which Omni applies them: by their IDs, compared as text. The
// cluster's come before those of a set and those of a machine, whatever their IDs. Source: Omni's layeredresource package.
func (t *omniTemplate) readPatches(doc *node, weight int, owner string) (patches []patch) {
	byID := map[string]patch{}
	for i, entry := range doc.get("patches").items() {
		name, file, override := entry.get("name").text(), entry.get("file").text(), entry.get("idOverride").text()
		entry.get("labels") // these two only describe the patch
		title := entry.get("annotations").value("name")
		id := cmp.Or(override, fmt.Sprintf("%03d-%s-%s", weight+i, owner, cmp.Or(name, file)))

		p, ok := t.readPatch(entry)
		if _, taken := byID[id]; taken {
			entry.skip("patch: duplicate ID %s, which Omni rejects", id)
		} else if ok {
			if file != "" {
				title = cmp.Or(title, stem(file))
			}
			p.name = cmp.Or(name, title, id)
			byID[id] = p
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		patches = append(patches, byID[id])
	}
	return patches
}

func (t *omniTemplate) readPatch(entry *node) (p patch, ok bool) {
	name, inline := entry.get("file").text(), entry.get("inline")
	f := file{sealed: t.files[t.main].sealed}
	switch {
	case (name == "") == (inline == nil):
		entry.skip("patch: it needs either file or inline")
		return p, false
	case inline.is(yaml.ScalarNode):
		f.text = inline.text()
	case inline != nil:
		f.text = encode(inline.items()...)
	default:
		// Older versions of omnictl start at the working directory.
		path := append(existing("", t.resolve(name), name), t.resolve(name))[0]
		var err error
		if f, err = t.read(path); err != nil {
			entry.skip("the patch %s: %v", stem(name), err)
			return p, false
		}
	}

	p, ok = t.parsePatch(entry.at, f.text)
	p.sealed = f.sealed
	fitConfigForm(&t.cluster, p)
	return p, ok
}

// convertSet adds the servers of a ControlPlane or Workers document. Its patches go to the layer of its role, or to a Config if
// there are several sets of workers.
func (t *omniTemplate) convertSet(set *node) {
	name, role, layer := cmp.Or(readOmniHeader(set), "workers"), fleet.Worker, &t.cluster.Workers
	if set.value("kind") == "ControlPlane" {
		name, role, layer = "control-planes", fleet.ControlPlane, &t.cluster.ControlPlanes
	}
	member := fleetfile.Server{Cluster: t.cluster.Name, Role: string(role)}
	patches := t.readPatches(set, omniMachineWeight, t.root.value("name")+"-"+name)
	if role == fleet.Worker && t.workerSets > 1 && len(patches) > 0 {
		member.Config = t.addConfig(t.cluster.Name+"-"+name, patches)
	} else {
		addPatches(layer, patches...)
	}
	member.Schematic = t.schematic(t.cluster.Name+"-"+name, set, t.root)
	skipSetFields(set, member)

	for _, uuid := range set.get("machines").items() {
		member.Name = strings.ToLower(uuid.text())
		if t.hasServer(member.Name) {
			uuid.skip("machine %s: it is listed twice", member.Name)
			continue
		}
		t.Fleet.Servers = append(t.Fleet.Servers, t.convertMachine(member, set, slices.Concat(t.patches, patches)))
	}
}

// convertMachine completes a server with its Machine document, which is optional.
func (t *omniTemplate) convertMachine(s fleetfile.Server, set *node, inherited []patch) fleetfile.Server {
	machine := t.machines[s.Name]
	delete(t.machines, s.Name)

	own := t.readPatches(machine, omniMachineWeight, "cm-"+readOmniHeader(machine))
	t.addOwnPatches(&s, inherited, own)
	s.InstallDisk = omniInstallDisk(machine.get("install"))
	if s.Schematic = t.schematic(t.cluster.Name+"-"+cmp.Or(s.Hostname, s.Name), machine, set, t.root); s.Schematic == t.cluster.Schematic {
		s.Schematic = ""
	}
	if locked := machine.get("locked"); locked.isTrue() {
		locked.skip("locked: the manager has no such lock, so applies and upgrades of the cluster include this server")
	}
	return s
}

// schematic returns the name of the schematic for the first of docs, or "" if it needs none. For extensions and for kernel
// arguments, the first document that has a list decides, even if the list is empty.
func (t *omniTemplate) schematic(name string, docs ...*node) string {
	var extensions, args *node
	for _, doc := range docs {
		extensions, args = cmp.Or(extensions, doc.get("systemExtensions")), cmp.Or(args, doc.get("kernelArgs"))
	}
	if extensions == nil && args == nil {
		return ""
	}

	customization := map[string]any{}
	if items := extensions.items(); len(items) > 0 {
		customization["systemExtensions"] = map[string]any{"officialExtensions": items}
	}
	if items := args.items(); len(items) > 0 {
		customization["extraKernelArgs"] = items
	}
	return t.addSchematic(name, encode(map[string]any{"customization": customization}))
}
