package operation

import (
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/manage/privatenet"
)

// PrivateNetwork connects new nodes to the Cloud networks of their clusters.
func (r *Runner) PrivateNetwork() privatenet.Joiner {
	r.layersOnce.Do(func() { r.layers = patches.New(r.Renderer) })
	return privatenet.Joiner{Layers: r.layers, Drivers: r.Drivers}
}
