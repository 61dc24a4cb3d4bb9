package machineconfig

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/bundle"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
)

// This file works on plain files and produces the same results as talosctl gen config, machineconfig patch, validate and gen
// secrets. It knows nothing of servers or variables.

// GenerateOptions are the flags of `talosctl gen config`.
type GenerateOptions struct {
	ClusterName, Endpoint string
	TalosVersion          string // default: the newest
	KubernetesVersion     string // default: that Talos version's default
	Secrets               []byte // secrets bundle as YAML; nil generates one
	InstallDisk           string // default: /dev/sda
	InstallImage          string // default: Siderolabs' installer for TalosVersion
	DNSDomain             string // default: cluster.local
	SANs                  []string
	RegistryMirrors       []string // host=URL
	NoDiscovery           bool
	KubeSpan              bool
	Docs, Examples        bool // include them as comments

	Patches, ControlPlanePatches, WorkerPatches []Patch // applied in order; errors use their names
}

// Files holds the output of `talosctl gen config`.
type Files struct{ ControlPlane, Worker, Talosconfig []byte }

// Generate is the equivalent of `talosctl gen config`.
func Generate(o GenerateOptions) (Files, error) {
	version := cmp.Or(o.TalosVersion, NewestTalos())
	contract, err := parseContract(version)
	if err != nil {
		return Files{}, err
	}

	o.KubernetesVersion = cmp.Or(KubernetesRelease(o.KubernetesVersion), DefaultKubernetesFor(version))
	if err := checkVersionFormats(version, o.KubernetesVersion); err != nil {
		return Files{}, err
	}
	plain, err := o.generateUnpatched(version, contract)
	if err != nil {
		return Files{}, err
	}

	b, err := o.applyPatches(plain)
	if err != nil {
		return Files{}, err
	}

	comments := encoder.CommentsDisabled
	if o.Docs {
		comments |= encoder.CommentsDocs
	}
	if o.Examples {
		comments |= encoder.CommentsExamples
	}

	var files Files
	if files.ControlPlane, err = b.Serialize(comments, machine.TypeControlPlane); err != nil {
		return files, err
	}
	if files.Worker, err = b.Serialize(comments, machine.TypeWorker); err != nil {
		return files, err
	}
	files.Talosconfig, err = yaml.Marshal(b.TalosConfig())
	return files, err
}

func (o *GenerateOptions) generateUnpatched(version string, contract *config.VersionContract) (*bundle.Bundle, error) {
	opts := []generate.Option{
		generate.WithVersionContract(contract),
		generate.WithInstallDisk(cmp.Or(o.InstallDisk, "/dev/sda")),
		generate.WithInstallImage(cmp.Or(o.InstallImage, InstallImage(version))),
		generate.WithAdditionalSubjectAltNames(o.SANs),
		generate.WithDNSDomain(cmp.Or(o.DNSDomain, "cluster.local")),
		generate.WithClusterDiscovery(!o.NoDiscovery),
	}
	for _, m := range o.RegistryMirrors {
		host, url, ok := strings.Cut(m, "=")
		if !ok {
			return nil, fleet.Errorf(fleet.Invalid, "registry mirror %q has no URL", m).WithHint("use docker.io=https://mirror.example.com")
		}
		opts = append(opts, generate.WithRegistryMirror(host, url))
	}

	if o.KubeSpan {
		opts = append(opts, generate.WithKubeSpanEnabled(true))
	}
	secretsBundle := &secrets.Bundle{Secrets: &secrets.Secrets{}}
	if o.Secrets != nil {
		if err := CheckSecrets(o.Secrets, version); err != nil {
			return nil, err
		}
		var err error
		if secretsBundle, err = loadBundle(o.Secrets); err != nil {
			return nil, err
		}
		opts = append(opts, generate.WithSecretsBundle(secretsBundle))
	}

	b, err := bundle.NewBundle(bundle.WithVerbose(false), bundle.WithInputOptions(&bundle.InputOptions{
		ClusterName: o.ClusterName, Endpoint: o.Endpoint,
		KubeVersion: strings.TrimPrefix(o.KubernetesVersion, "v"), GenOptions: opts,
	}))
	if err != nil {
		return nil, o.diagnose(err)
	}

	restoreAESCBCKey(b.InitCfg, secretsBundle)
	restoreAESCBCKey(b.ControlPlaneCfg, secretsBundle)
	return b, nil
}

