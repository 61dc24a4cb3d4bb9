package kube_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestProviderIDAndLabelsAreOnlyAdded(t *testing.T) {
	cloud := fleet.Server{Provider: fleet.HetznerCloud, ProviderID: "7", Location: "nbg1", Product: "cx23"}
	robot := fleet.Server{Provider: fleet.HetznerRobot, ProviderID: "8", Location: "HEL1-DC4", Product: "Dell™ R6515"}
	preset := func(n *corev1.Node) { n.Spec.ProviderID, n.Labels[corev1.LabelTopologyZone] = "talos://1", "rack-1" }
	onSimulatorAndReal(t, func(l *lab) {
		for _, test := range []struct {
			node   string
			server fleet.Server
			change func(*corev1.Node)
			want   string
		}{
			{"id-cloud", cloud, nil, "hcloud://7 cloud nbg1 nbg1-dc3 cx23"},
			{"id-robot", robot, nil, "hrobot://8 robot hel1 hel1-dc4 Dell-R6515"},
			{"id-preset", cloud, preset, "talos://1 cloud nbg1 rack-1 cx23"},
		} {
			l.addNode(test.node, test.change)
			before, err := l.Node(l.Context(), test.node)
			if err == nil {
				err = l.SetProviderID(l.Context(), before, test.server)
			}
			n := l.rawNode(test.node)
			got := strings.Join([]string{
				n.Spec.ProviderID, n.Labels["instance.hetzner.cloud/provided-by"], n.Labels[corev1.LabelTopologyRegion],
				n.Labels[corev1.LabelTopologyZone], n.Labels[corev1.LabelInstanceTypeStable],
			}, " ")
			if err != nil || got != test.want {
				l.Errorf("got %q, want %q: %v", got, test.want, err)
			}
		}
		if l.mergePatch("id-cloud", `{"spec": {"providerID": "hcloud://9"}}`) == nil {
			l.Error("the provider ID was changed")
		}
	})
}
