package simulator

import "github.com/talos-manager/talos-manager/internal/simulator/talosnode"

// Nodes returns the state of all running, configured nodes, in the order in which their machines were added.
func (s *Simulator) Nodes() (all []talosnode.State) {
	for _, m := range s.World.Machines() {
		if state, ok := s.clusters.State(m); ok {
			all = append(all, state)
		}
	}
	return all
}
