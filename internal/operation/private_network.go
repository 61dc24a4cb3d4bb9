package operation

import "github.com/talos-manager/talos-manager/internal/manage/privatenet"

// PrivateNetwork connects new nodes to the Cloud networks of their clusters.
func (r *Runner) PrivateNetwork() privatenet.Joiner {
	return privatenet.Joiner{Layers: r.Layers, Drivers: r.Drivers}
}