func (o *GenerateOptions) applyPatches(b *bundle.Bundle) (*bundle.Bundle, error) {
	for _, p := range []struct {
		texts           []Patch
		planes, workers bool
	}{{o.Patches, true, true}, {o.ControlPlanePatches, true, false}, {o.WorkerPatches, false, true}} {
		patches, err := loadPatchFiles(slices.DeleteFunc(slices.Clone(p.texts), isBlank))
		if err != nil {
			return nil, err
		}
		if p.planes {
			b.ControlPlaneCfg, err = patchConfig(b.ControlPlaneCfg, patches)
		}
		if p.workers && err == nil {
			b.WorkerCfg, err = patchConfig(b.WorkerCfg, patches)
		}
		if err != nil {
			return nil, o.diagnose(err)
		}
	}
	return b, nil
}

func patchConfig(c config.Provider, patches []configpatcher.Patch) (config.Provider, error) {
	out, err := ApplySafely(configpatcher.WithConfig(c), patches)
	if err != nil {
		return nil, err
	}
	return out.Config()
}

// diagnose replaces the library's error with an error that names the failing patch, if it can find one.
func (o GenerateOptions) diagnose(cause error) error {
	all, controlPlanes, workers := o.Patches, o.ControlPlanePatches, o.WorkerPatches
	o.Patches, o.ControlPlanePatches, o.WorkerPatches = nil, nil, nil
	o.Docs, o.Examples = false, false
	if len(all)+len(controlPlanes)+len(workers) > 0 {
		if plain, err := Generate(o); err == nil {
			for _, n := range []struct {
				base    []byte
				patches []Patch
			}{{plain.ControlPlane, slices.Concat(all, controlPlanes)}, {plain.Worker, slices.Concat(all, workers)}} {
				if _, err := PatchFile(n.base, n.patches); err != nil {
					return err
				}
			}
		}
	}
	return fleet.Errorf(fleet.Invalid, "generate %s: %s", o.ClusterName, stripYAMLValues(cause.Error()))
}

// PatchFile applies patches to a config. Like `talosctl machineconfig patch`, it does not validate the result.
func PatchFile(text []byte, patches []Patch) ([]byte, error) {
	if err := CheckLimits(string(text)); err != nil {
		return nil, err
	}
	patches = slices.DeleteFunc(slices.Clone(patches), isBlank)
	loaded, err := loadPatchFiles(patches)
	if err != nil {
		return nil, err
	}
	apply := func(p []configpatcher.Patch) (configpatcher.Output, error) {
		return ApplySafely(configpatcher.WithBytes(text), p)
	}
	out, err := apply(loaded)
	if err != nil {
		if _, err := parse.Load(text, yamlnode.Patch); err != nil {
			return nil, diagnoseRejectedText(err, string(text))
		}
		return nil, findFailingPatch(err, patches, func(first []configpatcher.Patch) error { _, err := apply(first); return err })
	}
	return out.Bytes()
}

// isBlank reports whether a patch contains only comments. Templates produce such patches when they have nothing to change.
func isBlank(p Patch) bool {
	docs, err := yamlnode.Parse(p.Text, yamlnode.Patch)
	return err == nil && len(docs) == 0
}

// ValidateFile checks a config as `talosctl validate` does. The mode is metal, cloud or container.
func ValidateFile(text []byte, modeName string, strict bool) (warnings []string, err error) {
	modes := map[string]validation.RuntimeMode{"metal": metalMode{}, "cloud": runtimeMode{"cloud", false, false}, "container": runtimeMode{"container", false, true}}
	m, ok := modes[modeName]
	if !ok {
		return nil, fleet.Errorf(fleet.Invalid, "unknown mode %q", modeName).WithHint("use metal, cloud or container")
	}
	c, err := parse.Load(text, yamlnode.Patch)
	if err != nil {
		return nil, diagnoseRejectedText(err, string(text))
	}
	options := []validation.Option{validation.WithLocal()}
	if strict {
		options = append(options, validation.WithStrict())
	}
	warnings, err = c.ValidateAsClient(m, options...)
	if err != nil {
		return warnings, fleet.Errorf(fleet.Invalid, "%s", strings.TrimSpace(err.Error()))
	}
	return warnings, nil
}

