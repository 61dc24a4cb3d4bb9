package foreign

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// Terraform converts the clusters in a state of Terraform or OpenTofu that the provider siderolabs/talos made. path is the state,
// or a folder with terraform.tfstate.
func Terraform(path string, o Options) (Result, error) {
	s := &state{importer: newImporter(o)}
	if err := s.load(path); err != nil {
		return Result{}, err
	}

	clusters := map[string][]*stateNode{}
	for _, m := range s.members() {
		m.patches = slices.Concat(s.readPatches(m.config, m.config.index != ""), s.readPatches(m.apply, true))
		m.all = slices.Clone(m.patches)
		m.schematic = s.schematicOf(m)
		name := fleet.DNSLabel(m.config.value("cluster_name"))
		clusters[name] = append(clusters[name], m)
	}
	for _, name := range slices.Sorted(maps.Keys(clusters)) {
		slices.SortStableFunc(clusters[name], func(a, b *stateNode) int { return cmp.Compare(a.role(), b.role()) }) // control planes decide
		if err := s.convertCluster(clusters[name]); err != nil {
			return Result{}, err
		}
	}

	for _, schematic := range s.schematics {
		before := len(s.Fleet.Schematics)
		if name := s.addSchematic(schematic.name, schematicText(schematic)); len(s.Fleet.Schematics) > before {
			schematic.skip("%s: no installer image references it. Set schematic: %s where needed", schematic, name)
		}
	}
	if len(s.applies) > 0 {
		s.applies[0].skip("%s: Terraform would undo the manager's changes, and may reset nodes when you destroy these resources. "+
			"Remove them with terraform state rm, and from the configuration", s.applies[0].kind)
	}
	return s.finish()
}

func (s *state) convertCluster(members []*stateNode) error {
	first := members[0].config
	for _, m := range members {
		if m.config.value("machine_secrets", "cluster", "id") != first.value("machine_secrets", "cluster", "id") {
			return errorAt(m.config.at, "%s and %s have the same cluster name, but different secrets: import a copy of the state without one of them", first, m.config)
		}
	}
	bundle, err := machineconfig.ExtractSecrets([]byte(encode(first.lookup("machine_secrets"))), time.Time{})
	if err != nil || first.lookup("cluster_name") == nil {
		return errorAt(first.at, "%s lacks cluster_name or complete machine_secrets", first)
	}

	var c fleetfile.Cluster
	c.Name = clusterName(first.lookup("cluster_name"))
	s.setBundle(&c, string(bundle))
	c.Endpoint = agreedAttribute(members, "cluster_endpoint")
	c.KubernetesVersion = withV(agreedAttribute(members, "kubernetes_version"))
	s.setTalosVersion(&c, members)
	if !slices.ContainsFunc(members, func(m *stateNode) bool { return m.schematic.node == nil }) { // else one would inherit it
		c.Schematic = s.addSchematic(c.Name, schematicText(members[0].schematic))
	}

	controlPlanes := slices.DeleteFunc(slices.Clone(members), func(m *stateNode) bool { return m.role() != fleet.ControlPlane })
	workers := slices.DeleteFunc(slices.Clone(members), func(m *stateNode) bool { return m.role() != fleet.Worker })
	if len(controlPlanes) > 0 && len(workers) > 0 { // else the patches may not suit the other role
		addPatches(&c.Layer, takeShared(members)...)
	}
	addPatches(&c.ControlPlanes, takeShared(controlPlanes)...)
	addPatches(&c.Workers, takeShared(workers)...)
	for _, m := range members {
		s.convertMember(&c, m)
	}
	s.Fleet.Clusters = append(s.Fleet.Clusters, c)
	return nil
}

// agreedAttribute returns an attribute of the first data source. It reports each data source with a different value.
func agreedAttribute(members []*stateNode, key string) string {
	value := members[0].config.value(key)
	for _, m := range members {
		if other := m.config.lookup(key); other != nil && other.text() != value {
			other.skip("%s %s: a cluster has only one; using %s", key, other.text(), value)
		}
	}
	return value
}

func withV(version string) string {
	if version == "" {
		return ""
	}
	return "v" + strings.TrimPrefix(version, "v")
}

// setTalosVersion takes the version from the installer image. The attribute talos_version only chooses the form of the config.
func (s *state) setTalosVersion(c *fleetfile.Cluster, members []*stateNode) {
	form := withV(agreedAttribute(members, "talos_version"))
	for _, m := range members {
		version := machineconfig.ImageVersion(m.installImage())
		if c.TalosVersion = cmp.Or(c.TalosVersion, version); version != "" && version != c.TalosVersion {
			m.config.skip("Talos %s: a cluster has only one version; using %s", version, c.TalosVersion)
		}
	}
	if c.TalosVersion == "" {
		c.TalosVersion = form
		members[0].config.skip("the running Talos version: no installer image specifies it. Check talosVersion: %s; if you raise it, add configForm: %[1]s", form)
	}
	if fleet.IsNewerMinor(c.TalosVersion, form) {
		c.ConfigForm = form
	}
}

