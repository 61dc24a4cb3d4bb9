package firewalls_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// checkLab checks a cluster through a dialer that records every address.
type checkLab struct {
	*operationtest.Lab
	t   *testing.T
	ops *firewalls.Operations

	mu     sync.Mutex
	dialed []string
	leaks  string // an address that answers whatever the rules say
	slow   string // an address that answers late
}

func newCheckLab(t *testing.T, dedicated, cloud []string) *checkLab {
	l := &checkLab{Lab: operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{}), t: t}
	l.CreateCluster(t, dedicated, cloud)
	l.StartEngine(t, workflow.Options{})
	env := l.Ops.Env
	env.Dial, env.Renderer = l.dial, nil
	runner := operation.New(env)
	runner.Renderer = l.Ops.Renderer
	l.ops = firewalls.New(runner)
	return l
}

func (l *checkLab) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	l.mu.Lock()
	l.dialed = append(l.dialed, addr)
	l.mu.Unlock()
	if addr == l.leaks {
		conn, _ := net.Pipe()
		return conn, nil
	}
	conn, err := l.Sim.Dial(ctx, network, addr)
	if err == nil && addr == l.slow {
		conn = slowConn{conn}
	}
	return conn, err
}

// slowConn is a connection to a busy node: short answers arrive in time, and long ones do not.
type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 512)])
	time.Sleep(time.Duration(n) * 400 * time.Microsecond)
	return n, err
}

// want checks the cluster, and looks for lines in the result. Each fault must be among them.
func (l *checkLab) want(lines ...string) {
	l.t.Helper()
	l.dialed = nil
	start := time.Now()
	check, err := l.ops.Check(l.t.Context(), "prod")
	if took := time.Since(start); err != nil || took > 10*time.Second && l.slow == "" {
		l.t.Fatalf("after %s: %v", took, err)
	}

	var text strings.Builder
	for _, f := range check.Faults {
		fmt.Fprintf(&text, "fault: %s: %s\n", f.Text, f.Hint)
	}
	for _, p := range check.Ports {
		fmt.Fprintf(&text, "%s %s %d: %s, manager %s, stranger %s\n", p.Nodes.Label, p.Protocol, p.Port, p.Measured, p.Manager, p.Stranger)
	}
	for _, p := range check.Paths {
		fmt.Fprintf(&text, "%s to %s, %s: %s %s, %d %d, %s\n", p.From.Label, p.To.Label, p.Via, p.Reach, p.ReachBasis, p.MTU, p.PodMTU, p.Large)
	}
	ok := len(check.Faults) == strings.Count(strings.Join(lines, "\n"), "fault: ")
	ok = ok && slices.ContainsFunc(check.Ports, func(p client.CheckedPort) bool { return p.Fault }) == check.Ports[0].Fault
	if !ok || slices.ContainsFunc(lines, func(line string) bool { return !strings.Contains(text.String(), line) }) {
		l.t.Errorf("got\n%s\nwant\n%s", &text, strings.Join(lines, "\n"))
	}
}

func (l *checkLab) wantDialed(names ...string) {
	l.t.Helper()
	var got, want []string
	for _, addr := range l.dialed {
		got = append(got, netip.MustParseAddrPort(addr).Addr().String())
	}
	for _, name := range names {
		want = append(want, l.Server(l.t, name).IPv4)
	}
	slices.Sort(got)
	slices.Sort(want)
	if got = slices.Compact(got); !slices.Equal(got, want) {
		l.t.Errorf("the check has dialed %v, want %v", got, want)
	}
}

func (l *checkLab) must(_ any, err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *checkLab) apply() {
	l.t.Helper()
	l.WaitSuccess(l.t, l.Start(l.t, verb.ApplyCluster, "prod", `{"yes": true}`).ID)
	time.Sleep(time.Minute * 2 / operationtest.FastSpeed) // Talos' pause between two attempts to reach a node
}

