package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) schematicCommand() *cobra.Command {
	return p.newGroupCommand("schematic", "Customize Talos images: extensions and kernel arguments",
		`A schematic lists what the Image Factory adds to a Talos image: system extensions, kernel arguments, META
and an overlay. Anyone who knows its ID can read it there, so it must not contain secrets.`,
		p.schematicCreate(), schematicList.build(p), p.schematicShow(), p.schematicUpdate(), p.schematicCheck(),
		p.schematicExtensions(),
		p.schematicOverlays(), schematicDelete.build(p))
}

func (p *program) schematicCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a schematic",
		Long: `Create a schematic from flags, Image Factory YAML, or both. Its extensions and overlays must be available
for the newest Talos version, or for --talos-version.`,
		Example: `  talos-manager schematic create storage --extension iscsi-tools --extension zfs --kernel-arg net.ifnames=0
  talos-manager schematic create storage --file storage.yaml
  talos-manager schematic create board --overlay rpi_generic --overlay-option configTxt=@config.txt`, Args: expectArgs("NAME"),
	}
	parts := p.addSchematicFlags(cmd)
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		n := client.NewSchematic{Name: args[0]}
		var err error
		if n.YAML, n.Parts, err = parts.read(p, cmd); err != nil {
			return err
		}
		if n.Parts == nil && !parts.hasYAML(cmd) {
			return &term.UsageError{Text: "schematic create: specify --file, --yaml, or flags such as --extension", Hint: cmd.UseLine()}
		}
		n.TalosVersion, n.Unchecked = parts.talosVersion, parts.unchecked
		v, err := c.CreateSchematic(ctx, n)
		if err != nil {
			return err
		}
		p.Notef("schematic %s created", v.Name)
		p.noteIdenticalSchematics(v)
		return schematicList.showOne(p, v)
	})

	return cmd
}

func (p *program) noteIdenticalSchematics(v client.Schematic) {
	if len(v.SameAs) > 0 {
		p.Notef("it has the same contents as %s, so the factory builds the same images", strings.Join(v.SameAs, ", "))
	}
}

var schematicList = listCommand[client.Schematic]{
	Use:     "list [SCHEMATIC...]",
	Short:   "List schematics",
	Example: "  talos-manager schematic list",
	Names:   schematicNames,
	List:    (*client.Client).Schematics,
	Get:     (*client.Client).Schematic,
	Noun:    "schematics",
	Hint:    "talos-manager schematic create NAME --extension EXTENSION",
	Write: func(t *term.Table, all []client.Schematic) {
		t.Header("NAME", "FACTORY ID", "EXTENSIONS", "SAME AS", "AGE")
		for _, s := range all {
			var extensions []string
			if s.Parts != nil {
				extensions = lists.Map(s.Parts.Extensions, func(name string) string { return strings.TrimPrefix(name, "siderolabs/") })
			}
			t.Row(s.Name, s.FactoryID, strings.Join(extensions, ","), strings.Join(s.SameAs, ","), t.Age(s.CreatedAt))
		}
	},
}

func (p *program) schematicShow() *cobra.Command {
	var text bool
	cmd := &cobra.Command{
		Use: "show SCHEMATIC", Short: "Show a schematic", Args: expectArgs("SCHEMATIC"),
		Example:           "  talos-manager schematic show storage\n  talos-manager schematic show storage --yaml > storage.yaml",
		ValidArgsFunction: p.completeArgs(schematicNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			v, err := c.Schematic(ctx, args[0])
			if err != nil {
				return err
			}
			if text {
				_, err := fmt.Fprintln(p.Out, strings.TrimRight(v.YAML, "\n"))
				return err
			}
			return p.show(v, func(t *term.Table) {
				t.Field("name", v.Name)
				t.Field("id", v.ID)
				t.Field("factory id", v.FactoryID)
				t.Field("same as", strings.Join(v.SameAs, ", "))
				t.Field("created", t.Ago(v.CreatedAt))
				t.Block("customization", v.YAML)
			})
		}),
	}
	cmd.Flags().BoolVar(&text, "yaml", false, "print only the YAML, for update --file")

	return cmd
}

