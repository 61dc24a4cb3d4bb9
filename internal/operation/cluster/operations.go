// Package cluster implements the operations on a whole cluster: bootstrap, endpoint change, etcd maintenance and recovery, CA
// rotation, and adoption of an externally created cluster. Package operation has the shared parts.
//
// A cluster's etcd is bootstrapped only once. No member is removed that is alive or that the quorum needs.
package cluster

import (
	"sync"

	"github.com/talos-manager/talos-manager/internal/operation"
)

// Operations extends the shared Runner with the operations of this package.
type Operations struct {
	*operation.Runner
	checks sync.Map // a *checkQueue by cluster ID
}

// New registers this package's operations with the runner.
func New(runner *operation.Runner) *Operations {
	o := &Operations{Runner: runner}
	runner.Register(o.bootstrapDefinition(), o.endpointDefinition(), o.defragmentDefinition(), o.recoverDefinition(), o.rotateCADefinition(), o.firewallDefinition(), o.backupDefinition())
	return o
}
