package kubeapi

import corev1 "k8s.io/api/core/v1"

type containerOnNode struct{ node, name string }

// SetCrashing makes the containers with the given name on a node exit at every start, or run again.
func (k *Kubernetes) SetCrashing(node, container string, crashing bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range k.clusters {
		c.crashing.Store(containerOnNode{node, container}, crashing)
		if kl := c.findKubelet(node); kl != nil {
			kl.wake()
		}
	}
}

// crashingContainer returns the name of a container that SetCrashing affects, or "".
func (c *cluster) crashingContainer(p *corev1.Pod) string {
	for _, container := range p.Spec.Containers {
		if crashing, ok := c.crashing.Load(containerOnNode{p.Spec.NodeName, container.Name}); ok && crashing.(bool) {
			return container.Name
		}
	}
	return ""
}

func (kl *kubelet) reportCrashLoop(p *corev1.Pod) {
	kl.podServers.stop(p.UID)
	updateTyped(kl.cluster, pods, p, func(p *corev1.Pod) {
		setPodReady(p, corev1.ConditionFalse)
		p.Status.ContainerStatuses = []corev1.ContainerStatus{{
			Name: kl.crashingContainer(p), RestartCount: 5,
			State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
			LastTerminationState: corev1.ContainerState{
				Terminated: &corev1.ContainerStateTerminated{Reason: "Error", ExitCode: 1},
			},
		}}
	})
}
