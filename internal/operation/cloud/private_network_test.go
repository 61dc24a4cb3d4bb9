package cloud_test

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
)

const firstPlane = "prod-control-plane-1"

// newHybridLab also has the vSwitch "racks", the dedicated servers db-1 and db-2, and the unattached Cloud server vm.
func newHybridLab(t *testing.T) (*networkLab, fleet.VSwitch) {
	l, ctx := newNetworkLab(t), t.Context()
	l.Manager.QuickSecrets = true
	l.Sim.Robot.AddVSwitch(operationtest.RobotUser, "racks", 4000)
	l.Sim.AddDedicated(operationtest.RobotUser, "db-1")
	l.Sim.AddDedicated(operationtest.RobotUser, "db-2")
	l.Sim.AddCloud(operationtest.CloudToken, "vm")
	for _, a := range []client.NewAccount{
		{Name: "cloud", Provider: client.HetznerCloud, Token: operationtest.CloudToken},
		{Name: "robot", Provider: client.HetznerRobot, User: operationtest.RobotUser, Password: operationtest.RobotPassword},
	} {
		l.must(l.Manager.AddAccount(ctx, "test", a))
	}
	l.must(nil, l.Reconciler.SyncAll(ctx))
	for _, name := range []string{"db-1", "db-2", "vm"} {
		l.WaitBooted(t, name)
	}
	vswitches, err := l.Store.VSwitches(ctx, "")
	l.must(nil, err)
	return l, vswitches[0]
}

func (l *networkLab) config(name string) string {
	l.t.Helper()
	cfg, err := l.Manager.Renderer.MachineConfig(l.t.Context(), l.Server(l.t, name))
	l.must(nil, err)
	return string(cfg.YAML)
}

// wantPrivateTraffic checks that kubelets and Flannel use the network, and that all nodes reach each other.
func (l *networkLab) wantPrivateTraffic() {
	l.t.Helper()
	network, err := l.Kube(l.t).Network(l.t.Context())
	l.must(nil, err)
	for _, n := range network.Nodes {
		if len(n.InUse) == 0 || slices.ContainsFunc(n.InUse, func(a netip.Addr) bool { return !a.IsPrivate() }) {
			l.t.Errorf("node %s uses %v", n.Name, n.InUse)
		}
	}
	if cut := l.Sim.CutPaths(l.Machine(l.t, firstPlane), simulator.FlannelPort); len(cut) > 0 {
		l.t.Errorf("blocked: %v", cut)
	}
}

func TestDedicatedServersJoinThroughTheVSwitch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, vswitch := newHybridLab(t)
		ctx, prod := t.Context(), &client.NewCluster{Name: "prod", Firewall: true}
		l.create(client.NewServers{NewCluster: prod, ControlPlanes: 1, CreateNetwork: true, CreateLoadBalancer: true})
		for _, want := range []string{"mtu: 1400", "169.254.169.254/32"} {
			if !strings.Contains(l.config(firstPlane), want) {
				t.Errorf("the machine config lacks %s", want)
			}
		}

		l.must(l.Manager.UpdateCluster(ctx, "test", "prod", client.ClusterChange{VSwitch: &vswitch.ID}))
		l.Sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: "/networks/*/actions/add_subnet", Status: 504, Applied: true})
		l.Assign(t, "db-1", l.ClusterRecord(t))
		l.Assign(t, "db-2", l.ClusterRecord(t))
		first, second := l.StartInstall(t, "db-1"), l.StartInstall(t, "db-2")
		l.WaitSuccess(t, first.ID)
		l.WaitSuccess(t, second.ID)
		l.wantPrivateTraffic()

		plane, db := l.Machine(t, firstPlane), l.Machine(t, "db-1")
		if !l.Sim.ReachBetween(plane, db, world.TCP, 30080) || !l.Sim.ReachBetween(db, plane, world.TCP, 30080) {
			t.Error("NodePorts are closed to the network")
		}
		if l.Sim.Reach(netip.MustParseAddr("192.0.2.99"), plane, world.TCP, 30080) {
			t.Error("NodePorts are public")
		}
		if !l.Sim.ReachBetween(db, plane, world.TCP, 10250) || !l.Sim.ReachFromOwnPod(plane, world.TCP, 10250) {
			t.Error("metrics-server cannot reach the kubelet")
		}

		file := client.File{Name: "db.yaml", Text: "kind: Server\nname: db-1\ncluster: prod\n"}
		l.must(l.Files.Apply(ctx, "test", client.FleetFiles{Files: []client.File{file}}))
		l.wantAddress("db-1", l.Server(t, "db-1").Assignment.PrivateIP) // a file need not repeat it

		db.CutPower()
		db.SetVSwitches(nil)
		db.PowerOn()
		time.Sleep(400 * l.WorldSecond())
		if len(l.Sim.CutPaths(plane, simulator.FlannelPort)) == 0 {
			t.Error("a simulated server works outside the vSwitch")
		}
	})
}

