package rails

import (
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
)

func (c *converter) convertSchematics() {
	for _, row := range c.db.Schematics {
		text, err := imagefactory.RemoveConfigURL(row.Body)
		if err != nil {
			c.noteMissing("schematic %q is not imported: %v", row.Name, err)
			c.schematics[row.ID] = fleet.DNSLabel(row.Name) // so that the plan refuses its users, which must not get another image
			continue
		}
		needed := slices.ContainsFunc(c.nodes, func(n node) bool { return n.SchematicID == row.ID && c.isNewNode(n) }) ||
			row.ID == c.settings.SchematicID && slices.ContainsFunc(c.db.Clusters, func(row clusterRow) bool { return c.isNewCluster(row.ID) })

		same := false
		name, create := pickName(row.Name, c.schematics, needed, func(name string) (exists, _ bool) {
			here, err := c.have.FindSchematic(name)
			same = fleetfile.SameYAML(fleetfile.YAML(here.YAML), fleetfile.YAML(text))
			return err == nil, same
		})
		c.schematics[row.ID] = name
		c.noteName("schematic", row.Name, name, create, same)
		if create {
			c.Schematics = append(c.Schematics, fleetfile.Schematic{Header: c.header("schematic", name, "talos_image_factory_schematics", row.ID), YAML: fleetfile.YAML(text)})
		}
	}
}

func (c *converter) noteName(kind, old, name string, create, same bool) {
	switch {
	case create && name != old:
		c.note("%s %q is renamed to %s", kind, old, name)
	case !create && !same:
		c.note("%s %s is left unchanged, although it differs in the application", kind, name)
	}
}

// convertConfigs leaves out the install image and the Kubernetes version. They are often years old, and would hold new nodes back.
func (c *converter) convertConfigs() {
	for _, row := range c.db.Configs {
		patches := slices.Concat(
			convertPatch(fleet.PatchAll, "", row.Patch),
			convertPatch(fleet.PatchControlPlane, fleet.ControlPlane, row.PatchControlPlane),
			convertPatch(fleet.PatchWorker, fleet.Worker, row.PatchWorker),
		)
		var changes []string
		if !slices.ContainsFunc(c.nodes, func(n node) bool { return n.config.ID == row.ID }) { // nodes keep the form that they run
			patches, changes = rewritePatches(patches, c.settings.Version)
		}
		needed := slices.ContainsFunc(c.nodes, func(n node) bool { return n.config.ID == row.ID && c.isNewNode(n) })

		same := false
		name, create := pickName(row.Name, c.configs, needed, func(name string) (exists, _ bool) {
			here, err := c.have.FindConfig(name)
			same = here.KubeSpan == bool(row.KubeSpan) && slices.EqualFunc(here.Patches, patches, isSamePatch)
			return err == nil, same
		})
		c.configs[row.ID] = name
		c.noteName("config", row.Name, name, create, same)
		if !create {
			continue
		}

		for _, text := range changes {
			c.note("config %s: %s", name, text)
		}
		for _, p := range patches {
			if p.Off {
				c.note("config %s: patch %s is disabled, because the application never applied these documents to nodes", name, p.Name)
			}
		}
		c.Configs = append(c.Configs, fleetfile.Config{Header: c.header("config", name, "configs", row.ID), KubeSpan: bool(row.KubeSpan), Layer: fleetfile.Layer{Patches: patches}})
	}
}

func isSamePatch(here fleet.Patch, p fleetfile.Patch) bool {
	return string(here.Role) == p.Role && here.Off == p.Off && fleetfile.SameYAML(fleetfile.YAML(here.Text), p.Patch)
}
