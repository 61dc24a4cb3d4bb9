// Package install puts Talos on servers and brings them into their clusters: rescue system, disks, image, config, first boot. What it
// shares with other operations is package operation's.
//
// What it promises: nothing of a disk is lost before "write the image"; an image and a machine config go to the machine that they are
// for, and to no other.
package install

import (
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
)

// Operations are all operations, those of this package among them. An install of a control plane bootstraps its cluster.
type Operations struct{ *cluster.Operations }

// New makes the operations of this package known to the others.
func New(all *cluster.Operations) *Operations {
	o := &Operations{all}
	all.Register(o.installWork(), o.rescueWork(), o.recoverUUIDWork(), o.vswitchWork(), o.bootWork())
	return o
}
