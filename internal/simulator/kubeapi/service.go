package kubeapi

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"sync"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// syncEndpointSlices maintains one EndpointSlice per service, regardless of the number of pods.
func (c *cluster) syncEndpointSlices() {
	for _, s := range listTyped[*corev1.Service](c, services, "") {
		if len(s.Spec.Selector) == 0 {
			continue
		}
		want := c.buildEndpointSlice(s)
		have, ok := getTyped[*discoveryv1.EndpointSlice](c, endpointSlices, want.Namespace, want.Name)
		if !ok {
			c.create(endpointSlices, want)
			continue
		}
		updateTyped(c, endpointSlices, have, func(e *discoveryv1.EndpointSlice) { e.Endpoints, e.Ports = want.Endpoints, want.Ports })
	}
}

// buildEndpointSlice follows the reconciler of k8s.io/endpointslice: a terminating pod is not ready, but may still be serving.
func (c *cluster) buildEndpointSlice(s *corev1.Service) *discoveryv1.EndpointSlice {
	e := &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: s.Namespace, Name: s.Name + "-" + string(s.UID[:5]), OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(s, services.groupVersionKind())},
			Labels: map[string]string{discoveryv1.LabelServiceName: s.Name, discoveryv1.LabelManagedBy: "endpointslice-controller.k8s.io"},
		},
		AddressType: discoveryv1.AddressTypeIPv4,
	}
	for _, p := range listTyped[*corev1.Pod](c, pods, s.Namespace) {
		if !labels.SelectorFromSet(s.Spec.Selector).Matches(labels.Set(p.Labels)) || isPodFinished(p) || p.Status.PodIP == "" {
			continue
		}
		serving, terminating := isPodReady(p), p.DeletionTimestamp != nil
		ready := serving && !terminating
		e.Endpoints = append(e.Endpoints, discoveryv1.Endpoint{
			Addresses: []string{p.Status.PodIP}, NodeName: &p.Spec.NodeName,
			Conditions: discoveryv1.EndpointConditions{Ready: &ready, Serving: &serving, Terminating: &terminating},
			TargetRef:  &corev1.ObjectReference{Kind: "Pod", Namespace: p.Namespace, Name: p.Name, UID: p.UID},
		})
		if e.Ports == nil {
			e.Ports = endpointPorts(s, p)
		}
	}
	return e
}

// endpointPorts resolves a service's target ports for a pod.
func endpointPorts(s *corev1.Service, p *corev1.Pod) (all []discoveryv1.EndpointPort) {
	for _, port := range s.Spec.Ports {
		number := port.TargetPort.IntVal
		if number == 0 && port.TargetPort.Type == intstr.Int {
			number = port.Port
		}
		for _, containerPort := range containerPorts(p) {
			if port.TargetPort.Type == intstr.String && containerPort.Name == port.TargetPort.StrVal {
				number = containerPort.ContainerPort
			}
		}
		all = append(all, discoveryv1.EndpointPort{Name: &port.Name, Port: &number, Protocol: &port.Protocol})
	}
	return all
}

func containerPorts(p *corev1.Pod) (all []corev1.ContainerPort) {
	for _, c := range p.Spec.Containers {
		all = append(all, c.Ports...)
	}
	return all
}

// podServers serves the pods of one node. On each declared port, an HTTP server responds with the pod's name.
type podServers struct {
	world *world.World
	mu    sync.Mutex
	byPod map[types.UID][]*http.Server
}

// start serves a pod's ports at address, unless they are already served.
func (ps *podServers) start(p *corev1.Pod, address string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byPod[p.UID] != nil {
		return
	}
	if ps.byPod == nil {
		ps.byPod = map[types.UID][]*http.Server{}
	}
	for _, port := range containerPorts(p) {
		l, err := ps.world.Net.Listen(net.JoinHostPort(address, fmt.Sprint(port.ContainerPort)))
		if err != nil {
			ps.world.Log.Warn("a pod cannot listen", "pod", p.Name, "error", err)
			continue
		}
		name := p.Name
		s := &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) })}
		ps.byPod[p.UID] = append(ps.byPod[p.UID], s)
		go s.Serve(l) //nolint:errcheck // ends with the pod
	}
}

func (ps *podServers) stop(pod types.UID) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, s := range ps.byPod[pod] {
		s.Close()
	}
	delete(ps.byPod, pod)
}

func (ps *podServers) stopAll() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, all := range ps.byPod {
		for _, s := range all {
			s.Close()
		}
	}
	ps.byPod = nil
}
