package talosnode

import (
	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// State is what a running, configured node really has. Tests judge the manager by it.
type State struct {
	Machine        *world.Machine
	Cluster        string
	ControlPlane   bool
	Ready          bool   // as the node last read it from Kubernetes
	Talos, Kubelet string // the running versions
	Config         config.Provider
}

// State returns the state of the node on a machine, and false if it runs no configured node.
func (c *Clusters) State(m *world.Machine) (State, bool) {
	n, _ := c.nodesOn(m)
	if n == nil {
		return State{}, false
	}
	s := State{
		Machine: m, Config: n.config(), ControlPlane: n.isControlPlane(), Talos: n.bootInfo.Version,
		Ready: !n.kube.isStandalone() && n.kube.nodeProblem() == "",
	}
	if cluster := s.Config.K8sClusterConfig(); cluster != nil {
		s.Cluster = cluster.ClusterName()
	}
	n.kube.staticPods.mu.Lock()
	defer n.kube.staticPods.mu.Unlock()
	s.Kubelet = n.kube.staticPods.kubeletVersion
	return s, true
}
