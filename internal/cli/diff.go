package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

func (p *program) configDiff() *cobra.Command {
	var version string
	var exitCode, unified bool
	cmd := &cobra.Command{
		Use: "diff OLD NEW", Short: "Compare two machine configs, offline",
		Long: `Show a semantic diff of two machine configs, ignoring comments and order. Secrets are never shown. With
--talos-version, also report whether the change requires a reboot on that version.`,
		Example: "  talos-manager config diff running.yaml desired.yaml --talos-version v1.13.9", Args: expectArgs("OLD", "NEW"),
		RunE: func(_ *cobra.Command, args []string) error {
			var texts [2][]byte
			for i, name := range args {
				text, err := p.readCheckedConfig(name)
				if err != nil {
					return err
				}
				texts[i] = text
			}
			d, err := diff.Compare(texts[0], texts[1], nil)
			if err != nil {
				return attributeParseError(args, texts, err)
			}
			var prediction *diff.Prediction
			if version != "" {
				if err := machineconfig.CheckTalosVersion(version); err != nil {
					return err
				}
				if prediction, err = diff.Predict(d, version); err != nil {
					return err
				}
			}
			if unified {
				err = p.showUnified(texts[0], texts[1])
			} else {
				err = p.showDiff(d, prediction)
			}
			if err != nil {
				return err
			}
			if exitCode && !d.Empty() {
				return fleet.Errorf(fleet.Conflict, "%s and %s differ", args[0], args[1])
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&version, "talos-version", "", "Talos version of the target node")
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with 5 if they differ")
	cmd.Flags().BoolVar(&unified, "unified", false, "print a unified YAML diff, with secrets redacted")
	cmd.MarkFlagsMutuallyExclusive("unified", "talos-version")

	return cmd
}

// showUnified prints a unified diff of both configs in canonical form.
func (p *program) showUnified(old, updated []byte) error {
	text, err := diff.Unified(old, updated)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(p.Out, text)
	return err
}

// attributeParseError prefixes the error with the name of the config that does not parse.
func attributeParseError(names []string, texts [2][]byte, err error) error {
	for i, text := range texts {
		if _, err := diff.Compare(text, nil, nil); err != nil {
			return clierr.WithFileName(names[i], err)
		}
	}
	return err
}

// showDiff prints the differences and their effect on a node.
func (p *program) showDiff(d *diff.Diff, prediction *diff.Prediction) error {
	if p.Output != "table" {
		return p.show(struct {
			*diff.Diff
			Verdict *diff.Prediction `json:"verdict,omitempty"`
		}{d, prediction}, nil)
	}
	if d.Empty() && (prediction == nil || len(prediction.Outcomes) == 0) { // older Talos versions also reboot for changes of form only
		p.Notef("no differences")
		return nil
	}
	_, err := fmt.Fprint(p.Out, diff.Format(d, prediction))
	return err
}
