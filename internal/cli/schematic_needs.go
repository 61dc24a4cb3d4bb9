package cli

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
)

// schematicNeeds holds what a recipe or a modernised patch needs in the image, where no patch can put it.
type schematicNeeds struct {
	extensions, kernelArgs []string
	talosVersion           string // "" if it is unknown
}

func (n schematicNeeds) isEmpty() bool { return len(n.extensions)+len(n.kernelArgs) == 0 }

// add adds a part as modernise describes it, such as "extension siderolabs/gvisor".
func (n *schematicNeeds) add(part string) {
	if name, ok := strings.CutPrefix(part, "extension "); ok {
		n.extensions = append(n.extensions, name)
	} else if arg, ok := strings.CutPrefix(part, "kernel argument "); ok {
		n.kernelArgs = append(n.kernelArgs, arg)
	}
}

// flags returns the flags for schematic create and update, quoted for a shell.
func (n schematicNeeds) flags() string {
	var words []string
	for _, e := range n.extensions {
		words = append(words, "--extension", term.QuoteForShell(e))
	}
	for _, a := range n.kernelArgs {
		words = append(words, "--kernel-arg", term.QuoteForShell(a))
	}
	if len(n.extensions) > 0 && fleet.IsNewerMinor(machineconfig.NewestTalos(), n.talosVersion) { // extensions get renamed
		words = append(words, "--talos-version", n.talosVersion)
	}
	return term.StripControlChars(strings.Join(words, " "))
}

func (p *program) listSchematicNeeds(n schematicNeeds, where string) {
	for _, e := range n.extensions {
		p.Notef("for %s: extension %s", where, e)
	}
	for _, a := range n.kernelArgs {
		p.Notef("for %s: kernel argument %s", where, a)
	}
}

func (p *program) suggestNewSchematic(n schematicNeeds) {
	if !n.isEmpty() {
		p.Notef("to create a schematic with these: %s", fleet.Command("schematic create", fleet.NamePlaceholder, n.flags()))
	}
}

// printSchematicNeeds is for commands that do not know which servers get the patch.
func (p *program) printSchematicNeeds(n schematicNeeds) {
	p.listSchematicNeeds(n, "the schematic")
	p.suggestNewSchematic(n)
}

// printSchematicParts reports the settings that --migrate removed from patches because they belong in the schematic.
func (p *program) printSchematicParts(contents client.ConfigContents) {
	var n schematicNeeds
	for _, patch := range contents.Patches {
		for line := range strings.Lines(patch.Text) {
			if part, ok := strings.CutPrefix(strings.TrimSpace(line), modernise.SchematicCommentPrefix); ok {
				p.Notef("patch %s: %s belongs in the schematic", patch.Name, term.StripControlChars(part))
				n.add(part)
			}
		}
	}
	p.suggestNewSchematic(n)
}

// printSchematicAdditions lists what the servers of a layer need in their schematics, and the commands that are left to do. inUse
// names the schematics of these servers, with "" for none. target is the schematic that the user chose for
// it, or "". added is that schematic after a save, and nil in a dry run.
func (p *program) printSchematicAdditions(n schematicNeeds, l client.LayerRef, inUse []string, target string, added *client.Ref) {
	named := dropEmpty(inUse)
	switch {
	case n.isEmpty():
	case added != nil:
		p.listSchematicNeeds(n, "schematic "+added.Name+", added now")
		if !slices.Equal(inUse, []string{added.Name}) {
			p.suggestUsingSchematic(added.Name, l, slices.DeleteFunc(named, func(name string) bool { return name == added.Name }))
		}
	case target != "":
		p.listSchematicNeeds(n, "schematic "+target)
	case len(named) > 0:
		p.listSchematicNeeds(n, "schematic "+strings.Join(named, " and "))
		for _, name := range named {
			p.Notef("to add these for all servers that use it: %s", fleet.Command("schematic update", name, n.flags()))
		}
		if len(named) < len(inUse) {
			p.Notef("some of the servers have no schematic")
			p.suggestNewSchematic(n)
		}
	case len(inUse) > 0:
		p.listSchematicNeeds(n, "a schematic (these servers have none)")
		p.suggestNewSchematic(n)
		p.suggestUsingSchematic(fleet.NamePlaceholder, l, nil)
	default:
		p.printSchematicNeeds(n)
	}
}

// suggestUsingSchematic names the command that gives a schematic to the servers of a layer. They have the schematics replaced now.
func (p *program) suggestUsingSchematic(name string, l client.LayerRef, replaced []string) {
	instead := ""
	if len(replaced) > 0 {
		instead = " instead of " + strings.Join(replaced, " and ")
	}
	if l.Scope == client.ScopeCluster {
		p.Notef("to assign it to the cluster%s: %s", instead, fleet.Command("cluster update", l.Owner, "--schematic", name))
		return
	}

	server := "SERVER"
	if l.Scope == client.ScopeServer {
		server = term.QuoteForShell(l.Owner)
	}
	p.Notef("to assign it to a server%s: %s", instead, fleet.Command("server assign", server, "--schematic", name))
}
