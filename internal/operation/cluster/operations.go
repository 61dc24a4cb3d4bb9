// Package cluster is what is done to a cluster as a whole: its one bootstrap, another endpoint for its Kubernetes API, its etcd, and taking over
// one that somebody else made. What it shares with other operations is package operation's.
//
// What it promises: etcd of a cluster is bootstrapped once in its life; no living member is removed from it, and none without which it
// has no quorum.
package cluster

import (
	"github.com/talos-manager/talos-manager/internal/operation"
)

// Operations are all operations, those of this package among them.
type Operations struct{ *operation.Runner }

// New makes the operations of this package known to the others.
func New(all *operation.Runner) *Operations {
	o := &Operations{all}
	all.Register(o.bootstrapWork(), o.endpointWork(), o.defragmentWork(), o.recoverWork(), o.rotateWork(), o.backupWork())
	return o
}
