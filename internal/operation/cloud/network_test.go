package cloud_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// networkLab has the network "lan" with the load balancer "api" in it, and looks at them with the official client.
type networkLab struct {
	*operationtest.Lab
	t        *testing.T
	api      *hcloud.Client
	balancer *hcloud.LoadBalancer
	endpoint string
}

func newNetworkLab(t *testing.T) *networkLab {
	t.Helper()
	l := &networkLab{Lab: operationtest.New(t), t: t}
	l.api = hcloud.NewClient(hcloud.WithToken(operationtest.CloudToken), hcloud.WithEndpoint(l.Sim.CloudURL()), hcloud.WithHTTPClient(l.HTTP))
	network := l.Sim.Cloud.AddNetwork(operationtest.CloudToken, "lan", "eu-central")
	id, address := l.Sim.Cloud.AddLoadBalancer(operationtest.CloudToken, "api", network, 6443)
	l.balancer, l.endpoint = &hcloud.LoadBalancer{ID: id}, fmt.Sprintf("https://%s:6443", address)
	l.StartEngine(t, workflow.Options{})
	return l
}

func (l *networkLab) must(_ any, err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
}

// keepAfter lets time pass on the manager's clock, and runs the loop of two replicas.
func (l *networkLab) keepAfter(d time.Duration) {
	time.Sleep(20 * l.WorldSecond()) // the balancer checks its new targets
	l.ClockOffset.Add(int64(l.Ops.Paced(d)))
	done := make(chan error)
	for range 2 {
		go func() { done <- l.Reconciler.KeepBalancers(l.t.Context()) }()
	}
	if err := errors.Join(<-done, <-done); err != nil {
		l.t.Log(err)
	}
}

func (l *networkLab) wantTargets(want string) {
	l.t.Helper()
	b, _, err := l.api.LoadBalancer.GetByID(l.t.Context(), l.balancer.ID)
	l.must(nil, err)
	var all []string
	for _, target := range b.Targets {
		switch {
		case target.LabelSelector != nil:
			all = append(all, target.LabelSelector.Selector)
		case target.IP != nil:
			all = append(all, target.IP.IP)
		default:
			s, _, err := l.api.Server.GetByID(l.t.Context(), target.Server.Server.ID)
			l.must(nil, err)
			all = append(all, s.Name+map[bool]string{true: "/private"}[target.UsePrivateIP])
		}
	}
	if slices.Sort(all); strings.Join(all, " ") != want {
		l.t.Fatalf("the targets are %v, want %s", all, want)
	}
}

// cutOff keeps the manager from the Kubernetes API of the named servers.
func (l *networkLab) cutOff(names ...string) {
	var addresses []string
	for _, name := range names {
		addresses = append(addresses, l.Machine(l.t, name).IPv4.String()+":6443")
	}
	l.FailDial.Store(func(address string) bool { return slices.Contains(addresses, address) })
	l.CloseConnections("")
}

func (l *networkLab) create(n client.NewServers) {
	l.t.Helper()
	n.Type, n.Locations = "cpx22", []string{"fsn1"}
	quote, err := l.Cloud.Quote(l.t.Context(), n)
	l.must(nil, err)
	n.Agreed = quote.Monthly
	ordered, err := l.Cloud.Create(l.t.Context(), "test", n)
	l.must(nil, err)
	l.WaitSuccess(l.t, ordered.Operation.ID)
}

// wantAddress checks the address at which the kubelet, and etcd if it runs there, have registered.
func (l *networkLab) wantAddress(name, want string) {
	l.t.Helper()
	node := l.KubeNode(l.t, name)
	if !slices.Equal(node.IPs, []string{want}) {
		l.t.Errorf("node %s is at %v, want %s", name, node.IPs, want)
	}
	l.must(nil, l.Reconciler.ReconcileNodes(l.t.Context()))
	for _, m := range l.ClusterRecord(l.t).Health.Members {
		if m.Name == name && m.Address != want {
			l.t.Errorf("etcd of %s is at %s, want %s", name, m.Address, want)
		}
	}
}

