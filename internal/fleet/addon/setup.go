package addon

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Production returns the add-ons of a production cluster.
func Production() []string {
	return []string{client.AddonCloudController, client.AddonCSI, client.AddonMetricsServer}
}

// HoldsToken reports whether name is a built-in add-on that uses the Hetzner API token.
func HoldsToken(name string) bool {
	b, _ := Lookup(name)
	return b.HoldsToken
}

// ForSetup returns the add-ons of a new cluster, including its CNI, in install order.
func ForSetup(s client.ClusterSetup) (names []string, err error) {
	if !slices.Contains([]string{"", fleet.Flannel, fleet.Cilium}, s.CNI) {
		return nil, fleet.Errorf(fleet.Invalid, "unknown CNI %q", s.CNI).WithHint("use flannel or cilium")
	}
	for _, name := range s.Addons {
		switch b, found := Lookup(name); {
		case !found:
			return nil, fleet.Errorf(fleet.Invalid, "unknown add-on %q", name).
				WithHint("choose from %s. You can install other charts later", strings.Join(Production(), ", "))
		case b.IsCNI && s.CNI != name:
			return nil, fleet.Errorf(fleet.Invalid, "add-on %s is a CNI", name).WithHint("select it with --cni %s", name)
		}
	}

	for _, b := range Builtins() {
		if b.Name == s.CNI || slices.Contains(s.Addons, b.Name) {
			names = append(names, b.Name)
		}
	}
	return names, nil
}
