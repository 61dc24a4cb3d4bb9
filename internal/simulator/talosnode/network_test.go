package talosnode_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const blockAll = "apiVersion: v1alpha1\nkind: NetworkDefaultActionConfig\ningress: block\n"

func configDocument(kind, rest string) string {
	return "---\n{apiVersion: v1alpha1, kind: " + kind + ", " + rest + "}\n"
}

func ingressRule(name string, port int, ingress string) string {
	return configDocument("NetworkRuleConfig", fmt.Sprintf("name: %s, portSelector: {protocol: tcp, ports: [%d]}, ingress: [%s]", name, port, ingress))
}

func (l *lab) patchConfig(data []byte, text string) []byte {
	l.t.Helper()
	patch, err := configpatcher.LoadPatch([]byte(text))
	if err != nil {
		l.t.Fatal(err)
	}
	out, err := configpatcher.Apply(configpatcher.WithBytes(data), []configpatcher.Patch{patch})
	if err == nil {
		data, err = out.Bytes()
	}
	if err != nil {
		l.t.Fatal(err)
	}
	return data
}

func (l *lab) applyNoReboot(c *client.Client, data []byte) {
	l.t.Helper()
	if _, err := l.applyWithMode(c, data, "NO_REBOOT", false); err != nil {
		l.t.Fatal(err)
	}
}

// canConnect reports whether a new connection from outside succeeds. It fails the test on a refusal, because Talos drops packets instead.
func (l *lab) canConnect(to netip.Addr) bool {
	l.t.Helper()
	l.world.Sleep(l.t.Context(), 5*time.Second)
	ctx, cancel := context.WithTimeout(l.t.Context(), l.world.RealDuration(time.Second))
	defer cancel()
	c, err := l.world.Net.DialContext(ctx, "tcp", net.JoinHostPort(to.String(), "50000"))
	if err == nil {
		c.Close()
	} else if ctx.Err() == nil {
		l.t.Errorf("the connection was not dropped: %v", err)
	}
	return err == nil
}

func TestConfigFiltersNewConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.14.1")
		m := l.startMachine(2, nil)
		m.CutPower()
		m.Gateway = l.ip(1)
		m.PowerOn()
		c := l.configure(m, l.controlPlaneConfig(m))

		static := func(address, routes string) string {
			return configDocument("LinkConfig", "name: enp1s0, addresses: [{address: "+address+"}], routes: ["+routes+"]")
		}
		vlan := configDocument("VLANConfig", "name: lan, vlanID: 4000, parent: enp1s0, addresses: [{address: 10.0.0.2/16}]")
		bond := configDocument("BondConfig", "name: bond0, links: [enp1s0], bondMode: active-backup")
		for _, tc := range []struct {
			why, patch string
			connects   bool
		}{
			{"all is blocked", blockAll, false},
			{"the port is open to all", blockAll + ingressRule("a", 50000, "{subnet: 0.0.0.0/0}"), true},
			{"it is open to a private network", blockAll + ingressRule("a", 50000, "{subnet: 10.0.0.0/16}"), false},
			{"it is open to IPv6", blockAll + ingressRule("a", 50000, "{subnet: '::/0'}"), false},
			{"one of two rules lets in", blockAll + ingressRule("a", 50000, "{subnet: 10.0.0.0/16}") + ingressRule("b", 50000, "{subnet: 192.0.2.1/32}"), true},
			{"an exception holds for the whole rule", blockAll + ingressRule("a", 50000, "{subnet: 0.0.0.0/0, except: 192.0.2.0/24}, {subnet: 192.0.2.1/32}"), false},
			{"without block, each rule drops the others", ingressRule("a", 50000, "{subnet: 10.0.0.0/16}") + ingressRule("b", 50000, "{subnet: 192.0.2.1/32}"), false},
			{"without block, other ports stay open", ingressRule("a", 10250, "{subnet: 10.0.0.0/16}"), true},
			{"a static address", static("10.5.0.2/24", "{gateway: 10.5.0.1}"), true},
			{"a /32 with a route to its gateway", static("10.5.0.2/32", "{destination: 10.5.0.1/32}, {gateway: 10.5.0.1}"), true},
			{"a /32 without one", static("10.5.0.2/32", "{gateway: 10.5.0.1}"), false},
			{"another address", static("10.5.0.9/24", "{gateway: 10.5.0.1}"), false},
			{"another gateway", static("10.5.0.2/24", "{gateway: 10.5.0.7}"), false},
			{"no default route", static("10.5.0.2/24", ""), false},
			{"a VLAN ends the default DHCP", vlan, false},
			{"a VLAN and DHCP", vlan + configDocument("DHCPv4Config", "name: enp1s0"), true},
			{"DHCP on a card that is not there", configDocument("DHCPv4Config", "name: eth7"), false},
			{"DHCP on an alias", configDocument("LinkAliasConfig", `name: up, selector: {match: 'mac(link.permanent_addr) == "`+m.MAC+`"'}`) + configDocument("DHCPv4Config", "name: up"), true},
			{"DHCP on a bond", bond + configDocument("DHCPv4Config", "name: bond0"), true},
			{"DHCP below a bond", bond + configDocument("DHCPv4Config", "name: enp1s0"), false},
			{"a black hole", configDocument("BlackholeRouteConfig", "name: 192.0.2.0/24"), false},
			{"the old form without DHCP", "machine: {network: {interfaces: [{deviceSelector: {physical: true}, mtu: 1400}]}}", false},
			{"the old form for another card", "machine: {network: {interfaces: [{interface: eth7, mtu: 1400}]}}", true},
		} {
			l.applyNoReboot(c, l.patchConfig(l.controlPlaneConfig(m), tc.patch)) // over the existing connection
			if got := l.canConnect(m.IPv4); got != tc.connects {
				t.Errorf("%s: a new connection is made: %t", tc.why, got)
			}
		}
	})
}

