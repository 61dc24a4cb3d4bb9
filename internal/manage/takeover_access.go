package manage

import (
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/machineconfig/takeover"
	"github.com/talos-manager/talos-manager/internal/patches"
)

// AccessTo makes an admin talosconfig for a cluster that somebody else made, of what they have: a talosconfig, with the context to use, or the
// machine config of a control plane, or a secrets bundle. addresses are those at which its nodes may answer.
func (m *Manager) AccessTo(name, talosconfig, context, secrets string) (config []byte, addresses []string, err error) {
	var a machineconfig.TalosContext
	if talosconfig != "" {
		if a, err = machineconfig.ParseAdminContext([]byte(talosconfig), context, m.Now()); err != nil && (secrets == "" || fleet.KindOf(err) != fleet.Refused) {
			return nil, nil, err
		}
	}
	if secrets == "" {
		return a.Config, a.Addresses, nil
	}
	if talosconfig == "" { // a state of Terraform holds both
		a, _ = machineconfig.ParseAdminContext([]byte(secrets), context, m.Now())
	}

	bundle, err := m.BundleOf([]byte(secrets))
	if err != nil {
		return nil, nil, err
	}
	addresses = a.Addresses
	if text := incoming.ExtractConfig([]byte(secrets)); takeover.IsConfig(text) {
		is, err := takeover.ReadCluster(text)
		if err != nil {
			return nil, nil, err
		}
		if u, err := url.Parse(is.Endpoint); err == nil && !slices.Contains(addresses, u.Hostname()) {
			addresses = append(addresses, u.Hostname())
		}
	}
	config, err = machineconfig.Talosconfig(&fleet.Cluster{Name: name, Endpoint: "https://cluster:6443", TalosVersion: machineconfig.NewestTalos(), Secrets: bundle}, nil)
	return config, addresses, err
}

// Settled is the machine config that a node runs and boots with. Where these are two, one waits for a reboot or is tried: nobody knows which is
// to stay.
func Settled(address string, running, boots []byte) ([]byte, error) {
	if same, err := patches.Same(running, boots); err != nil || !same {
		return nil, fleet.Errorf(fleet.Refused, "the node at %s boots with another machine config than it runs: one waits for the reboot, or is tried", address).
			WithHint("a trial ends by itself after a minute. If it does not, reboot the node: talosctl -n %s reboot", address)
	}
	return boots, nil
}

// IsTalosconfig says whether a text is a talosconfig; else it may be the machine config of a control plane, or a secrets bundle.
func (m *Manager) IsTalosconfig(text []byte) bool {
	a, _ := machineconfig.ParseAdminContext(text, "", m.Now()) // whether it does is asked later
	return a.IsTalosconfig
}
