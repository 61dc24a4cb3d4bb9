// Package cluster implements the operations on a whole cluster: bootstrap, endpoint change, etcd maintenance and recovery,
// and CA rotation. Package operation has the shared parts.
//
// A cluster's etcd is bootstrapped only once. No member is removed that is alive or that the quorum needs.
package cluster

import (
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
)

// Operations extends the shared Runner with the operations of this package.
type Operations struct {
	*operation.Runner
	firewalls *firewalls.Operations
}

// New registers this package's operations with the runner.
func New(runner *operation.Runner, fw *firewalls.Operations) *Operations {
	o := &Operations{Runner: runner, firewalls: fw}
	runner.Register(
		o.bootstrapDefinition(), o.endpointDefinition(), o.defragmentDefinition(),
		o.rotateCADefinition(), o.backupDefinition(),
	)
	return o
}
