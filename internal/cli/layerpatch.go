package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

func (p *program) patchCommand() *cobra.Command {
	return p.newGroupCommand("patch", "Manage machine config patches", layersHelp,
		p.patchList(), p.patchShow(), p.patchAdd(), p.patchUpdate(), p.patchMove(),
		p.patchOnOff("enable", false), p.patchOnOff("disable", true),
		p.patchModernise(), p.patchRemove())
}

// planLayerEdit previews the effect of edit on a layer without saving it.
func (p *program) planLayerEdit(ctx context.Context, c *client.Client, l client.LayerRef, saveOpts *client.LayerSave, edit func(*client.ConfigContents) error) error {
	v, err := c.Layer(ctx, l)
	if err != nil {
		return err
	}
	if err := edit(&v.ConfigContents); err != nil {
		return err
	}
	return p.runPlan(ctx, c, client.PlanRequest{Layers: []client.PlannedLayer{{LayerRef: l, ConfigContents: v.ConfigContents}}, NextInstall: saveOpts.NextInstall, Modernise: saveOpts.Modernise}, saveOpts.Draft)
}

func findPatchIndex(contents *client.ConfigContents, name string) (int, error) {
	i := slices.IndexFunc(contents.Patches, func(q client.Patch) bool { return q.Name == name })
	if i < 0 {
		existing := lists.Map(contents.Patches, func(q client.Patch) string { return q.Name })
		return i, &client.Error{Kind: client.NotFound, Message: "there is no patch " + name, Hint: "available patches: " + cmp.Or(strings.Join(existing, ", "), "none")}
	}
	return i, nil
}

func (p *program) patchList() *cobra.Command {
	cmd := p.newLayerCommand("list LAYER", "List a layer's patches, in order", "patch list cluster/prod",
		func(ctx context.Context, c *client.Client, l client.LayerRef, _ []string) error {
			v, err := fetchLayer(ctx, c, l, false)
			if err != nil {
				return err
			}
			if v.Draft != nil {
				p.Notef(`the layer also has a draft: see "layer show"`)
			}
			p.NoteIfEmpty(len(v.Patches), "patches", "")
			list := client.List[client.Patch]{Items: append([]client.Patch{}, v.Patches...)}
			return p.show(list, func(t *term.Table) { writePatches(t, v.Patches) })
		})
	cmd.Aliases, cmd.Long = []string{"ls"}, cmd.Short+".\n\n"+layersHelp
	return cmd
}

func writePatches(t *term.Table, all []client.Patch) {
	t.Header("POSITION", "PATCH", "ROLE", "ARCHITECTURE", "PROVIDER", "ENABLED")
	for i, patch := range all {
		t.Row(fmt.Sprint(i), patch.Name, patch.Role, patch.Architecture, patch.Provider, yesOrEmpty(!patch.Off))
		t.Name(patch.Name)
	}
}

func (p *program) patchShow() *cobra.Command {
	var secrets bool
	cmd := p.newLayerCommand("show LAYER PATCH", "Print a patch", "patch show cluster/prod sysctls",
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string) error {
			v, err := fetchLayer(ctx, c, l, secrets)
			if err != nil {
				return err
			}
			i, err := findPatchIndex(&v.ConfigContents, args[0])
			if err != nil {
				return err
			}
			if p.Output != "table" {
				return p.show(v.Patches[i], nil)
			}
			p.noteHiddenSecrets(v.Hidden && strings.Contains(v.Patches[i].Text, "[secret]"))
			_, err = fmt.Fprintln(p.Out, strings.TrimRight(v.Patches[i].Text, "\n"))
			return err
		})
	addSecretsFlag(cmd, &secrets)
	return cmd
}