func TestACheckComparesMeasurementsWithTheRules(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		nodes := []string{"control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-2"}
		l := newCheckLab(t, nil, append(slices.Clone(nodes), "worker-uninstalled"))
		l.BootNodes(t, nodes...)
		l.must(nil, l.Reconciler.ReconcileNodes(t.Context()))
		l.want("all nodes tcp 22: refused, manager open, stranger open", "all nodes tcp 50000: open, manager open, stranger open",
			"all control planes to all control planes, public: yes measured, 1500 1450, pass",
			"all control planes to all workers, public: yes measured, 1500 1450, pass", "all workers to all workers, public: yes derived, 1500 1450, not tried")

		stranger := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "stranger"}, Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "198.51.100.99"}}}}
		l.must(l.Clientset(t).Core.Nodes().Create(t.Context(), stranger, metav1.CreateOptions{}))
		nodePort := corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort, Ports: []corev1.ServicePort{{Port: 80, NodePort: 30080}}}
		l.must(l.Clientset(t).Core.Services("default").Create(t.Context(), &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "shop"}, Spec: nodePort}, metav1.CreateOptions{}))
		preview, err := l.Firewalls.Preview(t.Context(), "prod", fleet.FirewallSettings{On: true})
		if n := preview.Record.Network; err != nil || fmt.Sprint(n.Published) != "[{service default/shop tcp 30080}]" || !slices.Equal(n.CNIs, []fleet.CNI{{Name: fleet.Flannel, TunnelPort: 4789}}) {
			t.Errorf("the preview has found %+v, %v", n, err)
		}
		op, err := l.Firewalls.Set(t.Context(), "test", "prod", fleet.FirewallSettings{On: true, TalosOnly: true, Talos: []string{"198.51.100.7"}, Ports: []string{"web"}})
		l.must(nil, err)
		l.WaitSuccess(t, op.ID)
		time.Sleep(time.Second)
		l.want("all nodes tcp 22: no answer, manager closed, stranger closed", "all nodes tcp 50000: open, manager open, stranger closed",
			"all control planes tcp 2379: no answer, manager closed, stranger closed", "all control planes tcp 6443: open, manager open, stranger open",
			"all workers tcp 443: refused, manager open, stranger open", "all nodes udp 4789: not tried, manager closed, stranger closed")
		l.wantDialed(nodes...)

		alone := len(l.dialed)
		l.dialed = nil
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				if check, err := l.ops.Check(t.Context(), "prod"); err != nil || len(check.Ports) == 0 {
					t.Error(check, err)
				}
			})
		}
		if wg.Wait(); len(l.dialed) != alone {
			t.Errorf("ten checks at once have dialed %d times, and one %d times", len(l.dialed), alone)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		if _, err := l.ops.Check(ctx, "prod"); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) > time.Second {
			t.Errorf("a cancelled check ends after %s with %v", time.Since(start), err)
		}

		l.leaks = l.Server(t, "control-plane-2").IPv4 + ":2379"
		l.Machine(t, "worker-2").CutPower()
		l.Sim.World.Net.SetPathMTU(l.Machine(t, "control-plane-1"), l.Machine(t, "worker-1"), 1300)
		l.want("fault: control-plane-2: the manager can reach tcp 2379, which the rules close", "fault: worker-2: no response on any port",
			"fault: a connection opens from control-plane-1 to worker-1 (public), but large packets get no response",
			"control-plane-1 to worker-1, public: yes measured, 0 0, lost", "all control planes to worker-2, public: no measured")

		var listed []fleet.Server // the provider gives worker-2's address to its next customer
		for _, name := range nodes[:4] {
			listed = append(listed, l.Server(t, name))
		}
		l.must(l.Store.SyncServers(t.Context(), listed[0].AccountID, listed, nil, l.Now()))
		l.dialed = nil
		l.must(l.ops.Check(t.Context(), "prod"))
		l.wantDialed(nodes[:4]...)
	})
}

