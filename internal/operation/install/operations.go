// Package install puts Talos on servers and joins them to their clusters: rescue system, disks, image, config, first boot.
// Package operation has the shared parts.
//
// No data on a disk is lost before "write the image". An image and a machine config go only to the machine that they are meant for.
package install

import (
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
)

// Operations extends cluster.Operations with the operations of this package. Installing a control plane bootstraps its cluster.
type Operations struct{ *cluster.Operations }

// New registers this package's operations with the runner.
func New(base *cluster.Operations) *Operations {
	o := &Operations{base}
	base.Register(o.installDefinition(), o.rescueDefinition(), o.recoverUUIDDefinition(), o.vswitchDefinition(), o.bootDefinition())
	return o
}
