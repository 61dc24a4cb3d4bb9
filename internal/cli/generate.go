package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/cli/creds"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
)

// outputFlags holds the output flags of the commands that work on plain files. Their --output is a path, as in talosctl.
type outputFlags struct {
	path  string
	force bool
}

func (f *outputFlags) addFlags(cmd *cobra.Command, defaultPath, help string) {
	cmd.Flags().StringVarP(&f.path, "output", "o", defaultPath, help)
	cmd.Flags().BoolVarP(&f.force, "force", "f", false, "overwrite files")
	must(cmd.MarkFlagFilename("output"))
}

// write writes text to stdout for "-". A file is readable only by its owner, because machine configs hold secrets.
func (f *outputFlags) write(p *program, file string, text []byte) error {
	if file == "-" {
		_, err := p.Out.Write(text)
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return fleet.Errorf(fleet.Invalid, "--output: %w", err)
	}
	if err := creds.SavePrivateFile(file, text, f.force); err != nil {
		return err
	}
	p.Notef("%s written", file)
	return nil
}

// readPatches reads patches in the forms that talosctl accepts: inline text, @FILE, or a file name.
func (p *program) readPatches(flag string, values []string) ([]machineconfig.Patch, error) {
	var out []machineconfig.Patch
	for i, v := range values {
		name := v
		switch {
		case v == "@-", v == stdinName:
			name = "stdin"
		case strings.HasPrefix(v, "@"):
			name = v[1:]
		case strings.ContainsAny(v, "\n ") || strings.HasPrefix(v, "[") || strings.HasPrefix(v, "{"):
			name = fmt.Sprintf("--%s %d", flag, i+1)
		default:
			v = "@" + v
		}
		text, err := p.readFlagText(flag, v)
		if err != nil {
			return nil, err
		}
		out = append(out, machineconfig.Patch{Name: name, Text: string(incoming.ExtractConfig([]byte(text)))})
	}
	return out, nil
}

const generateSecretsHint = "create one: talos-manager secrets generate -o secrets.yaml"

