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
	"github.com/talos-manager/talos-manager/internal/manage/duplicate"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Client reaches the etcd of any cluster in the store.
type Client struct {
	Store      *store.Store
	Connect    func(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (*talos.Node, error)
	Kubernetes func(ctx context.Context, clusterID string) (*kube.Cluster, error)
	Now        func() time.Time
	Timeouts   probe.Timeouts
	// WithApproval is operation.Runner.WithApproval.
	WithApproval func(ctx context.Context, actor, clusterID, action, what, loss string, do func(context.Context) error) error
}

// PossibleMembers lists the control planes that may have etcd data.
func (c *Client) PossibleMembers(ctx context.Context, cluster fleet.Cluster) ([]fleet.Server, error) {
	return c.Store.ControlPlanes(ctx, cluster, append([]fleet.State{fleet.Installing, fleet.Broken}, fleet.NodeStates...)...)
}

// Nodes lists the control planes that run as nodes. It includes those of a duplicate record that have joined this etcd.
func (c *Client) Nodes(ctx context.Context, cluster fleet.Cluster) ([]fleet.Server, error) {
	own, err := c.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return nil, err
	}
	foreign, err := duplicate.Members(ctx, c.Store, cluster, own, cluster.Health.Members)
	return append(own, foreign...), err
}

// Service queries the state of a control plane's etcd service.
func (c *Client) Service(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (talos.Service, error) {
	node, err := c.Connect(ctx, cluster, s)
	if err != nil {
		return talos.Service{}, err
	}
	defer node.Close()
	var service talos.Service
	err = c.Timeouts.Query(ctx, func(ctx context.Context) error {
		service, err = node.EtcdService(ctx)
		return err
	})
	return service, err
}

// HasData reports whether an etcd runs with data, or would if it could start. An etcd that waits to be bootstrapped or to join,
// or has given up waiting, has none. While etcd prepares to start, only s.HasData can tell.
func HasData(s talos.Service) bool {
	return s.State == "Running" || s.State == "Failed" && s.HasData || s.IsCrashLooping() || IsLearner(s)
}

// IsLearner reports whether the etcd service belongs to a member without a vote. Such a member refuses to list the others.
func IsLearner(s talos.Service) bool { return strings.Contains(s.Message, "not supported for learner") }

// maxJoinTime is how long a control plane may take from its install until its etcd votes. Talos itself gives up after ten minutes.
const maxJoinTime = 15 * time.Minute

// MayBeJoining reports whether a control plane may still be joining etcd. It is always true for one that we did not install.
func MayBeJoining(s fleet.Server, now time.Time) bool {
	return s.Installed.At.IsZero() || now.Sub(s.Installed.At) < maxJoinTime
}