func TestAServerIsRefusedUntilItCanReachTheNetwork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, vswitch := newHybridLab(t)
		ctx := t.Context()
		l.create(client.NewServers{NewCluster: &client.NewCluster{Name: "prod", CloudNetwork: "lan"}, ControlPlanes: 1})
		c, before := l.ClusterRecord(t), l.config(firstPlane)
		wantRefused := func(name, text, hint string) {
			t.Helper()
			_, err := l.InstallOps.Install(ctx, "test", name, install.Options{})
			operationtest.WantError(t, name, err, text, hint)
		}

		add := client.AssignRequest{Cluster: "prod", Servers: []client.ServerRole{{Server: "db-1"}}}
		_, err := l.Manager.AssignServers(ctx, "test", manage.AssignRequest{AssignRequest: add})
		operationtest.WantError(t, "up", err, "the cluster has no vSwitch", "cluster update prod --vswitch")
		l.Assign(t, "db-1", c)
		l.must(l.Manager.UpdateCluster(ctx, "test", "prod", client.ClusterChange{VSwitch: &vswitch.ID}))
		wantRefused("db-1", "not coupled with vSwitch racks", "--ip-range 10.0.2.0/24")
		for want, s := range map[string]fleet.Server{
			"in another project":       {Provider: fleet.HetznerCloud, AccountID: "other"},
			"not in a Hetzner account": {Provider: fleet.Manual},
			"in another account":       {Provider: fleet.HetznerRobot, AccountID: "other"},
		} {
			s.Name, s.Assignment = "stranger", fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker}
			_, err := l.Ops.PrivateNetwork().Plan(ctx, s)
			operationtest.WantError(t, want, err, want, "server create")
		}

		l.create(client.NewServers{Workers: 1}) // the refused server does not make it public
		l.wantPrivateTraffic()
		_, err = l.TryStart(t, verb.Replace.Kind, "prod-worker-1", `{"with": "vm", "yes": true}`)
		operationtest.WantError(t, "replace", err, "it is not attached", "hcloud server attach-to-network")

		network := &hcloud.Network{ID: l.number(c.Cloud.Network.ID)}
		vm := &hcloud.Server{ID: l.number(l.Server(t, "vm").ProviderID)}
		_, _, err = l.api.Server.AttachToNetwork(ctx, vm, hcloud.ServerAttachToNetworkOpts{Network: network})
		l.must(nil, err)
		time.Sleep(20 * l.WorldSecond())
		l.Assign(t, "vm", c)
		l.WaitSuccess(t, l.StartPushInstall(t, "vm").ID)

		_, subnet, _ := net.ParseCIDR("10.0.2.0/24")
		_, _, err = l.api.Network.AddSubnet(ctx, network, hcloud.NetworkAddSubnetOpts{Subnet: hcloud.NetworkSubnet{
			Type: "vswitch", IPRange: subnet, NetworkZone: "eu-central", VSwitchID: l.number(vswitch.ProviderID),
		}})
		l.must(nil, err)
		l.must(l.Manager.Assign(ctx, "test", "db-1", client.AssignmentChange{PrivateIP: new("10.0.2.1")}))
		wantRefused("db-1", "not a host address", "--private-ip 10.0.2.2")
		l.Assign(t, "db-2", c)
		l.WaitSuccess(t, l.Start(t, verb.Replace, "vm", `{"with": "db-2", "keepName": true, "yes": true}`).ID)
		l.wantAddress("vm", "10.0.2.2")
		l.wantPrivateTraffic()
		if l.config(firstPlane) != before {
			t.Error("the machine config of an installed node has changed")
		}

		l.must(l.Manager.UpdateCluster(ctx, "test", "prod", client.ClusterChange{CloudNetwork: new("")}))
		_, err = l.Cloud.Quote(ctx, client.NewServers{Type: "cpx22", Locations: []string{"fsn1"}, Workers: 1})
		operationtest.WantError(t, "no network", err, "no longer its Cloud network", "--cloud-network")
	})
}

func (l *networkLab) number(id string) int64 {
	n, err := strconv.ParseInt(id, 10, 64)
	l.must(nil, err)
	return n
}

