// Package firewalls keeps the firewall of each cluster in effect: the ingress rules on its nodes, and the firewalls at
// its providers. Package firewall decides which ports are open; this package does the I/O.
//
//  1. LoadPlan collects the facts from the records: the members with their addresses, the CNI, and the manager's
//     addresses. Report describes the plan, and Check tests it against the network.
//  2. The operation cluster.firewall (update.go) brings nodes and providers in line with the plan. Set starts it when
//     the settings change, and Keep when anything else differs.
//  3. An operation that gives a node an address or a port first calls WaitForUpdate.
//
// The rules of a role become part of its machine configs only after a first node has passed a trial with them, so
// that a mistake cannot lock the manager out. See docs/development/decisions/firewall.md.
package firewalls

import (
	"sync"

	"github.com/talos-manager/talos-manager/internal/operation"
)

// Operations plans, updates and checks firewalls.
type Operations struct {
	*operation.Runner
	checks sync.Map // a *checkQueue by cluster ID
}

// New registers the firewall update with the runner.
func New(runner *operation.Runner) *Operations {
	o := &Operations{Runner: runner}
	runner.Register(o.firewallDefinition())
	return o
}
