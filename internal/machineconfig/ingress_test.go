package machineconfig

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ingressOfSize returns rules with different ports, each for the same number of addresses.
func ingressOfSize(documents, addresses int) fleet.Ingress {
	rules := make([]fleet.IngressRule, documents)
	for i := range rules {
		rules[i] = fleet.IngressRule{Name: fmt.Sprint("rule-", i), Protocol: fleet.TCP, Ports: []fleet.PortRange{fleet.Port(uint16(50000 + i))}}
		for j := range addresses {
			rules[i].From = append(rules[i].From, netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 18, byte(j / 100), byte(j % 100 * 2)}), 32))
		}
	}
	return fleet.NewIngress(rules)
}

func TestOlderTalosGetsNoMoreRulesThanItBootsWith(t *testing.T) {
	for _, c := range []struct {
		version              string
		documents, addresses int
		node                 fleet.NodeNetwork
		fits                 bool
	}{
		{"v1.13.8", 8, 2, fleet.NodeNetwork{}, true},
		{"v1.13.8", 9, 2, fleet.NodeNetwork{}, false},
		{"v1.13.8", 7, 2, fleet.NodeNetwork{OtherRules: 2}, false},
		{"v1.13.8", 6, 2, fleet.NodeNetwork{KubeSpan: true}, true},
		{"v1.13.8", 7, 2, fleet.NodeNetwork{KubeSpan: true}, false},
		{"v1.12.4", 4, 500, fleet.NodeNetwork{}, true},
		{"v1.12.4", 4, 700, fleet.NodeNetwork{}, false},
		{"v1.13.9", 30, 1000, fleet.NodeNetwork{KubeSpan: true}, true},
		{"v1.5.5", 1, 1, fleet.NodeNetwork{}, false},
	} {
		if reason := IngressMisfit(ingressOfSize(c.documents, c.addresses), c.node, c.version); (reason == "") != c.fits {
			t.Errorf("%+v: %q", c, reason)
		}
	}
}