// The hints are followed, and must mend the path.
func TestACheckFindsAWrongMTUAndItsSetting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, nodes := t.Context(), []string{"control-plane-1", "worker-1"}
		l := newCheckLab(t, nodes, nil)
		l.must(l.Manager.UpdateCluster(ctx, "test", "prod", client.ClusterChange{PrivateNetwork: new("10.0.0.0/16"), PrivateMTU: new(1500)}))
		for i, name := range nodes {
			l.must(l.Manager.Assign(ctx, "test", name, client.AssignmentChange{PrivateIP: new(fmt.Sprint("10.0.0.", i+2))}))
		}
		l.SetPatch(t, "vlan", "apiVersion: v1alpha1\nkind: DHCPv4Config\nname: enp1s0\n---\n"+
			"apiVersion: v1alpha1\nkind: VLANConfig\nname: lan\nvlanID: 4000\nparent: enp1s0\nmtu: ${private_mtu}\naddresses:\n  - address: ${private_ip}/16\n")
		l.BootNodes(t, nodes...)
		l.must(nil, l.Reconciler.ReconcileNodes(ctx))
		l.want("fault: large packets are lost from control-plane-1 to worker-1 (vSwitch): a link has an MTU above 1400: lower the MTU: talos-manager cluster update prod --private-mtu 1400")

		l.must(l.Manager.UpdateCluster(ctx, "test", "prod", client.ClusterChange{PrivateMTU: new(1400)}))
		l.apply()
		l.want("control-plane-1 to worker-1, vSwitch: yes measured, 1400 1350, pass")

		kubeSpan := func(mtu string) {
			use := manage.RecipeOptions{Recipe: "kubespan", Parameters: recipe.Params{"mtu": mtu}}
			l.must(l.Manager.ApplyRecipe(ctx, "test", patches.LayerRef{Scope: fleet.ScopeCluster, Owner: "prod"}, use, patches.SaveOptions{}))
			l.apply()
		}
		kubeSpan("1500")
		l.want("fault: large packets are lost from control-plane-1 to worker-1 (KubeSpan over public): KubeSpan has an MTU above 1420", "recipe apply kubespan --layer cluster/prod --set mtu=1420")
		kubeSpan("1420")
		l.want("control-plane-1 to worker-1, KubeSpan over public: yes measured, 1420 1370, pass")

		l.SetPatch(t, "no-udp", "apiVersion: v1alpha1\nkind: NetworkRuleConfig\nname: no-udp\nportSelector: {protocol: udp, ports: [51820]}\ningress: [{subnet: 198.51.100.7/32}]\n")
		for _, name := range nodes { // an operation would wait for the worker to be Ready again
			rendered, err := l.Ops.Renderer.MachineConfig(ctx, l.Server(t, name))
			l.must(nil, err)
			l.WithNode(t, name, func(n *talos.Node) error { return n.ApplyConfig(ctx, rendered.YAML, talos.ApplyNow) })
		}
		time.Sleep(time.Second)
		l.want("fault: KubeSpan is down from control-plane-1 to worker-1")
	})
}

func TestACheckBlamesNoFirewallOrMTUForOtherFailures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const passes = "control-plane-1 to worker-1, public: yes measured, 1500 1450, pass"
		nodes := []string{"control-plane-1", "worker-1"}
		l := newCheckLab(t, nil, nodes)
		l.BootNodes(t, nodes...)
		l.must(nil, l.Reconciler.ReconcileNodes(t.Context()))
		l.want(passes)

		l.slow = l.Server(t, "control-plane-1").IPv4 + ":50000"
		l.want("fault: timeout from control-plane-1 to worker-1")
		l.slow = ""

		l.WaitSuccess(t, l.Start(t, verb.RotateCA, "prod", `{"yes": true}`).ID)
		l.WaitSuccess(t, l.Start(t, verb.Reboot, "worker-1", `{"yes": true}`).ID) // ends the control plane's connection
		time.Sleep(time.Minute * 2 / operationtest.FastSpeed)
		l.want(passes)
	})
}