func (p *program) schematicUpdate() *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use: "update SCHEMATIC", Short: "Update a schematic for future installs and upgrades",
		Long: `Add, replace or remove parts of a schematic, or replace all of it with --file or --yaml. Nodes are not
changed until their next upgrade; the output shows the command. Extensions and overlays must be available for the Talos
versions of the clusters that use the schematic.`,
		Example: `  talos-manager schematic update storage --extension drbd --remove-extension zfs
  talos-manager schematic update storage --name data --kernel-arg mitigations=off`, Args: expectArgs("SCHEMATIC"),
		ValidArgsFunction: p.completeArgs(schematicNames, false),
	}
	parts := p.addSchematicFlags(cmd)
	removals := addSchematicRemoveFlags(cmd)
	cmd.Flags().StringVar(&name, "name", "", "new name")
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		u := client.SchematicUpdate{Name: name, TalosVersion: parts.talosVersion, Unchecked: parts.unchecked}
		text, additions, err := parts.read(p, cmd)
		if err != nil {
			return err
		}
		switch {
		case parts.hasYAML(cmd):
			if removals.anyGiven() {
				return &term.UsageError{Text: "schematic update: --remove-… cannot be combined with new YAML", Hint: "edit the YAML, or omit --file and --yaml"}
			}
			u.YAML, u.Parts = &text, additions
		case additions != nil || removals.anyGiven():
			if u.FactoryID, u.Parts, err = editSchematicParts(ctx, c, args[0], additions, removals); err != nil {
				return err
			}
		case name == "":
			return &term.UsageError{Text: "schematic update: no changes specified", Hint: cmd.UseLine()}
		}
		v, err := c.UpdateSchematic(ctx, args[0], u)
		if err != nil {
			return err
		}
		p.Notef("schematic %s updated", v.Name)
		p.printPendingUpgrades(v.Upgrades)
		p.noteIdenticalSchematics(v)
		return schematicList.showOne(p, v)
	})

	return cmd
}

// editSchematicParts fetches a schematic and applies the changes to its parts. It also returns the factory ID that the change is based on.
func editSchematicParts(ctx context.Context, c *client.Client, ref string, additions *client.SchematicParts, removals *schematicRemoveFlags) (string, *client.SchematicParts, error) {
	v, err := c.Schematic(ctx, ref)
	if err != nil {
		return "", nil, err
	}
	if v.Parts == nil {
		return "", nil, &term.UsageError{Text: fmt.Sprintf("schematic %s cannot be parsed, so it cannot be updated with flags", v.Name), Hint: "replace it with --file"}
	}
	if err := removals.removeFrom(v.Name, v.Parts); err != nil {
		return "", nil, err
	}
	if additions != nil {
		mergeSchematicParts(v.Parts, additions)
	}
	return v.FactoryID, v.Parts, nil
}

func (p *program) schematicCheck() *cobra.Command {
	var version string
	cmd := &cobra.Command{
		Use: "check SCHEMATIC", Short: "Check a schematic against a Talos version",
		Long: `Show which parts of a schematic are unavailable for a Talos version. The default is the versions of the
clusters that use it, or the newest. If a part is missing, the Image Factory cannot build the image, and the exit code
is 3.`,
		Example: "  talos-manager schematic check storage --talos-version v1.14.1", Args: expectArgs("SCHEMATIC"),
		ValidArgsFunction: p.completeArgs(schematicNames, false),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		l, err := c.CheckSchematic(ctx, args[0], version)
		if err != nil {
			return err
		}
		if err := p.show(l, func(t *term.Table) { writeSchematicReports(t, l.Items) }); err != nil {
			return err
		}
		return missingPartsError(args[0], l.Items)
	})
	cmd.Flags().StringVar(&version, "talos-version", "", "Talos version")
	return cmd
}

