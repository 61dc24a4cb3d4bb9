package kube_test

import (
	"errors"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

func TestUncordonRemovesOnlyOurExclusionLabel(t *testing.T) {
	onSimulatorAndReal(t, func(l *lab) {
		const label = corev1.LabelNodeExcludeBalancers
		ctx := l.Context()
		l.addNode("excluded-by-us", nil)
		l.addNode("excluded-by-user", func(n *corev1.Node) { n.Labels[label] = "true" })
		for node, want := range map[string][2]string{
			"excluded-by-us": {"talos-manager.first", ""}, "excluded-by-user": {"true", "true"},
		} {
			err := errors.Join(l.Cordon(ctx, node), l.ExcludeFor(ctx, node, "first"), l.IncludeFor(ctx, node, "second"))
			during := l.rawNode(node).Labels[label]
			err = errors.Join(err, l.Uncordon(ctx, node))
			if got := [2]string{during, l.rawNode(node).Labels[label]}; err != nil || got != want {
				l.Errorf("%s: the label was %q, want %q: %v", node, got, want, err)
			}
		}
	})
}

func TestOnlyNodesThatSurelyGetTrafficCountAsOtherTargets(t *testing.T) {
	exclusion := func(v string) map[string]string { return map[string]string{corev1.LabelNodeExcludeBalancers: v} }
	nodes := []kube.Node{
		{Name: "leaving", Ready: true, ProviderID: "hcloud://1"},
		{Name: "down", ProviderID: "hcloud://2"},
		{Name: "excluded", Ready: true, ProviderID: "hcloud://3", Labels: exclusion("")},
		{Name: "included", Ready: true, ProviderID: "hcloud://4", Labels: exclusion("false")},
		{Name: "dedicated", Ready: true, ProviderID: "hrobot://5"},
		{Name: "foreign", Ready: true},
	}
	if got := nodes[0].OtherTargets(nodes); !slices.Equal(got, []string{"included"}) {
		t.Errorf("the other targets are %v", got)
	}
}

func TestLocalTrafficMovesOnlyToNodesWithAReadyPod(t *testing.T) {
	l := newSimulatedLab(t)
	meta := metav1.ObjectMeta{Name: "ingress", Labels: map[string]string{discoveryv1.LabelServiceName: "ingress"}}
	service := &corev1.Service{ObjectMeta: meta}
	service.Spec.Type, service.Spec.ExternalTrafficPolicy = "LoadBalancer", "Local"
	service.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.1"}}
	slice := &discoveryv1.EndpointSlice{ObjectMeta: meta, Endpoints: []discoveryv1.Endpoint{
		{NodeName: new("leaving")},
		{NodeName: new("serving")},
		{NodeName: new("starting"), Conditions: discoveryv1.EndpointConditions{Ready: new(false)}},
	}}
	_, serviceErr := l.admin.CoreV1().Services("default").Create(t.Context(), service, metav1.CreateOptions{})
	_, sliceErr := l.admin.DiscoveryV1().EndpointSlices("default").Create(t.Context(), slice, metav1.CreateOptions{})
	traffic, err := l.BalancedTraffic(t.Context())
	if err := errors.Join(serviceErr, sliceErr, err); err != nil {
		t.Fatal(err)
	}
	for other, want := range map[string]bool{"serving": true, "starting": false, "empty": false} {
		if got := traffic.CanMove("leaving", []string{other}); got != want {
			t.Errorf("CanMove to %s is %t", other, got)
		}
	}
}
