package takeover

import (
	"net/url"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// Talosconfig returns an admin talosconfig for an external cluster, and the addresses at which its nodes may answer. The
// input is a talosconfig with a context, or secrets: a control plane's machine config or a secrets bundle.
func Talosconfig(m *manage.Manager, name, talosconfig, context, secrets string) (config []byte, addresses []string, err error) {
	var a machineconfig.TalosContext
	if talosconfig != "" {
		if a, err = machineconfig.ParseAdminContext([]byte(talosconfig), context, m.Now()); err != nil && (secrets == "" || fleet.KindOf(err) != fleet.Refused) {
			return nil, nil, err
		}
	}
	if secrets == "" {
		return a.Config, a.Addresses, nil
	}
	if talosconfig == "" { // a Terraform state holds both
		a, _ = machineconfig.ParseAdminContext([]byte(secrets), context, m.Now())
	}

	bundle, err := m.ExtractSecrets([]byte(secrets))
	if err != nil {
		return nil, nil, err
	}
	addresses = a.Addresses
	if text := incoming.ExtractConfig([]byte(secrets)); extract.IsCompleteConfig(text) {
		info, err := extract.ReadCluster(text)
		if err != nil {
			return nil, nil, err
		}
		if u, err := url.Parse(info.Endpoint); err == nil && !slices.Contains(addresses, u.Hostname()) {
			addresses = append(addresses, u.Hostname())
		}
	}
	config, err = machineconfig.Talosconfig(&fleet.Cluster{Name: name, Endpoint: "https://cluster:6443", TalosVersion: machineconfig.NewestTalos(), Secrets: bundle}, nil)
	return config, addresses, err
}

// RequireSettledConfig returns a node's machine config if its running and boot configs are equivalent. Otherwise a change is staged for
// the reboot or is on trial, and it fails because the intended config is unknown.
func RequireSettledConfig(address string, running, bootConfig []byte) ([]byte, error) {
	if same, err := patches.Equivalent(running, bootConfig); err != nil || !same {
		return nil, fleet.Errorf(fleet.Refused, "the node at %s would boot with a different machine config than it runs: one is staged, or in try mode", address).
			WithHint("try mode reverts after a minute. If it does not, reboot the node: talosctl -n %s reboot", address)
	}
	return bootConfig, nil
}

// IsTalosconfig reports whether text is a talosconfig, rather than a machine config or a secrets bundle.
func IsTalosconfig(text []byte, now time.Time) bool {
	a, _ := machineconfig.ParseAdminContext(text, "", now) // its validity is checked later
	return a.IsTalosconfig
}
