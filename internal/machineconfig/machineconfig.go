// Package machineconfig renders the machine config of one server from secrets, versions, ordered patches and variables. It uses
// Siderolabs' machinery library, runs no programs and does no I/O. The same input always yields the same bytes. It rejects the
// configs that Talos would reject (strict validation in metal mode).
package machineconfig

import (
	"crypto/sha256"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
)

// Input holds everything that determines a machine config.
type Input struct {
	Server            string // server name, used in errors
	ClusterName       string
	Endpoint          string                  // https://host:port
	Issuer            string                  // service account token issuer; defaults to Endpoint, the only choice before Talos 1.14
	Secrets           []byte                  // secrets bundle, YAML
	AcceptedCAs       []byte                  // see fleet.Cluster
	TalosVersion      string                  // such as v1.14.1; the config is validated for this version
	Form              string                  // Talos version whose documents are generated; defaults to TalosVersion and survives upgrades
	KubernetesVersion string                  // such as v1.36.3
	Ahead             fleet.KubernetesUpgrade // Kubernetes components already at a later version
	NextKubernetes    string                  // later version that the arguments must also suit; does not affect the output
	Role              fleet.Role
	InstallImage      string // installer image, kept for upgrades
	InstallDisk       string // see fleet.Assignment; empty if the disk has no stable identity
	InstallSelector   string // a WWID or a path in /dev, if Talos cannot find the disk by InstallDisk
	EphemeralDisk     string // see fleet.Assignment
	// SelfInstall means that the manager writes no image. Talos boots in memory and installs itself to the disk named in the config.
	SelfInstall     bool
	EnforceNodeName bool // the node name must equal the variable hostname
	SkipValidation  bool // render even if a node would reject the config or fail with it
	KubeSpan        bool
	Ingress         fleet.Ingress                  // the rules of the cluster's firewall for this role
	DropRuleCopies  bool                           // ignore generated firewall rules in patches, also if Ingress is empty
	Patches         []Patch                        // applied in order; later patches win
	PatchSources    map[string]fleet.PatchLocation // layer and patch for each patch name; may be incomplete
	StoredPatches   map[string]bool                // by name: already in effect, so exempt from the limits for new input
	Variables       Variables
}

// Patch is a named strategic merge or RFC 6902 patch, in YAML or JSON.
type Patch struct {
	Name string // such as "config prod, worker"
	Text string
}

// Render renders a machine config. Errors are of kind fleet.Invalid; they name the server, patch, line and field, and suggest a
// fix if one is known. Use a Cache to render more than one config.
func Render(in Input) ([]byte, error) { return newRenderer().render(&in, sha256.Sum256(in.Secrets)) }

func loadConfig(text []byte) (config.Provider, error) {
	p, err := parse.Config(text)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "machine config: %s", stripYAMLValues(err.Error()))
	}
	return p, nil
}

func loadBundle(text []byte) (*secrets.Bundle, error) {
	bundle, err := parseBundle(text)
	if err != nil {
		if typeErr := incoming.CheckSecretsFileType(text); typeErr != nil {
			return nil, typeErr
		}
		return nil, fleet.Errorf(fleet.Invalid, "secrets bundle: %s", stripYAMLValues(err.Error())).
			WithHint("use the output of `talosctl gen secrets`")
	}
	return bundle, nil
}
