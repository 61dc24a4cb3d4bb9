package kubeapi

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	quantity "k8s.io/apimachinery/pkg/api/resource"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// systemResources returns the requests that Talos 1.14 gives a system container by default (its k8stemplates).
func systemResources(container string) corev1.ResourceRequirements {
	amounts, ok := map[string]struct{ cpu, memory string }{
		"kube-apiserver":          {"200m", "512Mi"},
		"kube-controller-manager": {"50m", "256Mi"},
		"kube-scheduler":          {"10m", "64Mi"},
		"coredns":                 {"100m", "70Mi"},
		"kube-proxy":              {"100m", "50Mi"},
		flannelName:               {"100m", "50Mi"},
	}[container]
	if !ok {
		return corev1.ResourceRequirements{}
	}
	return corev1.ResourceRequirements{Requests: corev1.ResourceList{
		corev1.ResourceCPU: quantity.MustParse(amounts.cpu), corev1.ResourceMemory: quantity.MustParse(amounts.memory),
	}}
}

// setRequestDefaults makes each limit without a request the request.
func setRequestDefaults(containers []corev1.Container) {
	for i, c := range containers {
		if requests := c.Resources.Limits.DeepCopy(); len(requests) > 0 {
			maps.Copy(requests, c.Resources.Requests)
			containers[i].Resources.Requests = requests
		}
	}
}

// podRequests returns the most that a pod needs at any time. Init containers run in turn, and sidecars keep running.
func podRequests(p *corev1.Pod) world.Requests {
	peak := func(name corev1.ResourceName) (milli int64) {
		amount := func(list corev1.ResourceList) int64 { return list.Name(name, quantity.DecimalSI).MilliValue() }
		var running int64
		for _, c := range p.Spec.InitContainers {
			milli = max(milli, running+amount(c.Resources.Requests))
			if c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways {
				running += amount(c.Resources.Requests)
			}
		}
		for _, c := range p.Spec.Containers {
			running += amount(c.Resources.Requests)
		}
		return max(milli, running) + amount(p.Spec.Overhead)
	}
	return world.Requests{Pods: 1, MilliCPU: peak(corev1.ResourceCPU), MemoryBytes: peak(corev1.ResourceMemory) / 1000}
}

// updateLoad makes the machine's load follow its running pods.
func (kl *kubelet) updateLoad(onNode []*corev1.Pod) {
	if kl.conf.Load == nil {
		return
	}
	var running world.Requests
	for _, p := range onNode {
		if p.Status.Phase == corev1.PodRunning {
			running = running.Add(podRequests(p))
		}
	}
	kl.conf.Load.SetPods(running)
}
