package fleet

import (
	"reflect"
	"strconv"
	"strings"
)

// ClusterSpec is what the manager orders for a Cloud cluster, besides its node pools. It only records an intent: every
// purchase and deletion needs a confirmed plan. The zero value means that the cluster has none.
type ClusterSpec struct {
	ClusterID          string           `json:"-"`
	AccountID          string           `json:"-"`
	ControlPlanes      ControlPlaneSpec `json:"controlPlanes"`
	CreateNetwork      bool             `json:"createNetwork,omitempty"`
	CreateLoadBalancer bool             `json:"createLoadBalancer,omitempty"`
}

// ControlPlaneSpec describes the control planes of a ClusterSpec.
type ControlPlaneSpec struct {
	Type      string   `json:"type"`
	Locations []string `json:"locations"`
	Count     int      `json:"count"`
}

// Exists reports whether the cluster has a spec.
func (s ClusterSpec) Exists() bool { return s.ClusterID != "" }

// Equal reports whether two specs are the same.
func (s ClusterSpec) Equal(other ClusterSpec) bool { return reflect.DeepEqual(s, other) }

// Of returns the spec without the resources that a user has unlinked from the running cluster c.
func (s ClusterSpec) Of(c Cluster) ClusterSpec {
	if !c.BootstrappedAt.IsZero() {
		s.CreateNetwork = s.CreateNetwork && c.CloudNetwork != ""
		s.CreateLoadBalancer = s.CreateLoadBalancer && c.LoadBalancer != ""
	}
	return s
}

// ResourceName returns the name of the network or the API load balancer that the manager creates for a cluster.
func ResourceName(cluster, kind string) string {
	if kind == BalancerOrder {
		return cluster + "-api"
	}
	return cluster
}

// ControlPlanePrefix returns the name of a cluster's ordered control planes, without their number.
func ControlPlanePrefix(cluster string) string { return cluster + "-control-plane" }

// SplitNumber splits a name like prod-web-2. It returns "" and 0 for a name without a number.
func SplitNumber(name string) (prefix string, number int) {
	i := strings.LastIndex(name, "-")
	number, err := strconv.Atoi(name[i+1:])
	if err != nil || i < 0 {
		return "", 0
	}
	return name[:i], number
}

// NumberedPrefix returns CLUSTER-POOL for a server named CLUSTER-POOL-N, and "" for a name without a number.
func NumberedPrefix(name string) string {
	prefix, _ := SplitNumber(name)
	return prefix
}
