// Package gitops plans, applies and exports declarative configuration. It has no rules of its own: each document is
// checked by the package that owns its record, as it is for a command.
//
// # How files are applied
//
//  1. cli collects the files and decrypts them. Everything else happens in the manager, so that any other source of
//     files gets the same plan.
//  2. fleetfile reads the documents, and keeps the line of each field.
//  3. The applier stages each document on a copy of the records, with the checks that commands make, and collects the
//     writes.
//  4. patches.BulkTrial renders every affected server. The list of changes is the difference between the exports of the
//     old and the new records.
//  5. One store.Edit makes all writes, unless the affected records have changed since step 3. A plan makes them too,
//     and rolls them back.
//  6. The apply starts the operations for the orders, control planes and add-ons that it has confirmed.
package gitops

import (
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/controlplanes"
	"github.com/talos-manager/talos-manager/internal/operation/nodepool"
)

// Files plans, applies and exports the files of one manager.
type Files struct {
	m             *manage.Manager
	pools         *nodepool.Pools
	orders        *cloud.Operations
	controlPlanes *controlplanes.Changer
}

// New returns the Files of a manager.
func New(m *manage.Manager, pools *nodepool.Pools, orders *cloud.Operations, controlPlanes *controlplanes.Changer) *Files {
	return &Files{m: m, pools: pools, orders: orders, controlPlanes: controlPlanes}
}
