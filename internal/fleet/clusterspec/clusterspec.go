// Package clusterspec holds the defaults and guards of a Cloud cluster, for up, the console, the API and files. Decide
// compares the control planes with their spec. The package does no I/O.
package clusterspec

import (
	"cmp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
)

// IsValidCount reports whether a spec can have that many control planes.
func IsValidCount(n int) bool { return n == 1 || n == 3 || n == 5 }

// CheckCount refuses a number of control planes that a spec cannot have.
func CheckCount(n int) error {
	if IsValidCount(n) {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "a cluster cannot have %d control planes", n).
		WithHint("use 1, 3 or 5. An even number tolerates no more failures than the odd number below it")
}

// Normalize returns a spec with its type and locations in lower case, and each location once.
func Normalize(s fleet.ControlPlaneSpec) fleet.ControlPlaneSpec {
	out := fleet.ControlPlaneSpec{Type: strings.ToLower(strings.TrimSpace(s.Type)), Count: s.Count}
	for _, location := range s.Locations {
		location = strings.ToLower(strings.TrimSpace(location))
		if location != "" && !slices.Contains(out.Locations, location) {
			out.Locations = append(out.Locations, location)
		}
	}
	return out
}

// Infer returns the spec of a cluster that has none, from its control planes. Only Cloud servers have a type.
func Infer(planes []fleet.Server) (spec fleet.ClusterSpec) {
	out := &spec.ControlPlanes
	out.Count = len(planes) | 1 // an even number has lost one
	for _, s := range lists.Filter(planes, func(s fleet.Server) bool { return s.Provider == fleet.HetznerCloud }) {
		spec.AccountID, out.Type = cmp.Or(spec.AccountID, s.AccountID), cmp.Or(out.Type, s.Product)
		out.Locations = append(out.Locations, placement.CloudLocation(s.Location))
	}
	return spec
}

// Override returns a normalized spec with another type and other comma-separated locations, unless these are empty.
func Override(s fleet.ControlPlaneSpec, serverType, locations string) fleet.ControlPlaneSpec {
	if s.Type = cmp.Or(serverType, s.Type); locations != "" {
		s.Locations = strings.Split(locations, ",")
	}
	return Normalize(s)
}

// Describe returns "3 × cpx22 in fsn1, nbg1".
func Describe(s fleet.ControlPlaneSpec) string {
	return resourceplan.DescribeSet(s.Count, s.Type, s.Locations)
}

// ForAPI converts a spec, and returns nil for the zero value.
func ForAPI(s fleet.ClusterSpec, account string) *client.ClusterSpec {
	if !s.Exists() {
		return nil
	}
	return &client.ClusterSpec{
		Account: account, ControlPlanes: client.ControlPlaneSpec(s.ControlPlanes),
		CreateNetwork: s.CreateNetwork, CreateLoadBalancer: s.CreateLoadBalancer,
	}
}

// ControlPlanesOf returns how many servers of a new cluster become control planes.
func ControlPlanesOf(servers int) int {
	if servers >= placement.ControlPlanes {
		return placement.ControlPlanes
	}
	return min(1, servers)
}

// Warnings returns what a new cluster cannot do. runsPods is false if no node accepts ordinary pods.
func Warnings(controlPlanes int, runsPods bool) (all []string) {
	switch controlPlanes {
	case 1:
		all = append(all, "With one control plane, the cluster is not highly available. That needs three.")
	case 2:
		all = append(all, "With two control planes, losing either one stops the cluster. Use one or three.")
	}
	if !runsPods {
		all = append(all, "The cluster has no worker, so your pods cannot run and load balancers have no targets.")
	}
	return all
}
