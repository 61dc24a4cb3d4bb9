package kubeapi

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// noNetworkMessage is what a kubelet reports until a CNI has written its config (recorded in 1a-no-cni-nodes.yaml).
const noNetworkMessage = "container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady " +
	"message:Network plugin returns error: cni plugin not initialized"

// hasPodNetwork reports whether a CNI runs on the node. Flannel's start is part of the kubelet's start time.
func (kl *kubelet) hasPodNetwork() bool {
	return kl.runsFlannel() || slices.ContainsFunc(kl.podsOnNode(kl.conf.Node), func(p *corev1.Pod) bool {
		return p.Status.Phase == corev1.PodRunning && writesCNIConfig(p.Spec)
	})
}

// writesCNIConfig recognizes a CNI's agent by its container, or by its access to the CNI config directory.
func writesCNIConfig(pod corev1.PodSpec) bool {
	isAgent := func(c corev1.Container) bool {
		return slices.Contains([]string{"cilium-agent", "calico-node", flannelName}, c.Name)
	}
	isConfig := func(v corev1.Volume) bool { return v.HostPath != nil && strings.HasPrefix(v.HostPath.Path, "/etc/cni") }
	return pod.HostNetwork && (slices.ContainsFunc(pod.Containers, isAgent) || slices.ContainsFunc(pod.Volumes, isConfig))
}

func lacksPodNetwork(n *corev1.Node) bool {
	ready := findNodeCondition(n, corev1.NodeReady)
	return ready != nil && ready.Message == noNetworkMessage
}

func (kl *kubelet) reportNoPodNetwork(n *corev1.Node) {
	if lacksPodNetwork(n) && n.Status.NodeInfo.BootID == kl.bootID {
		return
	}
	updateTyped(kl.cluster, nodes, n, func(n *corev1.Node) {
		kl.refreshStatus(n)
		setNodeReady(n, corev1.ConditionFalse, "KubeletNotReady", noNetworkMessage)
	})
}
