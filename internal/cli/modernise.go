package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/creds"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

func (p *program) configModernise() *cobra.Command {
	var version, role, controlPlaneFile string
	var all, inPlace bool
	var output outputFlags
	cmd := &cobra.Command{
		Use: "migrate FILE", Aliases: []string{"modernize"}, Short: "Migrate a patch file to a newer Talos version, offline",
		Long: `Migrate a patch to a newer Talos version, preserving comments and ${variables}. The command reports its
changes on stderr, and verifies that the new patch is equivalent. Settings that only control planes accept become a
separate patch (--control-plane-output). The exit code is 3 if the new patch has a different effect.`,
		Example: "  talos-manager config migrate all.yaml --talos-version v1.14.1 --write all-1.14.yaml", Args: expectArgs("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			text, err := p.readCheckedConfig(args[0])
			if err != nil {
				return err
			}
			if machineconfig.IsCompleteConfig(text) {
				p.Notef("WARNING: %s is a complete machine config, not a patch. Fields derived from the cluster's secrets are not migrated.\n"+
					"To generate a config for another version, run secrets generate --from-controlplane-config, then config generate --with-secrets", args[0])
			}
			r := fleet.Role(role)
			if r != "" && r != fleet.ControlPlane && r != fleet.Worker {
				return &term.UsageError{Text: fmt.Sprintf("--role: unknown role %q", role), Hint: "controlplane or worker; omit it for both"}
			}
			result, err := modernise.Rewrite(string(text), version, modernise.Options{Role: r, IncludeDeprecated: all})
			if err != nil {
				return clierr.WithFileName(args[0], err)
			}
			if p.Output != "table" {
				if err := p.show(result, nil); err != nil {
					return err
				}
				if err := unusableResultError(args[0], version, result); err != nil {
					return err
				}
				return behaviorChangeError(args[0], result)
			}
			if inPlace {
				output.path, output.force = args[0], true
			}
			return p.writeModernised(args[0], version, result, output, controlPlaneFile)
		},
	}
	f := cmd.Flags()
	f.StringVar(&version, "talos-version", machineconfig.NewestTalos(), "Talos version to migrate to")
	f.StringVar(&role, "role", "", "role of the target nodes: controlplane or worker; default: both")
	f.BoolVar(&all, "all", false, "also migrate deprecated fields that the version still accepts")
	f.StringVar(&output.path, "write", "-", `file to write the result to, "-" for stdout`)
	f.StringVar(&controlPlaneFile, "control-plane-output", "", "file for settings that only control planes accept; default: appended to the result")
	f.BoolVarP(&inPlace, "in-place", "i", false, "overwrite the file")
	f.BoolVarP(&output.force, "force", "f", false, "overwrite files")
	must(cmd.MarkFlagFilename("write"))
	must(cmd.MarkFlagFilename("control-plane-output"))
	completeFlagValues(cmd, "role", "controlplane", "worker")

	return cmd
}

// writeModernised writes the result and reports the changes, the remaining work and the outcome of the proof.
func (p *program) writeModernised(file, version string, result *modernise.Result, output outputFlags, controlPlaneFile string) error {
	if err := unusableResultError(file, version, result); err != nil {
		return err
	}
	text := result.Text
	if result.ControlPlane != "" && controlPlaneFile == "" && output.path == "-" {
		text = strings.TrimRight(text, "\n") + "\n---\n# for control planes only\n" + result.ControlPlane
	}

	if result.ControlPlane != "" && controlPlaneFile == "" && output.path != "-" {
		return &term.UsageError{Text: "part of the result is for control planes only, and needs a separate file", Hint: "add --control-plane-output planes.yaml, or specify the patch's role with --role"}
	}
	if output.path != "-" && !output.force {
		if err := creds.CheckNotExists(output.path); err != nil {
			return err
		}
	}

	if controlPlaneFile != "" && result.ControlPlane != "" {
		if err := output.write(p, controlPlaneFile, []byte(result.ControlPlane)); err != nil {
			return err
		}
	}

	if err := output.write(p, output.path, []byte(text)); err != nil {
		return err
	}
	p.printModerniseReport(file, version, result)
	return behaviorChangeError(file, result)
}

// behaviorChangeError returns an error if the result has a different effect than the original patch.
func behaviorChangeError(file string, result *modernise.Result) error {
	if result.Proof.Verdict != modernise.Differs {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "%s: the new patch has a different effect: %d differences", file, len(result.Proof.Differences)).
		WithHint("review them above, and fix the result manually")
}

// unusableResultError returns an error if no node would accept the result, because the patch is broken rather than outdated.
func unusableResultError(file, version string, result *modernise.Result) error {
	for _, f := range schema.Lint([]byte(result.Text), version) {
		if f.Problem == schema.TooNew {
			return fleet.Errorf(fleet.Invalid, "%s: too new for Talos %s, and cannot be migrated: %s", file, version, f.Message).WithHint("%s", f.Hint)
		}
	}
	problem := ""
	switch result.Proof.Verdict {
	case modernise.Refused:
		problem = fmt.Sprintf("Talos %s would reject the result: %s", version, result.Proof.Problem)
	case modernise.Unproven: // no version accepts the old patch, but the new one may still be valid
		all := machineconfig.Lint([]byte(result.Text), version)
		if i := slices.IndexFunc(all, func(f schema.Finding) bool { return f.Severity == schema.Error }); i >= 0 {
			problem = "the patch is invalid, not outdated: " + all[i].Message
		}
	}
	if i := slices.IndexFunc(result.Notes, func(n modernise.Note) bool { return n.Kind == modernise.ByHand }); i >= 0 && result.Proof.Verdict == modernise.Unproven {
		n := result.Notes[i]
		return fleet.Errorf(fleet.Invalid, "%s: line %d: %s cannot be migrated, and would be lost", file, n.Line, n.Path).WithHint("%s", n.Text)
	}
	if problem == "" {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "%s: %s", file, problem).
		WithHint("fix the patch first: talos-manager config lint %s --talos-version %s", file, version)
}

func (p *program) printModerniseReport(file, version string, result *modernise.Result) {
	if !result.Changed {
		p.Notef("%s: nothing to do for Talos %s", file, version)
	}
	for _, c := range result.Changes {
		to := "dropped"
		if len(c.To) > 0 {
			to = "now " + strings.Join(c.To, ", ")
		}
		p.Notef("%s:%d: %s: %s: %s", file, c.Line, c.Path, to, c.Why)
	}

	for _, n := range result.Notes {
		p.Notef("%s:%d: %s: %s", file, n.Line, n.Kind, strings.TrimSpace(n.Path+" "+n.Text))
	}
	p.printSchematicNeeds(schematicNeeds{result.Schematic.Extensions, result.Schematic.KernelArguments, version})

	switch result.Proof.Verdict {
	case modernise.Equal:
		p.Notef("verified: the new patch is equivalent")
	case modernise.EqualOlder:
		p.Notef("verified: equivalent to the old patch on Talos %s; %s rejects the old patch", result.Proof.Against, version)
	case modernise.Unproven:
		p.Notef("not verified: %s", result.Proof.Problem)
	}

	for _, x := range result.Proof.Differences {
		fmt.Fprintf(p.Err, "differs for %s: %s: %s -> %s %s\n", x.Role, x.Path, orNothing(x.Old), orNothing(x.New), x.Reason)
	}
}

func orNothing(s string) string {
	if s == "" {
		return "nothing"
	}
	return s
}
