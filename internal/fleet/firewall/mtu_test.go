package firewall

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestTheLargestPacketFollowsFromLinksAndNetworks(t *testing.T) {
	node := func(p fleet.Provider, private, kubeSpan int) Endpoint {
		return Endpoint{Provider: p, Public: 1500, Private: private, HasPrivate: private > 0, KubeSpanMTU: kubeSpan, TunnelIsPrivate: private > 0}
	}
	const cloud, robot = fleet.HetznerCloud, fleet.HetznerRobot
	for _, c := range []struct {
		name string
		a, b Endpoint
		want Path
	}{
		{"one has no private address", node(cloud, 1450, 0), node(robot, 0, 0), Path{Via: "public", MTU: 1500}},
		{"a Cloud link without its MTU", node(cloud, 1500, 0), node(cloud, 1450, 0), Path{Via: "Cloud network", Private: true, MTU: 1450, LinkLimit: 1450}},
		{"Cloud coupled with a vSwitch", node(cloud, 1450, 0), node(robot, 1400, 0), Path{Via: "vSwitch", Private: true, MTU: 1400}},
		{"KubeSpan's default on a vSwitch", node(robot, 1400, 1420), node(robot, 1400, 1420), Path{Via: "KubeSpan over vSwitch", Private: true, Tunneled: true, MTU: 1320, TunnelLimit: 1320}},
		{"a smaller KubeSpan", node(cloud, 0, 1320), node(robot, 0, 1320), Path{Via: "KubeSpan over public", Tunneled: true, MTU: 1320}},
		{"jumbo frames elsewhere", node(fleet.Manual, 9000, 0), node(fleet.Manual, 9000, 0), Path{Via: "private", Private: true, MTU: 9000}},
	} {
		if got := PathBetween(c.a, c.b); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}
