package talosnode_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/kubespan"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestNetstatShowsTheAddressBehindNAT(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.14.1")
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		dial := l.world.Net.ClientDialer(world.Client{
			IPv4: netip.MustParseAddr("172.16.0.9"), NAT: func(netip.Addr) netip.Addr { return netip.MustParseAddr("198.51.100.9") },
		})
		conn, err := dial(t.Context(), "tcp", m.IPv4.String()+":50000")
		if err != nil {
			t.Fatal(err)
		}
		isListed := func() bool {
			r, err := c.Netstat(t.Context(), &machine.NetstatRequest{
				Filter: machine.NetstatRequest_CONNECTED, L4Proto: &machine.NetstatRequest_L4Proto{Tcp6: true}, Netns: &machine.NetstatRequest_NetNS{Hostnetwork: true},
			})
			return err == nil && slices.ContainsFunc(r.Messages[0].Connectrecord, func(r *machine.ConnectRecord) bool {
				return r.Localport == 50000 && r.Remoteip == "198.51.100.9" && conn.LocalAddr().String() == fmt.Sprint("172.16.0.9:", r.Remoteport)
			})
		}
		if !isListed() {
			t.Error("the connection is not listed")
		}
		if conn.Close(); isListed() {
			t.Error("the closed connection is listed")
		}

		m.CutPower()
		if conn, err := dial(t.Context(), "udp", m.IPv4.String()+":50000"); err != nil || !strings.HasPrefix(conn.LocalAddr().String(), "172.16.0.9:") {
			t.Errorf("UDP to a machine that is off: %v", err)
		}
	})
}

func TestRulesCutPathsBetweenNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.14.1")
		first, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		l.bootstrap(c, &machine.BootstrapRequest{})
		worker, w := l.startConfiguredMachine(3, l.workerConfig)
		l.eventually("the worker", func(ctx context.Context) bool { return machineStage(ctx, w) == "running true" })
		kube := l.clientset(c).CoreV1()
		node, err := kube.Nodes().Get(t.Context(), "n3", metav1.GetOptions{})
		if err != nil || node.Annotations["flannel.alpha.coreos.com/public-ip"] != "10.5.0.3" || node.Spec.PodCIDR == "" {
			t.Errorf("Flannel on the worker: %v, %v", node.Annotations, err)
		}
		if m, err := kube.ConfigMaps("kube-system").Get(t.Context(), "kube-flannel-cfg", metav1.GetOptions{}); err != nil || !strings.Contains(m.Data["net-conf.json"], "4789") {
			t.Errorf("Flannel's config: %v, %v", m, err)
		}

		closed := blockAll + ingressRule("manager", 50000, "{subnet: 192.0.2.1/32}") + ingressRule("kubectl", 6443, "{subnet: 192.0.2.1/32}")
		tunnel := configDocument("KubeSpanConfig", "enabled: true, mtu: 1320")
		wireGuard := configDocument("NetworkRuleConfig", "name: wg, portSelector: {protocol: udp, ports: [51820]}, ingress: [{subnet: 0.0.0.0/0}]")
		const all = "cni cni kubelet kubernetes trustd"
		for _, tc := range []struct{ why, patch, cut, peer string }{
			{"all is closed", closed, all, ""},
			{"the tunnel is trusted", closed + tunnel + wireGuard, "", "up"},
			{"it is the tunnel or nothing", closed + tunnel + ingressRule("kubelet", 10250, "{subnet: 0.0.0.0/0}"), all, "down"},
		} {
			l.applyNoReboot(c, l.patchConfig(l.controlPlaneConfig(first), tc.patch))
			l.applyNoReboot(w, l.patchConfig(l.workerConfig(worker), tc.patch))
			l.world.Sleep(t.Context(), 5*time.Second)
			var cut []string
			for _, p := range l.clusters.CutPaths(first, 4789) {
				cut = append(cut, p.Purpose)
			}
			if slices.Sort(cut); strings.Join(cut, " ") != tc.cut {
				t.Errorf("%s: cut are %v", tc.why, cut)
			}
			l.eventually(tc.why+": the peer, the worker and a call through the control plane", func(ctx context.Context) bool {
				peers, err := safe.StateListAll[*kubespan.PeerStatus](ctx, c.COSI)
				if err != nil || tc.peer != "" && (peers.Len() != 1 || peers.Get(0).TypedSpec().State.String() != tc.peer) {
					return false
				}
				node, err := kube.Nodes().Get(ctx, "n3", metav1.GetOptions{})
				if err != nil || (tc.cut == "") != slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool { return c.Type == "Ready" && c.Status == "True" }) {
					return false
				}
				ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
				defer cancel()
				_, err = c.Version(client.WithNode(ctx, worker.IPv4.String()))
				return (err == nil) == (tc.cut == "")
			})
		}
		if link, err := safe.StateGetByID[*network.LinkStatus](t.Context(), c.COSI, "kubespan"); err != nil || link.TypedSpec().MTU != 1320 {
			t.Errorf("the tunnel's link: %v, %v", link, err)
		}
	})
}

func TestTooManyRulesHangTheBootOfAnOldTalos(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		version   string
		documents int
		boots     bool
	}{{"v1.12.11", 8, true}, {"v1.12.11", 9, false}, {"v1.13.9", 9, true}} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, tc.version)
			m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
			rules := blockAll
			for i := range tc.documents {
				rules += ingressRule(fmt.Sprint("r", i), 50000+i, "{subnet: 0.0.0.0/0}, {subnet: '::/0'}")
			}
			l.applyNoReboot(c, l.patchConfig(l.controlPlaneConfig(m), rules))
			m.Reset()
			l.world.Sleep(t.Context(), 2*time.Minute)
			conn, err := l.world.Net.DialContext(t.Context(), "tcp", m.IPv4.String()+":50000")
			if err == nil {
				conn.Close()
			}
			if (err == nil) != tc.boots {
				t.Errorf("%s with %d documents: %v", tc.version, tc.documents, err)
			}
		})
	}
}

func TestACardInACloudNetworkGetsItsAddressByDHCP(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.14.1")
		l.kind = world.Cloud
		plug := func(m *world.Machine) {
			ip := netip.AddrFrom4([4]byte{10, 0, 1, byte(m.Number)})
			m.SetPrivateNICs([]world.PrivateNIC{{MAC: fmt.Sprint("86:00:00:00:00:0", m.Number), Address: ip, Network: netip.MustParsePrefix("10.0.0.0/16")}})
		}
		first, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		second, _ := l.startConfiguredMachine(3, l.controlPlaneConfig)
		plug(first)
		plug(second)
		l.eventually("the second node's card, through the first", func(ctx context.Context) bool {
			link, err := safe.StateGetByID[*network.LinkStatus](client.WithNode(ctx, "10.0.1.3"), c.COSI, "enp7s0")
			return err == nil && link.TypedSpec().MTU == 1450 && link.TypedSpec().HardwareAddr.String() == "86:00:00:00:00:03"
		})
		balancer := netip.MustParseAddr("10.0.1.9")
		if !second.AcceptsPrivate(balancer, netip.MustParseAddrPort("10.0.1.3:50000")) || first.AcceptsPrivate(balancer, netip.MustParseAddrPort("10.0.1.3:50000")) {
			t.Error("the private address does not lead to its node alone")
		}
	})
}