func TestTalosHasOnlyTheIPv6AddressThatItIsGiven(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.14.1")
		m := l.startMachine(2, map[uint8]string{world.MetaNetworkConfig: `
addresses: [{address: "2001:db8:2::2/64", linkName: enp1s0, family: inet6, scope: global, flags: permanent, layer: platform}]
routes: [{gateway: "fe80::1", outLinkName: enp1s0, family: inet6, table: main, scope: global, type: unicast, protocol: static, layer: platform}]`})
		m.CutPower()
		m.IPv4, m.IPv6Net = netip.Addr{}, netip.MustParsePrefix("2001:db8:2::/64")
		m.PowerOn()
		l.world.Sleep(t.Context(), time.Minute)
		if first, second := l.canConnect(m.Addresses()[0]), l.canConnect(m.Addresses()[1]); first || !second {
			t.Errorf("it answers at ::1: %t, at ::2: %t", first, second)
		}
	})
}

// isWaitingFor reports whether a service is in state Waiting with an event that names what.
func isWaitingFor(ctx context.Context, c *client.Client, id, what string) bool {
	r, err := c.ServiceInfo(ctx, id)
	return err == nil && len(r) > 0 && r[0].Service.GetState() == "Waiting" &&
		slices.ContainsFunc(r[0].Service.GetEvents().GetEvents(), func(e *machine.ServiceEvent) bool { return strings.HasSuffix(e.GetMsg(), "for "+what) })
}

func TestSubnetsWithoutAnAddressStopServicesAtTheNextBoot(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ why, patch, service string }{
		{"advertised", "cluster: {etcd: {advertisedSubnets: [10.0.0.0/16]}}", "etcd"},
		{"listened in", "cluster: {etcd: {listenSubnets: [10.0.0.0/16]}}", "etcd"},
		{"excluded", configDocument("KubeNodeConfig", "nodeIP: {validSubnets: [10.0.0.0/8, '!10.5.0.0/16']}"), "kubelet"},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, "v1.14.1")
			m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
			l.bootstrap(c, &machine.BootstrapRequest{})
			runs := func(ctx context.Context) bool { return l.serviceState(ctx, c, tc.service) == "Running" }
			l.eventually(tc.service, runs)

			l.applyNoReboot(c, l.patchConfig(l.controlPlaneConfig(m), tc.patch))
			if l.world.Sleep(t.Context(), time.Minute); !runs(t.Context()) {
				t.Errorf("%s: %s has stopped before a reboot", tc.why, tc.service)
			}
			m.Reset()
			l.eventually(tc.service+" to wait", func(ctx context.Context) bool {
				if tc.service == "etcd" {
					return isWaitingFor(ctx, c, "etcd", "etcd spec")
				}
				return l.serviceState(ctx, c, "cri") == "Running" && componentFailures(ctx, c) == "no kubelet"
			})
			l.applyNoReboot(c, l.controlPlaneConfig(m))
			l.eventually(tc.service+" to start", runs)
		})
	}
}

func TestNodesJoinOnlyThroughOpenPorts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.14.1")
		closed := blockAll + ingressRule("apid", 50000, "{subnet: 0.0.0.0/0}")
		first, c := l.startConfiguredMachine(2, func(m *world.Machine) []byte { return l.patchConfig(l.controlPlaneConfig(m), closed) })
		l.bootstrap(c, &machine.BootstrapRequest{})
		l.eventually("etcd", func(context.Context) bool { return l.countVoters(c) == 1 })
		l.startConfiguredMachine(3, l.controlPlaneConfig)
		worker := l.startMachine(4, nil)
		_, _ = l.waitForMaintenance(worker).ApplyConfiguration(t.Context(), &machine.ApplyConfigurationRequest{Data: l.workerConfig(worker)}) // the response may be lost

		if l.world.Sleep(t.Context(), 2*time.Minute); len(l.etcdMembers(c)) != 1 {
			t.Errorf("etcd has members %v", l.etcdMembers(c))
		}
		w := l.waitForAPI(worker) // the second control plane has issued its certificate
		if got := machineStage(t.Context(), w); got == "running true" {
			t.Errorf("the worker is %s without an API server", got)
		}
		l.applyNoReboot(c, l.controlPlaneConfig(first))
		l.eventually("a second member", func(context.Context) bool { return l.countVoters(c) == 2 })
		l.eventually("the worker", func(ctx context.Context) bool { return machineStage(ctx, w) == "running true" })
	})
}
