package diff_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

func TestChangesThatCanCutANodeOffAreKnown(t *testing.T) {
	t.Parallel()
	machine := func(more string) string { return "version: v1alpha1\nmachine: {type: worker, " + more + "}\n" }
	document := func(rest string) string { return machine("") + "---\n{apiVersion: v1alpha1, " + rest + "}\n" }
	for config, want := range map[string]bool{
		document("kind: NetworkDefaultActionConfig, ingress: block"):               true,
		document("kind: DummyLinkConfig, name: dummy0"):                            true,
		document("kind: BlackholeRouteConfig, name: 192.0.2.0/24"):                 true,
		document("kind: SysctlConfig, params: {net.ipv4.conf.all.rp_filter: '1'}"): true,
		document("kind: SysctlConfig, params: {net.core.somaxconn: '4096'}"):       false,
		document("kind: HostnameConfig, hostname: a"):                              false,
		machine("network: {interfaces: [{interface: eth0, mtu: 1400}]}"):           true,
		machine("network: {interfaces: [{deviceSelector: {physical: true}}]}"):     true,
		machine("network: {kubespan: {enabled: true}}"):                            true,
		machine("network: {nameservers: [192.0.2.53]}"):                            false,
		machine("sysctls: {net/ipv6/conf/eth0.4000/disable_ipv6: '1'}"):            true,
		machine("sysctls: {vm.swappiness: '1'}"):                                   false,
	} {
		for _, pair := range [][2]string{{machine(""), config}, {config, machine("")}} {
			d, err := diff.Compare([]byte(pair[0]), []byte(pair[1]), nil)
			if err != nil {
				t.Fatal(err)
			}
			if d.Empty() || d.NetworkChanges().Empty() == want {
				t.Errorf("from %q to %q: changes %q, of the network %q", pair[0], pair[1], d.ChangeNames(), d.NetworkChanges().ChangeNames())
			}
		}
	}
}
