package fleet

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// PendingUpgrade is the upgrade that gives nodes of one cluster the image of their settings. They keep their Talos versions.
type PendingUpgrade struct {
	Cluster string   // its name
	Nodes   []Server // each with an ImageDrift
}

// Command returns the command that starts the upgrade. It names the nodes, because others may differ from their settings too.
// If they are too many for that, the roll-out's question lists them.
func (u PendingUpgrade) Command() Remedy {
	const maxRefs = 20
	switch {
	case len(u.Nodes) == 1:
		return Command("server upgrade", u.Nodes[0].Ref(), "--talos-version", "current")
	case len(u.Nodes) > maxRefs:
		return Command("cluster upgrade", u.Cluster, "--talos-version", "current")
	}
	refs := lists.Map(u.Nodes, Server.Ref)
	slices.SortFunc(refs, CompareNames)
	return Command("cluster upgrade", u.Cluster, "--talos-version", "current", "--nodes", strings.Join(refs, ","))
}

// Text says what the nodes lack, without a full stop: "db-1, db-2 lack extension hello".
func (u PendingUpgrade) Text() string {
	const maxNames = 3
	var names []string
	first, same := u.Nodes[0].ImageDrift, true
	for _, s := range u.Nodes {
		names, same = append(names, s.Name), same && reflect.DeepEqual(s.ImageDrift, first)
	}
	slices.SortFunc(names, CompareNames)

	switch {
	case len(names) == 1:
		return names[0] + " " + first.Summary()
	case same:
		return JoinTruncated(names, maxNames) + " " + first.describe("lack", "run")
	}
	return JoinTruncated(names, maxNames) + " do not run the saved schematic or extensions"
}

// KeptSchematicNote says that a node keeps extensions although the settings name no schematic, or returns "".
func (s *Server) KeptSchematicNote(c Cluster) string {
	if s.Assignment.SchematicID != "" || c.SchematicID != "" || s.Image == nil || len(s.Image.Extensions) == 0 {
		return ""
	}
	return fmt.Sprintf("cluster %s has no schematic, so upgrades of %s keep its current extensions (%s). To remove them, assign it an empty one: %s. Then: %s",
		c.Name, s.Name, shortExtensionNames(s.Image.Extensions), Command("schematic create", "plain", "--yaml", "'customization: {}'").Command,
		Command("server assign", s.Ref(), "--schematic", "plain").Command)
}
