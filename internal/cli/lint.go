package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// fileFinding is a lint finding as -o json prints it.
type fileFinding struct {
	File string `json:"file"`
	client.Finding
}

func (p *program) configLint() *cobra.Command {
	var version, kubernetes, from string
	cmd := &cobra.Command{
		Use: "lint FILE...", Short: "Check patches and configs against a Talos version, offline",
		Long: `Check patches and machine configs against a Talos version: unsupported or removed documents and fields,
misspelled names, invalid values, and settings that prevent Talos or Kubernetes from starting. --from lists only what an
upgrade from that version breaks. An error means that the manager would reject the patch, and the exit code is 3. If a
patch depends on another, pass both. To check server-specific values, such as addresses and disks, use patch add
--dry-run.`,
		Example: "  talos-manager config lint all.yaml worker.yaml --talos-version v1.14.1\n" +
			"  talos-manager config lint all.yaml --from v1.11.6 --talos-version v1.12.1",
		Args: expectArgs("FILE..."),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := machineconfig.CheckTalosVersion(version); err != nil {
				return err
			}
			if kubernetes != "" {
				kubernetes = machineconfig.KubernetesRelease(kubernetes)
				if err := machineconfig.CheckVersions(version, kubernetes); err != nil {
					return err
				}
			}
			if from != "" {
				if err := machineconfig.CheckUpgrade(from, version); err != nil {
					return err
				}
			}
			texts := make([]machineconfig.Patch, len(args))
			for i, file := range args {
				text, err := p.readConfigText(file)
				if err != nil {
					return err
				}
				if err := machineconfig.CheckFileType(text); err != nil {
					return clierr.WithFileName(file, err)
				}
				texts[i] = machineconfig.Patch{Name: file, Text: string(text)}
			}
			found := []fileFinding{}
			for i, file := range args {
				text := []byte(texts[i].Text)
				all := machineconfig.LintWithKubernetes(text, version, kubernetes, texts...)
				if from != "" {
					all = machineconfig.LintUpgrade(text, from, version, kubernetes)
				}
				for _, f := range all {
					found = append(found, fileFinding{file, client.Finding{
						Line: f.Line, Column: f.Column, Kind: f.Kind, Name: f.Name, Path: f.Path, Severity: string(f.Severity), Problem: string(f.Problem),
						Message: f.Message, Instead: f.Hint,
					}})
				}
			}
			if err := p.showFindings(found); err != nil {
				return err
			}
			if len(found) == 0 {
				p.Notef("no problems found for Talos %s", version)
			}
			return lintError(found, version, texts)
		},
	}
	cmd.Flags().StringVar(&version, "talos-version", machineconfig.NewestTalos(), "Talos version to lint for")
	cmd.Flags().StringVar(&kubernetes, "kubernetes-version", "", "Kubernetes version to lint for (the default depends on the Talos version)")
	cmd.Flags().StringVar(&from, "from", "", "list only what is new since this Talos version")
	must(cmd.RegisterFlagCompletionFunc("from", p.completeTalosVersions()))

	return cmd
}

// lintError returns an error if a finding would make a node reject the config.
func lintError(found []fileFinding, version string, texts []machineconfig.Patch) error {
	found = slices.DeleteFunc(slices.Clone(found), func(f fileFinding) bool { return f.Severity != string(schema.Error) })
	if len(found) == 0 {
		return nil
	}
	e := fleet.Errorf(fleet.Invalid, "Talos %s would reject this for %d reasons", version, len(found))
	if len(found) == 1 {
		e = fleet.Errorf(fleet.Invalid, "Talos %s would reject this", version)
	}
	for _, t := range texts {
		if slices.ContainsFunc(found, func(f fileFinding) bool { return f.File == t.Name }) && canModernise(t.Text, version) {
			return e.WithHint("migrate the outdated fields: talos-manager config migrate %s --talos-version %s", t.Name, version)
		}
	}
	return e.WithHint("fix the errors listed above")
}

// canModernise reports whether a rejected patch can be rewritten into an equivalent valid one.
func canModernise(text, version string) bool {
	result, err := modernise.Rewrite(text, version, modernise.Options{})
	if err != nil || !result.Changed || result.Proof.Verdict != modernise.Equal && result.Proof.Verdict != modernise.EqualOlder {
		return false
	}
	return !slices.ContainsFunc(machineconfig.Lint([]byte(result.Text), version, machineconfig.Patch{Text: result.Text}, machineconfig.Patch{Text: result.ControlPlane}), func(f schema.Finding) bool {
		return f.Severity == schema.Error
	})
}

// showFindings prints findings in compiler style: FILE:LINE:COLUMN.
func (p *program) showFindings(found []fileFinding) error {
	if p.Output != "table" {
		return p.show(found, nil)
	}
	for _, f := range found {
		where := f.Path
		if f.Kind != "" && f.Kind != schema.V1Alpha1 {
			where = f.Kind + " " + f.Path
		}
		if _, err := fmt.Fprintf(p.Out, "%s:%d:%d: %s: %s\n", f.File, f.Line, f.Column, f.Severity, term.StripControlChars(f.Message)); err != nil {
			return err
		}
		if where != "" {
			fmt.Fprintf(p.Out, "    at %s\n", term.StripControlChars(where))
		}
		if f.Instead != "" {
			fmt.Fprintf(p.Out, "    instead: %s\n", term.StripControlChars(f.Instead))
		}
	}
	return nil
}
