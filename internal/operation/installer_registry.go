package operation

import (
	"net/url"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// canImport reports whether a Talos version accepts an image over its API. Older ones can only pull from a registry.
func canImport(talosVersion string) bool { return !machineconfig.IsNewerMinor("v1.13.0", talosVersion) }

// registryHost returns the manager's address as the first part of an image name.
func registryHost(manager *url.URL) string {
	host := strings.ToLower(manager.Host)
	switch {
	case strings.ContainsAny(host, ".:"):
		return host
	case manager.Scheme == "http": // without a dot or a port, it would name a repository at Docker Hub
		return host + ":80"
	}
	return host + ":443"
}

// checkRegistryReachable refuses a server that cannot pull from the manager.
func (r *Runner) checkRegistryReachable(s fleet.Server, talosVersion string, config []byte) error {
	refused := func(why string) *fleet.Error {
		return fleet.Errorf(fleet.Refused, "Talos %s on %s must pull the installer with its own extensions from the manager, %s", talosVersion, s.Name, why).
			WithCause(fleet.Cause{Code: fleet.CodeImageUnreachable})
	}
	const orUpgrade = "Or upgrade to Talos 1.13 first, without own extensions: from then on, the manager sends the installer"
	manager, err := url.Parse(r.URL)
	switch {
	case err != nil || fleet.DefaultDelivery(r.URL, s) != fleet.Pull:
		return refused("which it cannot reach").WithHint("set HOST to an address at which the nodes reach the manager. %s", orUpgrade)
	case strings.Trim(manager.Path, "/") != "":
		return refused("whose address has a path").WithHint("set HOST to an address without a path, as a registry needs it. %s", orUpgrade)
	case manager.Scheme == "https":
		return nil
	}

	host := registryHost(manager)
	if mirrored, err := machineconfig.HasRegistryMirror(config, host); err != nil || mirrored {
		return err
	}
	return refused("which has no TLS").WithHint("serve HOST with https://, or give the node the recipe registry-mirrors with the mirror %s=http://%s. %s", host, host, orUpgrade)
}
