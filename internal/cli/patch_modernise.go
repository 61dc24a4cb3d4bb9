package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) patchModernise() *cobra.Command {
	cmd := p.newLayerCommand("migrate LAYER PATCH", "Migrate a patch to a newer Talos version", "patch migrate cluster/prod sysctls --talos-version v1.14.1 --draft",
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string) error {
			request := requestFromFlags[client.PatchModernise](p.cmd)
			result, err := c.ModernisePatch(ctx, l, args[0], request)
			if err != nil {
				return err
			}
			if err := p.showModernised(result, l, args[0], request); err != nil || !request.DryRun || !result.Changed {
				return err
			}
			return planRefusalError(&result.Plan)
		})
	cmd.Aliases = []string{"modernize"}
	cmd.Long = `Migrate a layer's patch to a newer Talos version, in place. Settings that only control planes accept become
a separate patch. If the result could have a different effect, it can only be saved as a draft. To prepare an upgrade,
save it as a draft and publish it afterward.`
	addDraftFlags(cmd)
	addStructFlags(cmd, client.PatchModernise{}, "migrate")
	p.completeFlag(cmd, "schematic", schematicNames)

	return cmd
}

func (p *program) showModernised(result client.ModernisedPatch, l client.LayerRef, patch string, request client.PatchModernise) error {
	if p.Output != "table" {
		return p.show(result, nil)
	}
	if !result.Changed {
		p.Notef("%s, patch %s: nothing to do for Talos %s", l, patch, result.TalosVersion)
		if result.Verdict != "equal" {
			p.printPatchRewrite(patch, result)
		}
		return nil
	}

	for i, text := range []string{result.Text, result.ControlPlane} {
		if strings.TrimSpace(text) != "" {
			fmt.Fprintf(p.Out, "%s%s\n", []string{"", "---\n# for control planes only\n"}[i], strings.TrimRight(term.StripControlChars(text), "\n"))
		}
	}

	p.printPatchRewrite(patch, result)
	if err := p.showPlan(result.Plan, result.Saved); err != nil {
		return err
	}
	needs := schematicNeeds{result.Extensions, result.KernelArgs, result.TalosVersion}
	p.printSchematicAdditions(needs, l, result.Schematics, request.Schematic, result.Schematic)

	if result.Saved && len(result.Patches) == 0 {
		p.Notef("the migrated patch is empty, so it is removed")
	}
	p.printSaveResult(result.Layer, l, needs, request.Draft)
	return nil
}

// printPatchRewrite reports the changes to a patch and the outcome of the proof.
func (p *program) printPatchRewrite(patch string, result client.ModernisedPatch) {
	for _, c := range result.Changes {
		to := "dropped"
		if len(c.To) > 0 {
			to = "now " + strings.Join(c.To, ", ")
		}
		p.Notef("%s:%d: %s: %s: %s", patch, c.Line, term.StripControlChars(c.Path), to, term.StripControlChars(c.Why))
	}

	for _, n := range result.Notes {
		p.Notef("%s:%d: %s: %s", patch, n.Line, n.Kind, term.StripControlChars(strings.TrimSpace(n.Path+" "+n.Text)))
	}
	switch result.Verdict {
	case "equal":
		p.Notef("verified: the new patch is equivalent")
	case "equal-on-older":
		p.Notef("verified: equivalent to the old patch on Talos %s; %s rejects the old patch", result.Against, result.TalosVersion)
	case "unproven":
		p.Notef("not verified: %s", term.StripControlChars(result.Problem))
	case "refused":
		p.Notef("Talos %s would reject it: %s", result.TalosVersion, term.StripControlChars(result.Problem))
	}

	for _, d := range result.Differences {
		p.Notef("differs for %s: %s: %s -> %s %s", d.Role, term.StripControlChars(d.Path), orNothing(term.StripControlChars(d.Old)), orNothing(term.StripControlChars(d.New)), term.StripControlChars(d.Why))
	}
}