func (p *program) patchAdd() *cobra.Command {
	var saveOpts *client.LayerSave
	var dryRun *bool
	var position int
	var noVariables bool
	var cmd *cobra.Command
	cmd = p.newLayerCommand("add LAYER PATCH TEXT", "Add a patch, inline or from @FILE", "patch add cluster/prod sysctls @sysctls.yaml --reason 'for Elasticsearch'",
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string) error {
			text, err := p.readFlagText("text", args[1])
			if err != nil {
				return err
			}
			if noVariables {
				text = escapeVariables(text)
			}
			n := client.NewPatch{LayerSave: *saveOpts, Patch: client.Patch{Name: args[0], Text: text}}
			readStructFlags(cmd.Flags(), &n.Patch)
			if position >= 0 {
				n.Place = &position
			}
			if *dryRun {
				return p.planLayerEdit(ctx, c, l, saveOpts, func(contents *client.ConfigContents) error {
					i := len(contents.Patches)
					if position >= 0 {
						i = min(position, i)
					}
					contents.Patches = slices.Insert(contents.Patches, i, n.Patch)
					return nil
				})
			}
			v, err := c.AddPatch(ctx, l, n)
			if err == nil && n.Modernise {
				p.printSchematicParts(v.ConfigContents)
			}
			return p.showLayer(v, err)
		})
	addStructFlags(cmd, client.Patch{})
	cmd.Flags().IntVar(&position, "position", -1, "position in the layer, starting at 0; default: last")
	saveOpts, dryRun = addDraftFlags(cmd)
	addModerniseFlag(cmd, &saveOpts.Modernise)
	addNoVariablesFlag(cmd, &noVariables)

	return cmd
}

func (p *program) patchUpdate() *cobra.Command {
	var saveOpts *client.LayerSave
	var dryRun *bool
	var noVariables bool
	var cmd *cobra.Command
	cmd = p.newLayerCommand("update LAYER PATCH [TEXT]", "Update a patch's text, name or target servers", "patch update cluster/prod sysctls @sysctls.yaml",
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string) error {
			change := requestFromFlags[client.PatchChange](cmd)
			if len(args) > 1 {
				text, err := p.readFlagText("text", args[1])
				if err != nil {
					return err
				}
				if namesInput(args[1]) && strings.TrimSpace(text) == "" { // often the output of a command that failed
					return &term.UsageError{
						Text: "patch update: " + args[1] + " is empty, which would remove all settings of the patch",
						Hint: "check the input. To empty the patch, pass '' as its text",
					}
				}
				if noVariables {
					text = escapeVariables(text)
				}
				change.Text = &text
			}
			if *dryRun {
				return p.planLayerEdit(ctx, c, l, saveOpts, func(contents *client.ConfigContents) error {
					i, err := findPatchIndex(contents, args[0])
					if err != nil {
						return err
					}
					field.Copy(&contents.Patches[i], change)
					return nil
				})
			}
			v, err := c.ChangePatch(ctx, l, args[0], change)
			if err == nil && change.Modernise {
				p.printSchematicParts(v.ConfigContents)
			}
			return p.showLayer(v, err)
		})
	addStructFlags(cmd, client.Patch{}, "disabled") // PatchChange has the same flags, but does not describe them
	cmd.Flags().String("name", "", "new name")
	saveOpts, dryRun = addDraftFlags(cmd)
	addModerniseFlag(cmd, &saveOpts.Modernise)
	addNoVariablesFlag(cmd, &noVariables)

	return cmd
}

// A layerEditFunc applies a command's arguments to a local copy of a layer. A layerSaveFunc makes the same change in the manager.
type (
	layerEditFunc func(contents *client.ConfigContents, args []string) error
	layerSaveFunc func(ctx context.Context, c *client.Client, l client.LayerRef, args []string, how client.LayerSave) (client.Layer, error)
)

// newLayerChangeCommand returns a command that changes a layer, or previews the change with --dry-run.
func (p *program) newLayerChangeCommand(use, short, example string, edit layerEditFunc, save layerSaveFunc) *cobra.Command {
	var saveOpts *client.LayerSave
	var dryRun *bool
	cmd := p.newLayerCommand(use, short, example, func(ctx context.Context, c *client.Client, l client.LayerRef, args []string) error {
		if *dryRun {
			return p.planLayerEdit(ctx, c, l, saveOpts, func(contents *client.ConfigContents) error { return edit(contents, args) })
		}
		v, err := save(ctx, c, l, args, *saveOpts)
		return p.showLayer(v, err)
	})
	saveOpts, dryRun = addDraftFlags(cmd)
	return cmd
}

