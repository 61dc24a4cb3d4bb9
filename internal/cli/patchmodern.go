package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
)

func (p *program) patchModernise() *cobra.Command {
	var request client.PatchModernise
	var save *client.LayerSave
	var dryRun *bool
	cmd := p.newLayerCommand("modernise LAYER PATCH", "Update an old patch for a Talos version", "patch modernise config/base all --talos-version v1.14.1 --draft",
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string) error {
			request.LayerSave, request.DryRun = *save, *dryRun
			made, err := c.ModernisePatch(ctx, l, args[0], request)
			if err != nil {
				return err
			}
			return p.showModernised(made, l, args[0], request.Draft)
		})
	cmd.Aliases = []string{"modernize"}
	cmd.Long = `Update an old patch of a layer for a newer Talos version, in its place. A part that only control planes accept becomes a patch of
its own. If the new patch could have another effect, you can save it only as a draft. Before an upgrade, also save it as a
draft, and publish it after the upgrade.`
	f := cmd.Flags()
	f.StringVar(&request.TalosVersion, "talos-version", "", "Talos version to update the patch for; the default is the version of the clusters that use the layer")
	f.BoolVar(&request.All, "all", false, "also update deprecated fields that the version still accepts")
	f.StringVar(&request.Schematic, "schematic", "", "schematic that gets the parts that now belong in a schematic")
	save, dryRun = addDraftFlags(cmd)
	completeVersions(cmd, "talos-version")
	p.completeFlag(cmd, "schematic", schematicNames)

	return cmd
}

func (p *program) showModernised(made client.ModernisedPatch, l client.LayerRef, patch string, draft bool) error {
	if p.output != "table" {
		return p.show(made, nil)
	}
	if !made.Changed {
		p.notef("%s, patch %s: nothing to do for Talos %s", l, patch, made.TalosVersion)
		if made.Verdict != "equal" {
			p.printPatchRewrite(patch, made)
		}
		return nil
	}

	for i, text := range []string{made.Text, made.ControlPlane} {
		if strings.TrimSpace(text) != "" {
			fmt.Fprintf(p.out, "%s%s\n", []string{"", "---\n# for control planes only\n"}[i], strings.TrimRight(stripControlChars(text), "\n"))
		}
	}

	p.printPatchRewrite(patch, made)
	if err := p.showPlan(made.Plan, made.Saved); err != nil {
		return err
	}
	p.printSchematicAdditions(made.Extensions, made.KernelArgs, made.Schematics, made.Schematic)

	if made.Saved && len(made.Patches) == 0 {
		p.notef("nothing is left of the patch: it is removed")
	}
	p.printSaveResult(made.Layer, l, draft)
	return nil
}

// printPatchRewrite reports the changes to a patch and the outcome of the proof.
func (p *program) printPatchRewrite(patch string, made client.ModernisedPatch) {
	for _, c := range made.Changes {
		to := "dropped"
		if len(c.To) > 0 {
			to = "now " + strings.Join(c.To, ", ")
		}
		p.notef("%s:%d: %s: %s: %s", patch, c.Line, stripControlChars(c.Path), to, stripControlChars(c.Why))
	}

	for _, n := range made.Notes {
		p.notef("%s:%d: %s: %s", patch, n.Line, n.Kind, stripControlChars(strings.TrimSpace(n.Path+" "+n.Text)))
	}
	switch made.Verdict {
	case "equal":
		p.notef("proven: nodes do the same with it")
	case "equal-on-older":
		p.notef("proven: nodes do with it what Talos %s did with the old one, which %s refuses", made.Against, made.TalosVersion)
	case "unproven":
		p.notef("not proven: %s", stripControlChars(made.Problem))
	case "refused":
		p.notef("Talos %s would refuse it: %s", made.TalosVersion, stripControlChars(made.Problem))
	}

	for _, d := range made.Differences {
		p.notef("differs for %s: %s: %s -> %s %s", d.Role, stripControlChars(d.Path), orNone(stripControlChars(d.Old)), orNone(stripControlChars(d.New)), stripControlChars(d.Why))
	}
}
