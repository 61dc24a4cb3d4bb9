package kubeapi

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
)

// cloudVolumesOf returns the Cloud volumes that a pod's claims are bound to.
func (c *cluster) cloudVolumesOf(p *corev1.Pod) (all []*corev1.PersistentVolume) {
	for _, name := range csiVolumeNames(c, p) {
		if v, ok := getTyped[*corev1.PersistentVolume](c, volumes, "", name); ok && isCloudVolume(v) {
			all = append(all, v)
		}
	}
	return all
}

// awaitsVolume reports whether a pod has a Cloud volume that is not attached to this node.
func (kl *kubelet) awaitsVolume(p *corev1.Pod) bool {
	return slices.ContainsFunc(kl.cloudVolumesOf(p), func(v *corev1.PersistentVolume) bool {
		all := listTyped[*storagev1.VolumeAttachment](kl.cluster, attachments, "")
		return !slices.ContainsFunc(all, func(a *storagev1.VolumeAttachment) bool {
			name := a.Spec.Source.PersistentVolumeName
			return name != nil && *name == v.Name && a.Spec.NodeName == kl.conf.Node && a.Status.Attached
		})
	})
}

// markPodCreating reports that a pod's containers wait for a mount.
func markPodCreating(p *corev1.Pod) {
	p.Status.Phase, p.Status.ContainerStatuses = corev1.PodPending, nil
	setPodReady(p, corev1.ConditionFalse)
	for _, c := range p.Spec.Containers {
		waiting := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ContainerCreating"}}
		p.Status.ContainerStatuses = append(p.Status.ContainerStatuses, corev1.ContainerStatus{
			Name: c.Name, Image: c.Image, State: waiting,
		})
	}
}

// reportVolumesInUse keeps a real controller manager from detaching the volumes of the node's pods. A node that loses
// power therefore holds its volumes.
func (kl *kubelet) reportVolumesInUse(n *corev1.Node, onNode []*corev1.Pod) {
	var inUse []corev1.UniqueVolumeName
	for _, p := range onNode {
		if isPodFinished(p) {
			continue
		}
		for _, v := range kl.cloudVolumesOf(p) {
			inUse = append(inUse, corev1.UniqueVolumeName("kubernetes.io/csi/"+csiDriverName+"^"+v.Spec.CSI.VolumeHandle))
		}
	}
	slices.Sort(inUse)
	if inUse = slices.Compact(inUse); !slices.Equal(inUse, n.Status.VolumesInUse) {
		updateTyped(kl.cluster, nodes, n, func(n *corev1.Node) { n.Status.VolumesInUse = inUse })
	}
}