func (p *program) patchMove() *cobra.Command {
	parsePosition := func(args []string) (int, error) {
		position, err := strconv.Atoi(args[1])
		if err != nil || position < 0 {
			return 0, &term.UsageError{Text: fmt.Sprintf("%q is not a position", args[1]), Hint: "positions start at 0"}
		}
		return position, nil
	}
	return p.newLayerChangeCommand("move LAYER PATCH POSITION", "Reorder a patch; position 0 is applied first", "patch move cluster/prod sysctls 0",
		func(contents *client.ConfigContents, args []string) error {
			position, err := parsePosition(args)
			if err != nil {
				return err
			}
			i, err := findPatchIndex(contents, args[0])
			if err != nil {
				return err
			}
			q := contents.Patches[i]
			rest := slices.Delete(slices.Clone(contents.Patches), i, i+1)
			contents.Patches = slices.Insert(rest, min(position, len(rest)), q)
			return nil
		},
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string, opts client.LayerSave) (client.Layer, error) {
			position, err := parsePosition(args)
			if err != nil {
				return client.Layer{}, err
			}
			return c.ChangePatch(ctx, l, args[0], client.PatchChange{LayerSave: opts, Place: &position})
		})
}

func (p *program) patchOnOff(name string, off bool) *cobra.Command {
	return p.newLayerChangeCommand(name+" LAYER PATCH", fleet.Capitalize(name)+" a patch", "patch "+name+" cluster/prod sysctls",
		func(contents *client.ConfigContents, args []string) error {
			i, err := findPatchIndex(contents, args[0])
			if err == nil {
				contents.Patches[i].Off = off
			}
			return err
		},
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string, opts client.LayerSave) (client.Layer, error) {
			return c.ChangePatch(ctx, l, args[0], client.PatchChange{LayerSave: opts, Off: &off})
		})
}

func (p *program) patchRemove() *cobra.Command {
	cmd := p.newLayerChangeCommand("remove LAYER PATCH", "Remove a patch; it stays in the history", "patch remove cluster/prod sysctls",
		func(contents *client.ConfigContents, args []string) error {
			i, err := findPatchIndex(contents, args[0])
			if err == nil {
				contents.Patches = slices.Delete(contents.Patches, i, i+1)
			}
			return err
		},
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string, opts client.LayerSave) (client.Layer, error) {
			return c.RemovePatch(ctx, l, args[0], opts)
		})
	cmd.Aliases = []string{"rm"}
	return cmd
}

func (p *program) variableCommand() *cobra.Command {
	return p.newGroupCommand("variable", "Manage custom variables for patches",
		"Patches can use your variables as ${name}. They belong to layers. Each server also has built-in ones, such as ${hostname}.\n"+layersHelp,
		p.variableList(), p.variableSet(), p.variableUnset())
}

func (p *program) variableList() *cobra.Command {
	var secrets bool
	cmd := p.newLayerCommand("list LAYER", "List a layer's variables", "variable list cluster/prod",
		func(ctx context.Context, c *client.Client, l client.LayerRef, _ []string) error {
			v, err := fetchLayer(ctx, c, l, secrets)
			if err != nil {
				return err
			}
			p.NoteIfEmpty(len(v.Variables), "variables", "talos-manager variable set "+l.String()+" NAME VALUE")
			return p.show(v.Variables, func(t *term.Table) {
				t.Row("NAME", "VALUE")
				for _, name := range slices.Sorted(maps.Keys(v.Variables)) {
					t.Row(name, v.Variables[name])
				}
			})
		})
	addSecretsFlag(cmd, &secrets)
	return cmd
}

func (p *program) variableSet() *cobra.Command {
	return p.newLayerChangeCommand("set LAYER NAME VALUE", "Set a variable, inline or from @FILE", "variable set cluster/prod registry registry.example.com",
		func(contents *client.ConfigContents, args []string) error {
			value, err := p.readFlagText("value", args[1])
			if err != nil {
				return err
			}
			if contents.Variables == nil {
				contents.Variables = map[string]string{}
			}
			contents.Variables[args[0]] = value
			return nil
		},
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string, opts client.LayerSave) (client.Layer, error) {
			value, err := p.readFlagText("value", args[1])
			if err != nil {
				return client.Layer{}, err
			}
			return c.SetVariable(ctx, l, args[0], client.VariableChange{LayerSave: opts, Value: value})
		})
}

func (p *program) variableUnset() *cobra.Command {
	return p.newLayerChangeCommand("unset LAYER NAME", "Remove a variable", "variable unset cluster/prod registry",
		func(contents *client.ConfigContents, args []string) error {
			delete(contents.Variables, args[0])
			return nil
		},
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string, opts client.LayerSave) (client.Layer, error) {
			return c.UnsetVariable(ctx, l, args[0], opts)
		})
}
