package install

import (
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
)

// Operations extends the shared Runner with the operations of this package.
type Operations struct {
	*operation.Runner
	clusters  *cluster.Operations // installing a control plane bootstraps its cluster
	firewalls *firewalls.Operations
}

// New registers this package's operations with the runner.
func New(runner *operation.Runner, clusters *cluster.Operations, fw *firewalls.Operations) *Operations {
	o := &Operations{Runner: runner, clusters: clusters, firewalls: fw}
	runner.Register(
		o.installDefinition(), o.rescueDefinition(), o.recoverUUIDDefinition(), o.vswitchDefinition(),
		o.bootDefinition(),
	)
	return o
}
