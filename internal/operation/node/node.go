// Package node implements the operations on running nodes, one file each. They work on one node after the other, so that the
// cluster stays available. Package operation has the shared parts.
//
// A person confirms every disruption. No pod is deleted against its disruption budget. No control plane that etcd's quorum needs
// is taken down, unless that is accepted. An operation is done when Kubernetes reports the node Ready again, and a node that it
// cordoned is uncordoned however it ends.
package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/operation/teardown"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	maxNamesInSentence = 5
	maxNamesInPlan     = 40
)

// Operations extends the shared Runner with the operations of this package.
type Operations struct {
	*operation.Runner
	layers    *patches.Layers
	rollouts  *rollout.Controller
	firewalls *firewalls.Operations
	servers   teardown.Servers
}

// New registers this package's operations with the runner.
func New(runner *operation.Runner, fw *firewalls.Operations) *Operations {
	o := &Operations{
		Runner: runner, layers: patches.New(runner.Renderer), rollouts: rollout.New(runner), firewalls: fw,
		servers: teardown.NewServers(runner),
	}
	runner.Register(
		o.rebootDefinition(), o.rebootClusterDefinition(), o.applyDefinition(), o.applyClusterDefinition(),
		o.keepDefinition(), o.revertDefinition(), o.encryptDefinition(), o.encryptClusterDefinition(),
		o.upgradeDefinition(), o.upgradeClusterDefinition(), o.upgradeKubernetesDefinition(),
		o.rollbackDefinition(), o.cordonDefinition(), o.drainDefinition(), o.uncordonDefinition(),
		o.shutdownDefinition(), o.powerDefinition(), o.renewEtcdDefinition(), o.resetDefinition(),
		o.leaveDefinition(), o.destroyDefinition(), o.replaceDefinition(),
	)
	runner.Register(o.extensionDefinitions()...)
	return o
}

func cancelChildren(ctx context.Context, run *workflow.Run) error { return run.CancelChildren(ctx) }
