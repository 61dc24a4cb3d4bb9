// Package etcd reads and changes the membership of a cluster's etcd, through the Talos API of its control planes. It runs no steps:
// operations call it, and so do the commands that repair etcd by hand.
//
// Client.RemoveMember never removes a member that is alive, or that the quorum needs.
package etcd

import (
	"context"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// Client reaches the etcd of any cluster in the store.
type Client struct {
	Store *store.Store
	// Node opens the Talos API of a server.
	Node func(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (*talos.Node, error)
	// Kubernetes opens the Kubernetes API of a cluster.
	Kubernetes func(ctx context.Context, clusterID string) (*kube.Cluster, error)
	Now        func() time.Time
}

// Candidates are the control planes that may have data of etcd.
func (c *Client) Candidates(ctx context.Context, cluster fleet.Cluster) ([]fleet.Server, error) {
	return c.Store.ControlPlanes(ctx, cluster, append([]fleet.State{fleet.Installing, fleet.Broken}, fleet.NodeStates...)...)
}

// Service looks at the etcd service of a control plane.
func (c *Client) Service(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (talos.Service, error) {
	node, err := c.Node(ctx, cluster, s)
	if err != nil {
		return talos.Service{}, err
	}
	defer node.Close()
	var service talos.Service
	err = talos.Look(ctx, func(ctx context.Context) error {
		service, err = node.EtcdState(ctx)
		return err
	})
	return service, err
}

// HasData says that an etcd runs with data, or would if it could. One that waits for its bootstrap, or to join, has none, nor has one that gave
// up waiting. While etcd prepares its start, only s.Data tells.
func HasData(s talos.Service) bool {
	return s.State == "Running" || s.State == "Failed" && s.Data || s.Crashes() || IsLearner(s)
}

// IsLearner reports whether the etcd service belongs to a member without a vote. Such a member refuses to list the others.
func IsLearner(s talos.Service) bool { return strings.Contains(s.Message, "not supported for learner") }

// joinsFor is how long a control plane may take from its install until its etcd votes. Talos itself gives up after ten minutes.
const joinsFor = 15 * time.Minute

// StillJoins says whether a control plane may still be joining etcd; of one that others installed nobody knows.
func StillJoins(s fleet.Server, now time.Time) bool {
	return s.Installed.At.IsZero() || now.Sub(s.Installed.At) < joinsFor
}