func TestANewClusterComesUpInItsNetworkBehindItsBalancer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newNetworkLab(t), t.Context()
		l.must(l.Manager.AddAccount(ctx, "test", client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: operationtest.CloudToken}))
		l.Manager.QuickSecrets = true
		l.Sim.Cloud.AddLoadBalancer(operationtest.CloudToken, "web", 0, 443)
		for name, want := range map[string][2]string{
			"apo": {`no load balancer "apo"`, "have api, web"},
			"web": {"web has no service for port 6443", "add a TCP service"},
		} {
			_, err := l.Manager.CreateCluster(ctx, "test", client.NewCluster{Name: "prod", LoadBalancer: name})
			operationtest.WantError(t, name, err, want[0], want[1])
		}
		prod := &client.NewCluster{Name: "prod", LoadBalancer: "api", CloudNetwork: "lan", Firewall: true}
		_, err := l.Cloud.Quote(ctx, client.NewServers{NewCluster: prod, Type: "ccx13", Locations: []string{"fsn1", "ash"}, ControlPlanes: 1})
		operationtest.WantError(t, "another zone", err, "ash is in us-east", "choose a location in eu-central")

		l.create(client.NewServers{NewCluster: prod, ControlPlanes: 1, Workers: 1}) // no loop runs
		l.wantTargets("prod-control-plane-1/private")
		c := l.ClusterRecord(t)
		if problem := l.Ops.EndpointProblem(ctx, c); c.Endpoint != l.endpoint || problem != "" {
			t.Errorf("endpoint %s, want %s: %s", c.Endpoint, l.endpoint, problem)
		}
		for _, name := range []string{"prod-control-plane-1", "prod-worker-1"} {
			address := l.Machine(t, name).PrivateNICs()[0].Address.String()
			if got := l.Server(t, name).Assignment.PrivateIP; got != address {
				t.Errorf("%s has the private address %q, want %s", name, got, address)
			}
			l.wantAddress(name, address)
		}

		_, err = l.Manager.CreateCluster(ctx, "test", client.NewCluster{Name: "second", LoadBalancer: fmt.Sprint(l.balancer.ID)})
		operationtest.WantError(t, "a second cluster", err, "api serves cluster prod", "its own")
		record, err := l.Store.Firewall(ctx, c.ID)
		l.must(nil, err)
		record.Settings.Kubernetes = []string{"192.0.2.0/24"}
		_, err = l.Firewalls.PlanFor(ctx, c, record)
		operationtest.WantError(t, "a limited API", err, "load balancer api hides client addresses", "--kubernetes-cidr everywhere")
	})
}

func TestTargetsFollowTheControlPlanes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const one, two, three = "control-plane-1", "control-plane-2", "control-plane-3"
		l, ctx := newNetworkLab(t), t.Context()
		l.CreateCluster(t, []string{one}, []string{two})
		l.BootNodes(t, one, two)
		dedicated := l.Machine(t, one).IPv4.String()
		_, _, err := l.api.LoadBalancer.AddLabelSelectorTarget(ctx, l.balancer, hcloud.LoadBalancerAddLabelSelectorTargetOpts{Selector: "role=ingress"})
		l.must(nil, err)
		l.must(l.Manager.UpdateCluster(ctx, "test", "prod", client.ClusterChange{LoadBalancer: new("api"), CloudNetwork: new("lan")}))

		l.cutOff(two)
		l.keepAfter(0)
		l.wantTargets(dedicated + " role=ingress")
		l.cutOff()
		l.Sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: "/load_balancers/*/actions/add_target", Status: 504, Applied: true})
		l.keepAfter(0)
		l.create(client.NewServers{Name: "control-plane", ControlPlanes: 1})
		l.wantAddress(three, l.Machine(t, three).IPv4.String()) // the others could not reach it in the network
		l.keepAfter(time.Minute)
		all := dedicated + " control-plane-2 control-plane-3/private role=ingress"
		l.wantTargets(all)
		c := l.ClusterRecord(t)
		if got := c.BalancerSummary(); got != "control-plane-1, control-plane-2, control-plane-3; unmanaged: label role=ingress" {
			t.Errorf("summary: %s", got)
		}
		l.keepAfter(time.Minute)
		if now := l.ClusterRecord(t); now.Balancer.Revision != c.Balancer.Revision {
			t.Errorf("nothing has changed, but the balancer was read: %+v", now.Balancer)
		}

		l.cutOff(one, two, three)
		l.keepAfter(0)
		l.keepAfter(time.Hour)
		l.cutOff(one, two) // the manager's network comes back bit by bit
		l.keepAfter(0)
		l.wantTargets(all)
		l.cutOff(one)
		l.keepAfter(2 * time.Minute)
		l.wantTargets("control-plane-2 control-plane-3/private role=ingress")
		l.cutOff()
		l.keepAfter(0)
		l.wantTargets(all)

		reboot := l.Start(t, verb.Reboot, two, `{"yes": true}`)
		l.WaitUntil(t, reboot.ID, time.Minute, func(op fleet.Operation) bool { return op.Step == "wait for Talos" })
		l.wantTargets(dedicated + " control-plane-3/private role=ingress")
		l.WaitSuccess(t, reboot.ID)
		l.keepAfter(0)
		l.wantTargets(all)
		l.LeaveAndVerify(t, "test", two, `{"yes": true}`)
		l.wantTargets(dedicated + " control-plane-3/private role=ingress")

		deletion, _, deleteErr := l.api.LoadBalancer.DeleteWithResult(ctx, l.balancer)
		l.must(deletion, deleteErr)
		l.keepAfter(5 * time.Minute)
		causes := condition.Causes(condition.Snapshot{Now: l.Now(), Clusters: []fleet.Cluster{l.ClusterRecord(t)}})
		if len(causes) != 1 || causes[0].Fact != "Load balancer api has been missing" {
			t.Errorf("causes: %+v", causes)
		}
		l.balancer.ID, _ = l.Sim.Cloud.AddLoadBalancer(operationtest.CloudToken, "api", 0, 6443)
		l.must(l.Manager.UpdateCluster(ctx, "test", "prod", client.ClusterChange{LoadBalancer: new("api")}))
		l.keepAfter(0)
		l.wantTargets(dedicated + " control-plane-3")
	})
}
