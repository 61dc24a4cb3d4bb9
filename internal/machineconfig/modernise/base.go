package modernise

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// baseConfig is the config that Talos generates for a role, to which patches are applied.
type baseConfig struct {
	minor int
	role  fleet.Role
	text  []byte // text, not a provider: a merge can write through pointers (*url.URL) that the library's clones share
	view  map[string]any
}

type baseKey struct {
	minor int
	role  fleet.Role
}

// defaultBases lazily builds the base configs for the library's default Kubernetes version.
var defaultBases = func() map[baseKey]func() (*baseConfig, error) {
	out := map[baseKey]func() (*baseConfig, error){}
	for minor := oldestMinor; minor <= newestMinor(); minor++ {
		for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
			out[baseKey{minor, role}] = sync.OnceValues(func() (*baseConfig, error) { return newBase(minor, role, defaultKubernetes) })
		}
	}
	return out
}()

const defaultKubernetes = "v" + constants.DefaultKubernetesVersion

func getBase(minor int, role fleet.Role, kubernetes string) (*baseConfig, error) {
	if cached := defaultBases[baseKey{minor, role}]; cached != nil && kubernetes == defaultKubernetes {
		return cached()
	}
	return newBase(minor, role, kubernetes)
}

// throwawaySecrets uses an old contract, whose keys are small and fast to generate.
var throwawaySecrets = sync.OnceValues(func() (*secrets.Bundle, error) {
	return secrets.NewBundle(secrets.NewFixedClock(time.Unix(1_700_000_000, 0)), config.TalosVersion1_6)
})

func newBase(minor int, role fleet.Role, kubernetes string) (*baseConfig, error) {
	b, err := throwawaySecrets()
	if err != nil {
		return nil, err
	}
	input, err := generate.NewInput("modernise", "https://10.0.0.10:6443", strings.TrimPrefix(kubernetes, "v"),
		generate.WithVersionContract(&config.VersionContract{Major: 1, Minor: minor}),
		generate.WithSecretsBundle(b),
		generate.WithInstallImage(machineconfig.InstallImage(machineconfig.NewestTalos())),
		generate.WithInstallDisk("/dev/sda"),
	)
	if err != nil {
		return nil, err
	}

	kind := machine.TypeWorker
	if role == fleet.ControlPlane {
		kind = machine.TypeControlPlane
	}
	p, err := input.Config(kind)
	if err != nil {
		return nil, err
	}

	text, err := p.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		return nil, err
	}
	return &baseConfig{minor: minor, role: role, text: text, view: viewer{role, minor}.view(p)}, nil
}

// metalMode is the validation mode of a server with disks.
type metalMode struct{}

func (metalMode) String() string        { return "metal" }
func (metalMode) RequiresInstall() bool { return true }
func (metalMode) InContainer() bool     { return false }

// applyAndValidate applies patches and validates the result as a node would.
func (b *baseConfig) applyAndValidate(strict bool, texts ...string) (config.Provider, error) {
	p, err := parse.Config(b.text)
	if err != nil {
		return nil, err
	}
	for _, text := range texts {
		if IsBlank(text) {
			continue
		}
		patch, err := parse.Patch(text)
		if err != nil {
			return nil, b.redactedLoadError(text, err)
		}
		out, err := machineconfig.ApplySafely(configpatcher.WithConfig(p), []configpatcher.Patch{patch})
		if err != nil {
			return nil, err
		}
		if p, err = out.Config(); err != nil {
			return nil, err
		}
	}

	if !p.CompleteForBoot() {
		return nil, fmt.Errorf("the config is no longer complete")
	}
	options := []validation.Option{validation.WithLocal()}
	if strict {
		options = append(options, validation.WithStrict())
	}

	_, err = p.ValidateAsClient(metalMode{}, options...)
	if text := formatValidationErrors(err); text != "" {
		return nil, fmt.Errorf("%s", text)
	}
	return p, machineconfig.CheckFiles(p, fleet.FormatMinor(b.minor))
}

// redactedLoadError explains why a patch does not load. It omits the values that the library quotes, which may be secrets.
func (b *baseConfig) redactedLoadError(text string, cause error) error {
	for _, f := range schema.Lint([]byte(text), fleet.FormatMinor(b.minor)) {
		if f.Severity == schema.Error {
			return fmt.Errorf("line %d: %s", f.Line, f.Message)
		}
	}
	message, _, _ := strings.Cut(cause.Error(), ":\n") // the rest is the tree of unknown keys
	return fmt.Errorf("%s", quotedValue.ReplaceAllString(message, "the value"))
}

var quotedValue = regexp.MustCompile("`[^`]*`")