func TestAClusterWithPublicAddressesAcceptsAnyServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newNetworkLab(t)
		l.CreateCluster(t, []string{"control-plane-1"}, []string{"worker-1"})
		l.must(l.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{CloudNetwork: new("lan")}))
		for _, name := range []string{"control-plane-1", "worker-1"} {
			l.WaitSuccess(t, l.StartPushInstall(t, name).ID)
			l.wantAddress(name, fmt.Sprint(l.Machine(t, name).IPv4))
		}
		if strings.Contains(l.config("control-plane-1"), "--iface") {
			t.Error("Flannel uses the network")
		}
	})
}

func TestALeftOverNetworkNamesTheServersThatKeepIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, _ := newHybridLab(t)
		order := client.NewServers{
			NewCluster: &client.NewCluster{Name: "prod"}, ControlPlanes: 1, Workers: 1, CreateNetwork: true,
			Type: "cpx22", Locations: []string{"fsn1"},
		}
		l.create(order)
		l.WaitSuccess(t, l.Start(t, verb.Leave, "prod-worker-1", `{"yes":true,"pods":"stop"}`).ID)
		const down = `{"yes":true,"deleteRecord":true,"deleteLoadBalancers":true}`
		l.WaitSuccess(t, l.Start(t, verb.DestroyCluster, "prod", down).ID)

		_, err := l.Cloud.Quote(t.Context(), order)
		operationtest.WantError(t, "the same cluster again", err,
			"created for another cluster; attached servers: prod-worker-1", "Rename it")
	})
}

func TestAKeptServerIsNoWayIntoThePrivateNetwork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, _ := newHybridLab(t)
		prod := &client.NewCluster{Name: "prod", Firewall: true}
		l.create(client.NewServers{NewCluster: prod, ControlPlanes: 1, Workers: 1, CreateNetwork: true})
		const name, options = "prod-worker-1", `{"yes":true,"pods":"stop"}`
		leave := func() {
			t.Helper()
			op := l.WaitSuccess(t, l.Start(t, verb.Leave, name, options).ID)
			l.WantLog(t, op, "stays in the cluster's private network")
			if l.isTalosPublic(t, name) {
				t.Fatal("anyone can configure the wiped server")
			}
		}

		leave()
		l.Assign(t, name, l.ClusterRecord(t))
		op, err := l.InstallOps.Install(t.Context(), "test", name, install.Options{DiskPolicy: fleet.WipeAll})
		l.must(nil, err)
		l.WaitSuccess(t, op.ID)
		leave()
		l.WaitSuccess(t, l.Start(t, verb.DestroyCluster, "prod", `{"yes":true,"deleteRecord":true}`).ID)
		if left, err := l.api.Firewall.All(t.Context()); len(left) > 0 || err != nil {
			t.Errorf("%d firewalls outlive the cluster: %v", len(left), err)
		}
	})
}

// isTalosPublic lets the firewalls at providers settle, and reports whether a stranger reaches a server's Talos API.
func (l *networkLab) isTalosPublic(t *testing.T, name string) bool {
	for range 3 {
		l.must(nil, l.Reconciler.Firewalls.KeepProviderFirewalls(t.Context()))
		time.Sleep(60 * l.WorldSecond())
	}
	return l.Sim.Reach(netip.MustParseAddr("192.0.2.99"), l.Machine(t, name), world.TCP, 50000)
}

func TestAKeptServerStaysClosedIfItsRulesAreUnsettled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, _ := newHybridLab(t)
		prod := &client.NewCluster{Name: "prod", Firewall: true}
		l.create(client.NewServers{NewCluster: prod, ControlPlanes: 1, Workers: 1, CreateNetwork: true})
		const name = "prod-worker-1"
		op := l.WaitSuccess(t, l.Start(t, verb.Reset, name, `{"yes":true,"pods":"stop"}`).ID)
		l.WantLog(t, op, "stays in the cluster's private network")

		wantClosedAfter := func(what string, unsettle func(*store.ProviderFirewall)) {
			t.Helper()
			record, err := l.Store.ProviderFirewall(t.Context(), l.ServerID(t, name))
			l.must(nil, err)
			unsettle(&record)
			l.must(nil, l.Store.SaveProviderFirewall(t.Context(), &record))
			if l.isTalosPublic(t, name) {
				t.Fatalf("after %s, anyone can configure the wiped server", what)
			}
		}
		wantClosedAfter("an unfinished change", func(f *store.ProviderFirewall) { f.Change = &store.FirewallChange{} })
		wantClosedAfter("an edit by hand", func(f *store.ProviderFirewall) { f.Change, f.Hash = nil, "" })
	})
}
