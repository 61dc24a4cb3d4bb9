package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
)

func (p *program) configRender() *cobra.Command {
	var in machineconfig.Input
	var output outputFlags
	var role, secretsFile string
	var patches []string
	variables := map[string]string{}
	var explain, redact, modern, noVariables bool
	cmd := &cobra.Command{
		Use: "render HOSTNAME", Short: "Render one server's machine config, offline",
		Long: `Render one server's machine config from local files, exactly as the manager does: hostname and disks first,
then the patches in order, with their ${variables}. The result is validated for metal mode. --explain shows which patch
set each line.`,
		Example: `  talos-manager config render worker-1 --cluster prod --endpoint https://203.0.113.10:6443 --with-secrets secrets.yaml \
    --role worker --patch @all.yaml --patch @worker.yaml --variable private_ip=10.0.1.1 -o worker-1.yaml`,
		Args: expectArgs("HOSTNAME"),
		RunE: func(_ *cobra.Command, args []string) (err error) {
			if err := errors.Join(fleet.CheckName("host", args[0]), checkEndpoint(in.Endpoint)); err != nil {
				return err
			}
			if in.Secrets, err = p.readSecretsBundle("with-secrets", secretsFile, generateSecretsHint); err != nil {
				return err
			}
			in.Server, in.Role = args[0], fleet.Role(role)
			if in.Role != fleet.ControlPlane && in.Role != fleet.Worker {
				return &term.UsageError{Text: fmt.Sprintf("--role: unknown role %q", role), Hint: "controlplane or worker"}
			}
			if kind, id, _ := strings.Cut(in.EphemeralDisk, ":"); in.EphemeralDisk != "" && (kind != "wwid" && kind != "uuid" || id == "") {
				return &term.UsageError{Text: fmt.Sprintf("--ephemeral-disk: %q does not identify a disk", in.EphemeralDisk), Hint: "wwid:WWID of a disk, or uuid:UUID of an md array"}
			}
			in.TalosVersion = machineconfig.TalosRelease(in.TalosVersion)
			in.KubernetesVersion = cmp.Or(machineconfig.KubernetesRelease(in.KubernetesVersion), machineconfig.DefaultKubernetesFor(in.TalosVersion))
			if in.InstallImage == "" {
				in.InstallImage = machineconfig.InstallImage(in.TalosVersion)
			}
			if in.Patches, err = p.readPatches("patch", patches); err != nil {
				return err
			}
			in.Variables = machineconfig.Variables{
				"hostname": args[0], "server_name": args[0], "cluster_name": in.ClusterName, "endpoint": in.Endpoint,
				"talos_version": in.TalosVersion, "kubernetes_version": in.KubernetesVersion, "bootstrap_disk_wwid": in.InstallDisk,
			}
			maps.Copy(in.Variables, variables)
			p.sensitiveArgs = slices.AppendSeq(p.sensitiveArgs, maps.Values(variables))
			if noVariables {
				for i := range in.Patches {
					in.Patches[i].Text = escapeVariables(in.Patches[i].Text)
				}
			}
			if modern {
				in.Patches = p.moderniseAndReport(in)
			}
			return suggestModernise(in, p.writeRenderedConfig(in, output, explain, redact))
		},
	}
	f := cmd.Flags()
	f.StringVar(&secretsFile, "with-secrets", "secrets.yaml", "the cluster's secrets bundle")
	f.StringVar(&in.ClusterName, "cluster", "", "cluster name")
	f.StringVar(&in.Endpoint, "endpoint", "", "Kubernetes API URL (https)")
	f.StringVar(&role, "role", "worker", "controlplane or worker")
	f.StringVar(&in.TalosVersion, "talos-version", machineconfig.NewestTalos(), "Talos version the server runs")
	f.StringVar(&in.KubernetesVersion, "kubernetes-version", "", "Kubernetes version; the default depends on the Talos version")
	f.StringVar(&in.InstallImage, "install-image", "", "installer image; by default the official one for the Talos version")
	f.StringVar(&in.InstallDisk, "install-disk", "", "WWID of the install disk, or serial:NUMBER")
	f.StringVar(&in.EphemeralDisk, "ephemeral-disk", "", "disk for EPHEMERAL: wwid:WWID, or uuid:UUID of an md array")
	f.BoolVar(&in.KubeSpan, "kubespan", false, "enable KubeSpan")
	f.StringArrayVarP(&patches, "patch", "p", nil, "patch: the text, or @FILE (repeatable)")
	addModerniseFlag(cmd, &modern)
	addNoVariablesFlag(cmd, &noVariables)
	f.StringToStringVar(&variables, "variable", nil, "value of a variable, NAME=VALUE")
	f.BoolVar(&explain, "explain", false, "show which patch set each line, without secrets")
	f.BoolVar(&redact, "redact", false, "redact secrets")
	output.addFlags(cmd, "-", `file to write to, "-" for stdout`)
	must(cmd.MarkFlagRequired("cluster"))
	must(cmd.MarkFlagRequired("endpoint"))
	completeFlagValues(cmd, "role", "controlplane", "worker")

	return cmd
}