// runtimeMode implements validation.RuntimeMode.
type runtimeMode struct {
	name               string
	install, container bool
}

func (m runtimeMode) String() string        { return m.name }
func (m runtimeMode) RequiresInstall() bool { return m.install }
func (m runtimeMode) InContainer() bool     { return m.container }

// SecretsFromConfig extracts the secrets bundle from a control plane's config, like `talosctl gen secrets --from-controlplane-config`.
func SecretsFromConfig(text []byte, now time.Time) ([]byte, error) {
	c, err := parse.Load(text, yamlnode.Adopted)
	if limit := explainLimit(err); limit != nil {
		return nil, limit
	}
	if err != nil {
		return nil, diagnoseRejectedText(err, string(text))
	}
	if c.Machine() == nil || c.Cluster() == nil || c.Machine().Type() != machine.TypeControlPlane && c.Machine().Type() != machine.TypeInit {
		return nil, fleet.Errorf(fleet.Invalid, "not a control plane config").WithHint("a worker's config lacks most of the secrets")
	}
	b, err := secrets.NewBundleFromConfig(secrets.NewFixedClock(now), c)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "config secrets: %w", err)
	}
	if b.Certs.OS == nil || len(b.Certs.OS.Key) == 0 || b.Certs.K8s == nil || len(b.Certs.K8s.Key) == 0 {
		return nil, fleet.Errorf(fleet.Invalid, "this control plane config has no secrets").
			WithHint("specify the secrets bundle (secrets.yaml) from the tool that generated it, or a control plane's running config: talosctl --nodes NODE get machineconfig v1alpha1 -o yaml")
	}
	if err := copyEncryptionKeys(c, b); err != nil {
		return nil, err
	}
	return yaml.Marshal(b)
}

// defaultKubernetesVersions lists the default Kubernetes version of the last release of each Talos minor (constants.go at its tag).
var defaultKubernetesVersions = []string{"v1.6 v1.29.7", "v1.7 v1.30.5", "v1.8 v1.31.4", "v1.9 v1.32.4", "v1.10 v1.33.6", "v1.11 v1.34.1", "v1.12 v1.35.4", "v1.13 v1.36.3"}

// DefaultKubernetesFor returns the default Kubernetes version of a Talos version.
func DefaultKubernetesFor(talosVersion string) string {
	c, err := parseContract(talosVersion)
	if err != nil {
		return DefaultKubernetes()
	}
	i := slices.IndexFunc(defaultKubernetesVersions, func(s string) bool { return strings.HasPrefix(s, c.String()+" ") })
	if i < 0 {
		return DefaultKubernetes()
	}
	_, version, _ := strings.Cut(defaultKubernetesVersions[i], " ")
	return version
}

// DefaultKubernetesVersions returns the default Kubernetes version of each Talos minor version, newest first.
func DefaultKubernetesVersions() []string {
	all := []string{DefaultKubernetes()}
	for _, pair := range slices.Backward(defaultKubernetesVersions) {
		_, version, _ := strings.Cut(pair, " ")
		all = append(all, version)
	}
	return all
}

// InstallImage returns the installer image of a Talos version, without extensions. Since 1.14 it comes from the image factory,
// because ghcr.io/siderolabs/installer is no longer published.
func InstallImage(talosVersion string) string {
	c, err := parseContract(talosVersion)
	tag := TalosRelease(talosVersion)
	if err == nil && !c.UnattendedInstallConfig() {
		return "ghcr.io/siderolabs/installer:" + tag
	}
	return fmt.Sprintf("factory.talos.dev/metal-installer/%s:%s", fleet.VanillaSchematic, tag)
}
