package cli

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
)

func (p *program) recipeCommand() *cobra.Command {
	return p.newGroupCommand("recipe", "Use ready-made patches for common tasks",
		`Recipes are ready-made patches for common tasks. They adapt to the Talos version, and list required
schematic changes and follow-up steps. A manager is needed only to save them in a layer.`,
		p.recipeList(), p.recipeShow(), p.recipeApply())
}

// completeRecipes loads the catalogue only when a shell asks, because that would slow the start of every command.
func completeRecipes(_ *cobra.Command, args []string, prefix string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
	for _, r := range recipe.List() {
		if len(args) == 0 && strings.HasPrefix(r.Name, prefix) {
			names = append(names, r.Name)
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

func (p *program) recipeList() *cobra.Command {
	return &cobra.Command{
		Use: "list [RECIPE...]", Short: "List recipes", Example: "  talos-manager recipe list", Args: expectArgs("[RECIPE]..."), ValidArgsFunction: completeRecipes,
		RunE: func(_ *cobra.Command, names []string) error {
			all := recipe.List()
			for _, name := range names {
				if _, err := recipe.Get(name); err != nil {
					return err
				}
			}
			all = slices.DeleteFunc(slices.Clone(all), func(r recipe.Recipe) bool { return len(names) > 0 && !slices.Contains(names, r.Name) })
			return p.show(all, func(t *term.Table) {
				t.Row("NAME", "GROUP", "TALOS", "WHAT IT IS FOR")
				for _, r := range all {
					t.Row(r.Name, r.Group, formatVersionSpan(r.VersionRange), r.Title)
				}
			})
		},
	}
}

func (p *program) recipeShow() *cobra.Command {
	return &cobra.Command{
		Use: "show RECIPE", Short: "Show a recipe and its parameters", Example: "  talos-manager recipe show kubespan", Args: expectArgs("RECIPE"),
		ValidArgsFunction: completeRecipes,
		RunE: func(_ *cobra.Command, args []string) error {
			r, err := recipe.Get(args[0])
			if err != nil {
				return err
			}
			if p.Output != "table" {
				return p.show(r, nil)
			}
			fmt.Fprintf(p.Out, "%s\n\n%s\n", r.Title, strings.TrimSpace(r.Description))
			for _, trap := range r.Traps {
				fmt.Fprintf(p.Out, "\nCaution: %s\n", strings.TrimSpace(trap))
			}
			for _, c := range r.Conflicts {
				fmt.Fprintf(p.Out, "\nConflicts with %s: %s\n", c.With, strings.TrimSpace(c.Why))
			}
			fmt.Fprintf(p.Out, "\n%s", formatRecipeScope(r))
			fmt.Fprintln(p.Out, "Parameters:")
			for _, x := range r.Parameters {
				fmt.Fprintf(p.Out, "  %s\n      %s\n", formatParameter(x), strings.ReplaceAll(strings.TrimSpace(x.Help), "\n", "\n      "))
				for _, v := range x.Values {
					fmt.Fprintf(p.Out, "        %s: %s\n", v.Value, v.Help)
				}
			}
			if len(r.Parameters) == 0 {
				fmt.Fprintln(p.Out, "  none")
			}
			fmt.Fprintf(p.Out, "\nExample:\n  %s\n", formatRecipeExample(r))
			return nil
		},
	}
}

// formatVersionSpan returns "" for a span that covers all versions.
func formatVersionSpan(s recipe.VersionRange) string {
	if s == (recipe.VersionRange{}) {
		return ""
	}
	return s.String()
}

// formatRecipeScope describes the versions and roles that a recipe is limited to, if any.
func formatRecipeScope(r recipe.Recipe) string {
	var out string
	if s := formatVersionSpan(r.VersionRange); s != "" {
		out += "For " + s + ".\n"
	}
	if len(r.Roles) > 0 {
		roles := lists.Map(r.Roles, func(role fleet.Role) string { return string(role) })
		out += "For the role " + strings.Join(roles, " or ") + ".\n"
	}
	if out != "" {
		out += "\n"
	}
	return out
}

func formatParameter(x recipe.Parameter) string {
	line := x.Name + "  " + string(x.Type)
	if x.ElementType != "" {
		line += " of " + string(x.ElementType)
	}
	switch {
	case x.Required:
		line += ", required"
	case x.Default != nil:
		line += fmt.Sprintf(", %v by default", x.Default)
	}
	if s := formatVersionSpan(x.VersionRange); s != "" {
		line += " (" + s + ")"
	}
	return line
}

// formatRecipeExample formats a recipe's example as a command line.
func formatRecipeExample(r recipe.Recipe) string {
	out := "talos-manager recipe apply " + r.Name
	for _, name := range slices.Sorted(maps.Keys(r.Example)) {
		out += fmt.Sprintf(" --set '%s=%s'", name, recipe.FormatValue(r.Example[name], ","))
	}
	for _, x := range r.Parameters {
		if x.Type == recipe.TypeCertificates && r.Example[x.Name] == nil { // too long for an example
			out += " --set " + x.Name + "=@ca.pem"
		}
	}
	return out
}

func (p *program) recipeApply() *cobra.Command {
	var version, directory string
	var set []string
	var force bool
	var layerFlags *recipeLayerFlags
	cmd := &cobra.Command{
		Use: "apply RECIPE", Short: "Print or save a recipe's patches; nodes are not changed",
		Long: `Generate a recipe's patches for a Talos version, to stdout or a directory, and list required schematic
changes and follow-up steps. --layer saves the patches in a layer instead, replacing those from an earlier run. The
Talos version then comes from the clusters that use the layer.`,
		Example: "  talos-manager recipe apply kubespan --talos-version v1.13.9 --set mtu=1320\n" +
			"  talos-manager recipe apply registry-auth --layer cluster/prod --set registry=registry.example.com --set username=ci --set password=@password\n" +
			"  talos-manager recipe apply nvidia-open --layer server/gpu-1 --schematic gpu",
		Args: expectArgs("RECIPE"), ValidArgsFunction: completeRecipes,
		RunE: func(cmd *cobra.Command, args []string) error {
			params, err := p.parseSetFlags(set)
			if err != nil {
				return err
			}
			if layerFlags.anyGiven(cmd) {
				return p.applyRecipeToLayer(cmd, args, layerFlags, params)
			}
			r, err := recipe.Get(args[0])
			if err != nil {
				return err
			}
			result, err := r.Apply(version, params)
			if err != nil {
				return err
			}
			return p.showRecipe(result, version, directory, force)
		},
	}
	f := cmd.Flags()
	f.StringVar(&version, "talos-version", machineconfig.NewestTalos(), "Talos version to generate the patches for")
	f.StringArrayVar(&set, "set", nil, "parameter: NAME=VALUE, NAME=@FILE, or NAME=@- for stdin; lists and maps are comma-separated: a,b or k=v,l=w")
	f.StringVarP(&directory, "dir", "d", "", "write the patches into this directory")
	f.BoolVarP(&force, "force", "f", false, "overwrite files")
	must(cmd.MarkFlagDirname("dir"))
	must(cmd.RegisterFlagCompletionFunc("set", completeRecipeParameters))
	layerFlags = p.addRecipeLayerFlags(cmd)

	return cmd
}

func (p *program) parseSetFlags(set []string) (recipe.Params, error) {
	params := recipe.Params{}
	for _, s := range set {
		name, value, ok := strings.Cut(s, "=")
		if !ok {
			return nil, &term.UsageError{Text: fmt.Sprintf("--set %s has no value", name), Hint: "use --set NAME=VALUE, or NAME=@FILE"}
		}
		text, err := p.readFlagText("set", value)
		if err != nil {
			return nil, err
		}
		if namesInput(value) {
			text = strings.TrimRight(text, "\r\n")
		}
		params[name] = text
	}
	return params, nil
}

func (p *program) showRecipe(result recipe.Result, version, directory string, force bool) error {
	switch {
	case directory != "":
		for _, patch := range result.Patches {
			output := outputFlags{force: force}
			if err := output.write(p, filepath.Join(directory, patch.Name+".yaml"), []byte(patch.Text)); err != nil {
				return err
			}
		}
	case p.Output != "table":
		return p.show(result, nil)
	default:
		for i, patch := range result.Patches {
			if i > 0 {
				fmt.Fprintln(p.Out, "---")
			}
			fmt.Fprintf(p.Out, "# %s%s\n%s", patch.Name, roleSuffix(patch.Role), patch.Text)
		}
	}

	if len(result.Patches) == 0 {
		p.Notef("no patch is needed")
	}
	p.printSchematicNeeds(schematicNeeds{result.Schematic.Extensions, result.Schematic.KernelArgs, version})
	for _, note := range result.Notes {
		p.Notef("\n%s", strings.TrimSpace(note))
	}
	return nil
}

func roleSuffix(role fleet.Role) string {
	switch role {
	case fleet.ControlPlane:
		return ", for control planes"
	case fleet.Worker:
		return ", for workers"
	}
	return ""
}