// convertMember adds a Server for a node, or a Config for the remaining patches of a data source without nodes.
func (s *state) convertMember(c *fleetfile.Cluster, m *stateNode) {
	server := fleetfile.Server{Cluster: c.Name, Role: string(m.role())}
	if m.schematic.node != nil {
		if name := s.addSchematic(c.Name+"-"+m.schematic.name, schematicText(m.schematic)); name != c.Schematic {
			server.Schematic = name
		}
	}
	if m.apply.node == nil && m.server.node == nil {
		if len(m.patches) > 0 {
			server.Config = s.addConfig(c.Name+"-"+cmp.Or(m.config.index, m.config.name), m.patches)
		}
		m.config.skip("the nodes of %s: the state has none. Add a Server for each, with %s", m.config, describeFields(server))
		return
	}

	shared := slices.DeleteFunc(slices.Clone(m.all), func(p patch) bool { return indexOfPatch(m.patches, p) >= 0 })
	s.addOwnPatches(&server, shared, m.patches)
	if server.Name = m.server.value("name"); server.Name != "" {
		server.PrivateIP = cloudPrivateIP(m.server)
	} else {
		server.Address, server.PrivateIP = s.addresses(m.apply)
		server.Name = uniqueName(cmp.Or(server.Hostname, server.Address), s.hasServer)
		if _, err := netip.ParseAddr(server.Address); err != nil {
			m.apply.skip("%s: %s is not an IP address. Set address on the Server %s", m.apply, server.Address, server.Name)
			server.Address = ""
		}
	}
	if server.Hostname == server.Name && server.Address == "" { // with an address, the provider may have another name
		server.Hostname = ""
	}
	s.Fleet.Servers = append(s.Fleet.Servers, server)
}

func (m *stateNode) role() fleet.Role {
	if m.config.value("machine_type") == "worker" {
		return fleet.Worker
	}
	return fleet.ControlPlane
}

// installImage returns the installer that talos_machine or the last patch sets. The provider's default says nothing about nodes.
func (m *stateNode) installImage() (image string) {
	for _, p := range m.all {
		image = cmp.Or(p.field("", "machine", "install", "image").value(), p.field("UnattendedInstallConfig", "installer", "image").value(), image)
	}
	return cmp.Or(m.apply.value("image"), image)
}

// schematicOf returns the schematic in a node's installer image. Without an image, it goes by the key of for_each.
func (s *state) schematicOf(m *stateNode) instance {
	image := m.installImage()
	for _, schematic := range s.schematics {
		if strings.Contains(image, "/"+schematic.value("id")+":") || image == "" && schematic.hasKey(m.config.index) {
			return schematic
		}
	}
	if image != "" && !strings.HasPrefix(image, "ghcr.io/siderolabs/installer:") {
		m.config.skip("the extensions of the installer image: the state lacks its schematic. Add a Schematic before you install or upgrade")
	}
	return instance{}
}

func schematicText(schematic instance) string {
	if docs, _ := schematic.im.parse("", schematic.value("schematic")); len(docs) > 0 {
		return encode(docs[0])
	}
	return "customization: {}\n"
}

// readPatches returns the config_patches of an instance, named after what they set.
func (s *state) readPatches(i instance, perNode bool) (patches []patch) {
	for _, entry := range i.lookup("config_patches").items() {
		if strings.HasPrefix(entry.value(), "@") {
			entry.skip("patch %s: the state has only the name of its file", entry.value())
			continue
		}
		p, ok := s.parsePatch(entry.at, entry.value())
		if !ok {
			continue
		}
		if strings.ContainsAny(p.text[:1], `"{[`) { // from yamlencode or jsonencode, so it has no comments to lose
			p.text = escape(encode(p.docs...))
		}
		p.name, p.perNode = p.subject(), perNode
		patches = append(patches, p)
	}
	return patches
}

// takeShared removes the patches that all members have, and returns them. Since a shared layer applies first, a patch stays if
// it overlaps an earlier patch that stays.
func takeShared(members []*stateNode) (shared []patch) {
	if len(members) == 0 {
		return nil
	}
	for _, p := range slices.Clone(members[0].patches) {
		stays := slices.ContainsFunc(members, func(m *stateNode) bool {
			i := indexOfPatch(m.patches, p)
			return i < 0 || slices.ContainsFunc(m.patches[:i], p.overlaps)
		})
		if stays || len(members) == 1 && p.perNode {
			continue
		}
		shared = append(shared, p)
		for _, m := range members {
			i := indexOfPatch(m.patches, p)
			m.patches = slices.Delete(m.patches, i, i+1)
		}
	}
	return shared
}

func indexOfPatch(patches []patch, p patch) int {
	return slices.IndexFunc(patches, func(other patch) bool { return other.text == p.text })
}
