package foreign

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// nodeName returns the name that Talos gives the node with this hostname in Kubernetes.
func nodeName(hostname string) string {
	host, _, _ := strings.Cut(hostname, ".")
	return fleet.NodeName(machineconfig.NormalizeNodeName(host))
}

func (p patch) hostname() string {
	return p.field("", "machine", "network", "hostname").value() + p.field("HostnameConfig", "hostname").value()
}

// namingPatches returns the patches that set a hostname, or none if the last hostname is encrypted.
func namingPatches(all []patch) []patch {
	naming := slices.DeleteFunc(slices.Clone(all), func(p patch) bool { return p.hostname() == "" })
	if last := len(naming) - 1; last < 0 || naming[last].sealed || strings.Contains(naming[last].hostname(), variableMask) {
		return nil
	}
	return naming
}

// addOwnPatches adds a server's own patches. A patch that only sets its name becomes the server's hostname.
func (im *importer) addOwnPatches(s *fleetfile.Server, inherited, own []patch) {
	all := slices.Concat(inherited, own)
	if naming := namingPatches(all); len(naming) == 1 && naming[0].hostname() == nodeName(naming[0].hostname()) {
		own = slices.DeleteFunc(slices.Clone(own), func(p patch) bool { return p.hostname() != "" && len(p.paths) == 1 })
	}
	addPatches(&s.Layer, own...)
	im.fitHostname(s, all)
}

// fitHostname gives a server the node name that its patches lead to. The manager needs one name for a node in Kubernetes and
// etcd, without a domain. If the patches prevent that, it adds a last patch, and reports it.
func (im *importer) fitHostname(s *fleetfile.Server, all []patch) {
	naming := namingPatches(all)
	if len(naming) == 0 {
		return
	}
	last := naming[len(naming)-1]
	host, domain, hasDomain := strings.Cut(last.hostname(), ".")
	s.Hostname = nodeName(host)

	var want, reason string
	switch {
	case hasDomain && slices.ContainsFunc(all, patch.registersFQDN):
		want, reason = s.Hostname, "the manager does not support registerWithFQDN with a domain"
	case host != s.Hostname && s.Role == string(fleet.ControlPlane):
		want, reason = strings.TrimSuffix(s.Hostname+"."+domain, "."), "etcd and Kubernetes would have different names for the node"
	default:
		return
	}
	im.skip(last.at, "the hostname %q: %s, so a patch changes it to %s. Applying that renames a running node", last.hostname(), reason, want)

	text := document("HostnameConfig", fmt.Sprintf("hostname: %q", want))
	if last.field("HostnameConfig", "hostname") == nil {
		text = fmt.Sprintf("machine:\n  network:\n    hostname: %q", want)
	}
	addPatches(&s.Layer, patch{name: "node-name", text: text})
}

func (p patch) registersFQDN() bool {
	return cmp.Or(p.field("", "machine", "kubelet", "registerWithFQDN"), p.field("KubeNodeConfig", "registerWithFQDN")).value() == "true"
}