func writeSchematicReports(t *term.Table, all []client.SchematicReport) {
	t.Row("TALOS", "KIND", "NAME", "STATE", "REPLACEMENT", "USED BY")
	for _, r := range all {
		used := strings.Join(r.UsedBy, ", ")
		for _, m := range r.Missing {
			t.Row(r.TalosVersion, m.Kind, m.Name, cmp.Or(m.Text, "missing"), strings.Join(m.Nearest, ", "), used)
		}
		for _, x := range r.Renamed {
			t.Row(r.TalosVersion, "extension", x.From, "renamed", x.To, used)
		}
		if len(r.Missing)+len(r.Renamed) == 0 {
			t.Row(r.TalosVersion, "", "", "all available", "", used)
		}
	}
}

// missingPartsError returns an error if any report lists a missing part.
func missingPartsError(name string, all []client.SchematicReport) error {
	for _, r := range all {
		if len(r.Missing) == 0 {
			continue
		}
		names := lists.Map(r.Missing, func(m client.MissingPart) string { return m.Kind + " " + m.Name })
		return &client.Error{
			Kind: client.Invalid, Message: fmt.Sprintf("schematic %s: Talos %s has no %s", name, r.TalosVersion, strings.Join(names, ", ")),
			Hint: "talos-manager schematic update " + name + " --remove-extension NAME, or keep a Talos version that has it",
		}
	}
	return nil
}

func (p *program) schematicExtensions() *cobra.Command {
	var f client.FactoryFilter
	cmd := &cobra.Command{
		Use: "extensions", Short: "List the Image Factory's extensions",
		Example: "  talos-manager schematic extensions --talos-version v1.14.1 --search nvidia", Args: expectArgs(),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
		l, err := c.Extensions(ctx, f)
		if err != nil {
			return err
		}
		p.NoteIfEmpty(len(l.Items), "matching extensions for Talos "+l.TalosVersion, "")
		return p.show(l, func(t *term.Table) {
			t.Header("EXTENSION", "VERSION", "WHAT IT IS (TALOS "+l.TalosVersion+")")
			for _, e := range l.Items {
				t.Row(e.Name, e.Ref[strings.LastIndex(e.Ref, ":")+1:], strings.TrimSpace(e.Description))
			}
		})
	})
	addFactoryFilterFlags(cmd, &f)
	return cmd
}

func (p *program) schematicOverlays() *cobra.Command {
	var f client.FactoryFilter
	cmd := &cobra.Command{
		Use: "overlays", Short: "List the Image Factory's board overlays",
		Example: "  talos-manager schematic overlays --search rpi", Args: expectArgs(),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
		l, err := c.Overlays(ctx, f)
		if err != nil {
			return err
		}
		p.NoteIfEmpty(len(l.Items), "matching overlays for Talos "+l.TalosVersion, "")
		return p.show(l, func(t *term.Table) {
			t.Header("OVERLAY", "IMAGE", "VERSION")
			for _, o := range l.Items {
				t.Row(o.Name, o.Image, o.Ref[strings.LastIndex(o.Ref, ":")+1:])
			}
		})
	})
	addFactoryFilterFlags(cmd, &f)
	return cmd
}

func addFactoryFilterFlags(cmd *cobra.Command, f *client.FactoryFilter) {
	cmd.Flags().StringVar(&f.TalosVersion, "talos-version", "", "Talos version; the default is the newest")
	cmd.Flags().StringVar(&f.Search, "search", "", "search names and descriptions")
}

var schematicDelete = removeCommand{
	Use:     "delete SCHEMATIC",
	Short:   "Delete an unused schematic",
	Example: "  talos-manager schematic delete storage",
	Names:   schematicNames,
	Remove:  (*client.Client).DeleteSchematic,
	Done:    "schematic %s deleted",
}
