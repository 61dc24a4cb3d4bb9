// Package node is what an operator does to nodes that run, one after the other so that their cluster goes on: a file for each operation.
// What it shares with other operations is package operation's.
//
// What it promises: a person agrees to what stops; no pod is deleted against its disruption budget; no control plane is taken away
// without which etcd has no quorum, unless that is accepted; an operation is done when Kubernetes says that the node is Ready again, and
// a node that it cordoned takes pods again however it ends.
package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	mostNames   = 5  // that a sentence has
	mostInOrder = 40 // that a plan has
)

// Operations are all operations, those of this package among them.
type Operations struct {
	*operation.Runner
	layers   *patches.Layers
	rollouts *rollout.Controller
	calls    calls // to nodes that take longer than a step
}

// New makes the operations of this package known to the others.
func New(all *operation.Runner) *Operations {
	o := &Operations{Runner: all, layers: patches.New(all.Renderer), rollouts: rollout.New(all)}
	all.Register(o.rebootWork(), o.rebootClusterWork(), o.applyWork(), o.applyClusterWork(), o.keepWork(), o.revertWork(), o.encryptWork(), o.encryptClusterWork(), o.upgradeWork(), o.upgradeClusterWork(), o.upgradeKubernetesWork(), o.rollbackWork(), o.drainWork(), o.uncordonWork(), o.shutdownWork(), o.powerWork(), o.renewEtcdWork(), o.resetWork(), o.leaveWork(), o.replaceWork())
	return o
}

func cancelEach(ctx context.Context, run *workflow.Run) error { return run.CancelChildren(ctx) }
