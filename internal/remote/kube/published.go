package kube

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// maxPublished is the most ports that PublishedPorts returns.
const maxPublished = 200

// PublishedPorts returns the lowest ports of the nodes that services and pods listen on, apart from those of Kubernetes and the
// CNIs. A pod in the host's network counts only with the ports that it declares. The call reads all pods: do not poll it.
func (c *Cluster) PublishedPorts(ctx context.Context) ([]fleet.PublishedPort, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	found := publishedPorts{}
	services, err := listAll[corev1.Service](ctx, c, "/api/v1/services")
	if err != nil {
		return nil, err
	}
	for i := range services {
		found.addService(&services[i])
	}

	for page := (metav1.ListOptions{Limit: maxObjects}); ; {
		l, err := c.core.Pods("").List(ctx, page)
		if err != nil {
			return nil, c.wrapError(ctx, err, "list pods")
		}
		for i := range l.Items {
			found.addPod(&l.Items[i])
		}
		if page.Continue = l.Continue; page.Continue == "" {
			break
		}
	}

	all := slices.SortedFunc(maps.Keys(found), func(a, b fleet.PublishedPort) int {
		return cmp.Or(cmp.Compare(a.Port, b.Port), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Owner, b.Owner))
	})
	return all[:min(len(all), maxPublished)], nil
}

type publishedPorts map[fleet.PublishedPort]bool

func (all publishedPorts) add(owner string, protocol corev1.Protocol, port int32) {
	if port > 0 && protocol != corev1.ProtocolSCTP {
		all[fleet.PublishedPort{Owner: owner, Protocol: cmp.Or(fleet.Protocol(strings.ToLower(string(protocol))), fleet.TCP), Port: uint16(port)}] = true
	}
}

func (all publishedPorts) addService(s *corev1.Service) {
	owner := "service " + s.Namespace + "/" + s.Name
	all.add(owner, corev1.ProtocolTCP, s.Spec.HealthCheckNodePort)
	for _, p := range s.Spec.Ports {
		if all.add(owner, p.Protocol, p.NodePort); len(s.Spec.ExternalIPs) > 0 {
			all.add(owner, p.Protocol, p.Port)
		}
	}
}

// systemContainers have ports that the firewall knows, or that only their own node uses.
var systemContainers = []string{flannelContainer, ciliumContainer, calicoContainer, "cilium-envoy", "cilium-operator", "calico-typha", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy"}

// addPod needs no case for the host's network: there, the API server sets each hostPort to its containerPort.
func (all publishedPorts) addPod(pod *corev1.Pod) {
	if pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return
	}
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, p := range container.Ports {
			if a, _ := netip.ParseAddr(p.HostIP); !a.IsLoopback() && !slices.Contains(systemContainers, container.Name) {
				all.add(workloadName(pod), p.Protocol, p.HostPort)
			}
		}
	}
}

// workloadName returns what people have created to get a pod: "daemonset ingress/nginx".
func workloadName(pod *corev1.Pod) string {
	owner := metav1.GetControllerOf(pod)
	if owner == nil || owner.Kind == "Node" {
		return "pod " + pod.Namespace + "/" + pod.Name
	}
	if name, ok := strings.CutSuffix(owner.Name, "-"+pod.Labels["pod-template-hash"]); ok && owner.Kind == "ReplicaSet" {
		return "deployment " + pod.Namespace + "/" + name
	}
	return strings.ToLower(owner.Kind) + " " + pod.Namespace + "/" + owner.Name
}