func (p *program) configGenerate() *cobra.Command {
	var o machineconfig.GenerateOptions
	var output outputFlags
	var secretsFile string
	var types, commonPatches, controlPlanePatches, workerPatches []string
	discovery := true
	cmd := &cobra.Command{
		Use: "generate NAME ENDPOINT", Short: "Generate machine configs and a talosconfig, offline",
		Long: `Generate control plane and worker machine configs and a talosconfig, like talosctl gen config for that Talos
version. No manager is needed. ENDPOINT is the Kubernetes API URL: https://HOST:6443.`,
		Example: "  talos-manager config generate prod https://203.0.113.10:6443 --with-secrets secrets.yaml --config-patch @all.yaml -o prod",
		Args:    expectArgs("NAME", "ENDPOINT"),
		RunE: func(_ *cobra.Command, args []string) (err error) {
			o.ClusterName, o.Endpoint, o.NoDiscovery = args[0], args[1], !discovery
			if err := checkEndpoint(o.Endpoint); err != nil {
				return err
			}
			paths, err := output.pathsByType(types)
			if err != nil {
				return err
			}
			if secretsFile != "" {
				if o.Secrets, err = p.readSecretsBundle("with-secrets", secretsFile, generateSecretsHint); err != nil {
					return err
				}
			}
			for _, f := range []struct {
				flag   string
				values []string
				into   *[]machineconfig.Patch
			}{{"config-patch", commonPatches, &o.Patches}, {"config-patch-control-plane", controlPlanePatches, &o.ControlPlanePatches}, {"config-patch-worker", workerPatches, &o.WorkerPatches}} {
				if *f.into, err = p.readPatches(f.flag, f.values); err != nil {
					return err
				}
			}
			files, err := machineconfig.Generate(o)
			if err != nil {
				return err
			}
			if err := machineconfig.CheckVersions(o.TalosVersion, cmp.Or(o.KubernetesVersion, machineconfig.DefaultKubernetesFor(o.TalosVersion))); err != nil {
				p.Notef("WARNING: %v", err) // talosctl also generates it anyway
			}
			for _, kind := range types {
				text := map[string][]byte{"controlplane": files.ControlPlane, "worker": files.Worker, "talosconfig": files.Talosconfig}[kind]
				if err := output.write(p, paths[kind], text); err != nil {
					return err
				}
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&secretsFile, "with-secrets", "", "secrets bundle to use; the default is a new one")
	f.StringVar(&o.TalosVersion, "talos-version", machineconfig.NewestTalos(), "Talos version to generate for")
	f.StringVar(&o.KubernetesVersion, "kubernetes-version", "", "Kubernetes version to run; the default depends on the Talos version")
	f.StringVar(&o.InstallDisk, "install-disk", "/dev/sda", "disk to install to")
	f.StringVar(&o.InstallImage, "install-image", "", "installer image; by default the official one for the Talos version")
	f.StringVar(&o.DNSDomain, "dns-domain", "cluster.local", "DNS domain of the cluster")
	f.StringSliceVar(&o.SANs, "additional-sans", nil, "additional SANs for the API server certificate")
	f.StringSliceVar(&o.RegistryMirrors, "registry-mirror", nil, "registry mirror, HOST=URL")
	f.StringArrayVar(&commonPatches, "config-patch", nil, "patch for every node: the text, @FILE, or - for stdin")
	f.StringArrayVar(&controlPlanePatches, "config-patch-control-plane", nil, "patch for control planes")
	f.StringArrayVar(&workerPatches, "config-patch-worker", nil, "patch for workers")
	f.BoolVar(&discovery, "with-cluster-discovery", true, "enable the discovery service")
	f.BoolVar(&o.KubeSpan, "with-kubespan", false, "enable KubeSpan")
	f.BoolVar(&o.Docs, "with-docs", true, "explain each field in a comment")
	f.BoolVar(&o.Examples, "with-examples", true, "include examples in comments")
	f.StringSliceVarP(&types, "output-types", "t", []string{"controlplane", "worker", "talosconfig"}, "types of files to generate")
	output.addFlags(cmd, "", `directory to write to; a file, or "-" for stdout, if only one type is written`)
	completeFlagValues(cmd, "output-types", "controlplane", "worker", "talosconfig")

	return cmd
}

// pathsByType returns the output path for each type of generated file.
func (f *outputFlags) pathsByType(types []string) (map[string]string, error) {
	out := map[string]string{"controlplane": "controlplane.yaml", "worker": "worker.yaml", "talosconfig": "talosconfig"}
	for _, t := range types {
		if out[t] == "" {
			return nil, &term.UsageError{Text: "--output-types: unknown type " + t, Hint: "controlplane, worker or talosconfig"}
		}
	}

	switch {
	case len(types) == 0:
		return nil, &term.UsageError{Text: "--output-types is empty", Hint: "controlplane, worker or talosconfig"}
	case len(types) == 1 && f.path != "":
		return map[string]string{types[0]: f.path}, nil
	case f.path == "-":
		return nil, &term.UsageError{Text: "--output -: only one type can be written to stdout", Hint: "choose one: --output-types controlplane"}
	}

	for t, name := range out {
		out[t] = filepath.Join(f.path, name)
		if slices.Contains(types, t) && !f.force {
			if err := creds.CheckNotExists(out[t]); err != nil { // fail before anything is written
				return nil, err
			}
		}
	}
	return out, nil
}

func checkEndpoint(endpoint string) error {
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" {
		return fleet.Errorf(fleet.Invalid, "endpoint %q is not the https URL of a Kubernetes API", endpoint).WithHint("use the form https://203.0.113.10:6443")
	}
	return nil
}

func (p *program) secretsCommand() *cobra.Command {
	return p.newGroupCommand("secrets", "Generate secrets bundles, offline", "", p.secretsGenerate())
}

func (p *program) secretsGenerate() *cobra.Command {
	var file, version, fromConfig, fromPKI, token string
	var force bool
	cmd := &cobra.Command{
		Use: "generate", Short: "Generate a secrets bundle",
		Long: `Generate a secrets bundle with a cluster's CAs and tokens, like talosctl gen secrets. You can also extract
it from a control plane machine config or a kubeadm PKI directory. The bundle grants full control of the cluster, so
only you can read the file.`,
		Example: "  talos-manager secrets generate -o secrets.yaml", Args: expectArgs(),
		RunE: func(*cobra.Command, []string) error {
			text, err := p.makeSecrets(version, fromConfig, fromPKI, token)
			if err != nil {
				return err
			}
			return (&outputFlags{force: force}).write(p, file, text)
		},
	}
	f := cmd.Flags()
	f.StringVarP(&file, "output", "o", "secrets.yaml", `file to write to, "-" for stdout`)
	f.StringVar(&file, "output-file", "secrets.yaml", "same as --output, as in talosctl")
	must(f.MarkHidden("output-file"))
	f.StringVar(&version, "talos-version", machineconfig.NewestTalos(), "Talos version to generate for")
	f.StringVar(&fromConfig, "from-controlplane-config", "", "extract the secrets from this control plane machine config")
	f.StringVarP(&fromPKI, "from-kubernetes-pki", "p", "", "build the secrets from this PKI directory (/etc/kubernetes/pki)")
	f.StringVarP(&token, "kubernetes-bootstrap-token", "t", "", "bootstrap token to use with --from-kubernetes-pki")
	f.BoolVarP(&force, "force", "f", false, "overwrite the file")
	markInputFlags(f, "kubernetes-bootstrap-token")
	cmd.MarkFlagsMutuallyExclusive("from-controlplane-config", "from-kubernetes-pki")
	must(cmd.MarkFlagFilename("output"))

	return cmd
}

func (p *program) makeSecrets(version, fromConfig, fromPKI, token string) ([]byte, error) {
	switch {
	case fromConfig != "":
		return p.readSecretsBundle("from-controlplane-config", fromConfig, "specify a machine config file")
	case fromPKI != "":
		if _, err := os.Stat(fromPKI); errors.Is(err, fs.ErrNotExist) {
			return nil, &term.UsageError{Text: "--from-kubernetes-pki: " + err.Error(), Hint: "specify the directory with ca.crt, ca.key and etcd/"}
		}
		bundle, err := secrets.NewBundleFromKubernetesPKI(fromPKI, token, nil)
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "secrets of %s: %w", fromPKI, err)
		}
		return yaml.Marshal(bundle)
	}
	return machineconfig.NewSecrets(version, p.Now())
}