// moderniseAndReport is like modernisePatches, and prints what belongs in the schematic.
func (p *program) moderniseAndReport(in machineconfig.Input) []machineconfig.Patch {
	var needs schematicNeeds
	patches := modernisePatches(in, func(patch, part string) {
		p.Notef("%s: %s belongs in the schematic", patch, part)
		needs.add(part)
	})
	p.suggestNewSchematic(needs)
	return patches
}

// modernisePatches rewrites each patch for the Talos version if an equivalent form exists. It calls onSchematicPart for each
// setting that moves to the schematic.
func modernisePatches(in machineconfig.Input, onSchematicPart func(patch, part string)) []machineconfig.Patch {
	out := slices.Clone(in.Patches)
	for i, patch := range out {
		if machineconfig.CheckLimits(patch.Text) != nil {
			continue // rendering reports it
		}
		result, err := modernise.Rewrite(patch.Text, in.TalosVersion, modernise.Options{Role: in.Role, KubernetesVersion: in.KubernetesVersion, Variables: in.Variables})
		if err == nil && result.Changed && (result.Proof.Verdict == modernise.Equal || result.Proof.Verdict == modernise.EqualOlder) {
			out[i].Text = result.Text
			for _, a := range result.Schematic.KernelArguments {
				onSchematicPart(patch.Name, "kernel argument "+a)
			}
			for _, e := range result.Schematic.Extensions {
				onSchematicPart(patch.Name, "extension "+e)
			}
		}
	}
	return out
}

// suggestModernise adds a hint to a render error if modernised patches would render.
func suggestModernise(in machineconfig.Input, renderErr error) error {
	if fleet.KindOf(renderErr) != fleet.Invalid {
		return renderErr
	}
	old := in.Patches
	in.Patches = modernisePatches(in, func(string, string) {})
	changed := slices.IndexFunc(old, func(p machineconfig.Patch) bool { return !slices.Contains(in.Patches, p) })
	if changed < 0 {
		return renderErr
	}
	if _, err := machineconfig.Render(in); err != nil {
		return renderErr
	}
	hint := "Talos " + in.TalosVersion + " requires a different, equivalent form"
	if !strings.HasPrefix(old[changed].Name, "--") && old[changed].Name != "stdin" {
		hint += ": config migrate " + old[changed].Name + " converts it, and so does"
	}
	return fleet.Errorf(fleet.Invalid, "%w", renderErr).WithHint("%s", hint).WithSuggestedField("modernise")
}

// escapeVariables escapes every ${ in text that is not escaped yet.
func escapeVariables(text string) string {
	const escaped = "\x00"
	return strings.ReplaceAll(strings.ReplaceAll(strings.ReplaceAll(text, "$${", escaped), "${", "$${"), escaped, "$${")
}

// addNoVariablesFlag adds the flag for patches that contain scripts.
func addNoVariablesFlag(cmd *cobra.Command, on *bool) {
	cmd.Flags().BoolVar(on, "no-variables", false, "do not expand ${…} in the patches, for example in scripts")
}

func (p *program) writeRenderedConfig(in machineconfig.Input, output outputFlags, explain, redact bool) error {
	if explain {
		return p.writeExplainedConfig(in, output)
	}
	text, err := machineconfig.Render(in)
	if err == nil && redact {
		var shown []byte
		if shown, err = machineconfig.Redact(text); err == nil {
			text, err = redactExtraSecrets(text, shown)
		}
	}
	if err != nil {
		return err
	}
	return output.write(p, output.path, text)
}

// redactExtraSecrets hides the secrets that Talos' own redaction misses: in environments, files, manifests and headers.
func redactExtraSecrets(config, redacted []byte) ([]byte, error) {
	redactor, err := diff.NewRedactor(config)
	if err != nil {
		return nil, err
	}
	return []byte(strings.Join(redactor.Lines(strings.Split(string(redacted), "\n")), "\n")), nil
}

// writeExplainedConfig writes each line of the config next to the name of the patch that set it.
func (p *program) writeExplainedConfig(in machineconfig.Input, output outputFlags) error {
	e, err := machineconfig.Explain(in)
	if err != nil {
		return err
	}
	text, sources, err := e.Redacted()
	if err == nil {
		text, err = redactExtraSecrets(e.YAML, text)
	}
	if err != nil {
		return err
	}
	out := strings.Join(annotateLines(string(text), sources), "\n") + "\n"
	for _, r := range e.Removed {
		p.Notef("%s removed %s %s", r.SetBy, r.Kind, r.Path)
	}
	for _, name := range e.NoOpPatches {
		p.Notef("%s changed nothing", name)
	}
	return output.write(p, output.path, []byte(out))
}
