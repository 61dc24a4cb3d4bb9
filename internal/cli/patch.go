package cli

import (
	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
)

// readConfigText reads a machine config or patch from a file, or from stdin for "-". It strips what editors and other tools wrap
// around it.
func (p *program) readConfigText(name string) ([]byte, error) {
	path := inputPath(name)
	text, err := p.readInput(path)
	if err != nil {
		return nil, inputError(err, "", path, `specify a file, or "-" for stdin`)
	}
	return incoming.ExtractConfig(text), nil
}

// readSecretsBundle reads a cluster's secrets in any supported format and returns them as a bundle.
func (p *program) readSecretsBundle(flag, name, hint string) ([]byte, error) {
	path := inputPath(name)
	text, err := p.readInput(path)
	if err != nil {
		return nil, inputError(err, flag, path, hint)
	}
	bundle, err := machineconfig.ExtractSecrets(text, p.Now())
	return bundle, clierr.WithFileName(path, err)
}

// readCheckedConfig reads a machine config or patch. For another kind of file, the error says what it is.
func (p *program) readCheckedConfig(name string) ([]byte, error) {
	text, err := p.readConfigText(name)
	if err != nil {
		return nil, err
	}
	return text, clierr.WithFileName(name, machineconfig.CheckConfigOrPatch(text))
}

func withPatchNameInHint(err error) error {
	locations := fleet.LocationsOf(err)
	if len(locations) == 0 || locations[0].Patch == "" {
		return err
	}
	return fleet.Errorf(fleet.KindOf(err), "%w", err).WithHint("%s", clierr.FillFilePlaceholder(locations[0].Patch, fleet.HintOf(err)))
}

func (p *program) configPatch() *cobra.Command {
	var patches []string
	var output outputFlags
	cmd := &cobra.Command{
		Use: "patch FILE", Short: "Patch a machine config file, offline",
		Long: `Apply patches to a machine config file in order, like talosctl machineconfig patch: strategic merge patches
or JSON patches, in YAML or JSON. To check the result, use config validate.`,
		Example: "  talos-manager config patch controlplane.yaml --patch @p.yaml --output out.yaml", Args: expectArgs("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			text, err := p.readConfigText(args[0])
			if err != nil {
				return err
			}
			texts, err := p.readPatches("patch", patches)
			if err != nil {
				return err
			}
			out, err := machineconfig.PatchFile(text, texts)
			if err != nil {
				return clierr.WithFileName(args[0], withPatchNameInHint(err))
			}
			if output.path == "-" { // talosctl adds a newline on stdout only
				out = append(out, '\n')
			}
			output.force = true // like talosctl, so that the command can be repeated
			return output.write(p, output.path, out)
		},
	}
	cmd.Flags().StringArrayVarP(&patches, "patch", "p", nil, "patch: the text, @FILE, or - for stdin (repeatable)")
	cmd.Flags().StringVarP(&output.path, "output", "o", "-", `file to write to, "-" for stdout`)
	must(cmd.MarkFlagFilename("output"))

	return cmd
}

func (p *program) configValidate() *cobra.Command {
	var file, mode string
	var strict bool
	cmd := &cobra.Command{
		Use: "validate --config FILE --mode metal", Short: "Validate a machine config, offline",
		Long:    "Validate a machine config like talosctl validate, using the rules of the newest supported Talos version.",
		Example: "  talos-manager config validate --config controlplane.yaml --mode metal --strict", Args: expectArgs(),
		RunE: func(*cobra.Command, []string) error {
			text, err := p.readConfigText(file)
			if err != nil {
				return err
			}
			warnings, err := machineconfig.ValidateFile(text, mode, strict)
			for _, w := range warnings {
				p.Notef("WARNING: %s", w)
			}
			if err != nil {
				return clierr.WithFileName(file, err)
			}
			p.Notef("%s is valid for %s mode", file, mode)
			return nil
		},
	}
	cmd.Flags().StringVarP(&file, "config", "c", "", `machine config file, "-" for stdin`)
	cmd.Flags().StringVarP(&mode, "mode", "m", "metal", "platform: metal, cloud or container")
	cmd.Flags().BoolVar(&strict, "strict", false, "treat warnings as errors")
	must(cmd.MarkFlagRequired("config"))
	must(cmd.MarkFlagFilename("config", "yaml", "yml"))
	completeFlagValues(cmd, "mode", "metal", "cloud", "container")

	return cmd
}
