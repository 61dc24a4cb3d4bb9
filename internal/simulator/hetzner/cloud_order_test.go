package hetzner_test

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// shop is a project with a client that repeats nothing, in a world whose time is that of the test's bubble.
type shop struct {
	*hcloud.Client
	t     *testing.T
	world *world.World
	cloud *hetzner.Cloud
	token string
}

func inShop(t *testing.T, f func(t *testing.T, s shop)) {
	synctest.Test(t, func(t *testing.T) {
		w, token := world.New(world.Options{}), hetzner.Token("one")
		t.Cleanup(w.Close)
		cl, _, plain := newTestCloud(t, w, hetzner.CloudOptions{})
		c := hcloud.NewClient(hcloud.WithEndpoint("http://cloud.sim/v1"), hcloud.WithToken(token), hcloud.WithHTTPClient(plain), hcloud.WithRetryOpts(hcloud.RetryOpts{}))
		f(t, shop{c, t, w, cl, token})
	})
}

func (s shop) pass(d time.Duration) { s.world.Sleep(ctx, d) }

func (s shop) order(name, kind, location string, changes ...func(*hcloud.ServerCreateOpts)) (hcloud.ServerCreateResult, error) {
	o := hcloud.ServerCreateOpts{
		Name: name, ServerType: &hcloud.ServerType{Name: kind}, Image: &hcloud.Image{Name: "debian-12"}, Location: &hcloud.Location{Name: location},
		StartAfterCreate: new(false),
	}
	for _, change := range changes {
		change(&o)
	}
	r, _, err := s.Server.Create(ctx, o)
	return r, err
}

// want checks the code of an API error; "" means success.
func (s shop) want(code hcloud.ErrorCode, err error) {
	s.t.Helper()
	if code == "" && err != nil || code != "" && !hcloud.IsError(err, code) {
		s.t.Fatalf("got %v, want %q", err, code)
	}
}

func TestCloudStockAndPrices(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		for stock, want := range map[hetzner.Stock]struct {
			available bool
			code      hcloud.ErrorCode
		}{
			hetzner.InStock: {true, ""}, hetzner.SaidSoldOut: {false, ""}, hetzner.NotSold: {true, "invalid_input"},
			hetzner.SoldOut: {false, "resource_unavailable"}, hetzner.SecretlySoldOut: {true, "resource_unavailable"},
		} {
			s.cloud.SetStock("cpx32", stock, "fsn1")
			if kind, _, _ := s.ServerType.GetByName(ctx, "cpx32"); kind.Locations[0].Available != want.available || !kind.Locations[1].Available {
				t.Errorf("stock %d: %+v", stock, kind.Locations)
			}
			_, err := s.order(fmt.Sprint("a", stock), "cpx32", "fsn1")
			s.want(want.code, err)
		}
		for location, code := range map[string]hcloud.ErrorCode{"fsn1": "invalid_input", "ash": ""} {
			_, err := s.order("old", "cpx11", location)
			s.want(code, err)
		}

		s.cloud.SetPrice("cpx32", 4000, "nbg1")
		p, _, err := s.Pricing.Get(ctx)
		s.want("", err)
		at := p.ServerTypes[slices.IndexFunc(p.ServerTypes, func(t hcloud.ServerTypePricing) bool { return t.ServerType.Name == "cpx32" })].Pricings
		got := fmt.Sprint(at[0].Monthly, at[1].Monthly.Net, " ", p.PrimaryIPs[0].Pricings[0].Monthly.Net)
		if got != "{EUR 19.000000 35.4900000000 42.2331000000000000}40.0000000000 0.5000000000" {
			t.Errorf("prices: %s", got)
		}
	})
}

func TestCloudLimitsServers(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		g, _, err := s.PlacementGroup.Create(ctx, hcloud.PlacementGroupCreateOpts{Name: "g", Type: "spread"})
		s.want("", err)
		for i, code := range append(make([]hcloud.ErrorCode, 10), "service_error") {
			_, err := s.order(fmt.Sprint("a", i), "cx23", "fsn1", func(o *hcloud.ServerCreateOpts) { o.PlacementGroup = g.PlacementGroup })
			s.want(code, err)
		}
		for name, limits := range map[string]hetzner.Limits{"server": {Servers: 10}, "primary_ip": {PrimaryIPs: 21}, "dedicated_core": {DedicatedCores: -1}} {
			s.cloud.SetLimits(s.token, limits)
			_, err := s.order("b", "ccx13", "fsn1")
			s.want("resource_limit_exceeded", err)
			refusal, _ := errors.AsType[hcloud.Error](err)
			if body, _ := io.ReadAll(refusal.Response().Body); !strings.Contains(string(body), `"limits":[{"name":"`+name+`_limit"}]`) {
				t.Errorf("%s: %s", name, body)
			}
		}
		s.cloud.SetLimits(s.token, hetzner.Limits{Servers: 11, PrimaryIPs: 22, DedicatedCores: 2})
		_, err = s.order("b", "ccx13", "fsn1")
		s.want("", err)
	})
}

func TestCloudLedgerKnowsWhatTheClientWasNotTold(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		s.cloud.SetFaults(func(f *hetzner.CloudFaults) {
			f.ListLag, f.CreationFails, f.CreationTime = time.Minute, 1, 10*time.Minute
		})
		s.cloud.Inject(hetzner.Fault{Method: "POST", Status: http.StatusGatewayTimeout, Applied: true})
		if _, err := s.order("a", "cpx32", "fsn1"); !errors.Is(err, hcloud.ErrStatusCode) {
			t.Fatal(err)
		}
		if all, err := s.Server.All(ctx); err != nil || len(all) != 0 {
			t.Errorf("the list does not lag: %v, %v", all, err)
		}
		_, err := s.order("a", "cpx32", "fsn1")
		s.want("uniqueness_error", err)

		s.pass(9 * time.Minute)
		server := mustGetServer(t, s.Client, "a")
		s.pass(52 * time.Minute)
		actions, _ := s.Server.Action.AllFor(ctx, server, hcloud.ActionListOpts{})
		if server.Status != "initializing" || actions[0].Status != "error" || mustGetServer(t, s.Client, "a").Status != "off" {
			t.Errorf("after 9 minutes %s, then %+v", server.Status, actions[0])
		}
		_, _, err = s.Server.DeleteWithResult(ctx, server)
		s.want("", err)
		s.pass(5 * time.Hour)
		hours, cents := s.cloud.Bill(s.token)
		if l := s.cloud.Ledger(s.token); len(l) != 1 || l[0].Name != "a" || !strings.Contains(l[0].DeletedBy, "hcloud-go") || hours != 2 || cents != 2*3599.0/624 {
			t.Errorf("%+v: %d hours, %f cents", l, hours, cents)
		}

		s.cloud.SetFaults(func(f *hetzner.CloudFaults) { *f = hetzner.CloudFaults{Flaky: 0.5, Seed: 1} })
		confirmed := 0
		for i := range 30 {
			if _, err := s.order(fmt.Sprint("b", i), "cx23", "fsn1"); err == nil {
				confirmed++
			}
		}
		if made := len(s.cloud.Ledger(s.token)) - 1; confirmed == 0 || made <= confirmed || made == 30 {
			t.Errorf("of 30 flaky orders %d were confirmed and %d made", confirmed, made)
		}
		s.cloud.Inject(hetzner.Fault{Page: 2, Status: 500, Code: "server_error"})
		for i, code := range []hcloud.ErrorCode{"", "server_error"} {
			_, _, err := s.Server.List(ctx, hcloud.ServerListOpts{ListOpts: hcloud.ListOpts{Page: i + 1, PerPage: 5}})
			s.want(code, err)
		}
	})
}

func TestCloudQueuesActions(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		s.cloud.SetFaults(func(f *hetzner.CloudFaults) { f.QueuesActions = true })
		r, err := s.order("a", "cx23", "fsn1")
		s.want("", err)
		on, resp, err := s.Server.Poweron(ctx, r.Server)
		s.want("", err)
		if s.pass(3 * time.Second); r.Server.Locked || s.world.Machines()[0].IsOn() || resp.Meta.Ratelimit.Remaining != 7199 {
			t.Errorf("locked, on before it is created, or not on the budget of actions: %+v", resp.Meta.Ratelimit)
		}
		if waitForAction(t, s.Client, on, nil); !s.world.Machines()[0].IsOn() {
			t.Error("not on")
		}
	})
}

func TestCloudDeleteLeavesWhatWasAttached(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		m := s.cloud.OrderServer(s.token, "a", nil)
		volumeID, ipID := s.cloud.AddVolume(m, "data", 100), s.cloud.AddFloatingIP(m, "front")
		s.cloud.AddSnapshot(m, "before", 2)
		s.cloud.KeepPrimaryIPv4(m)
		s.cloud.Protect(m, true)
		s.pass(time.Minute)
		server := mustGetServer(t, s.Client, "a")
		if server.Volumes[0].ID != volumeID || server.PublicNet.FloatingIPs[0].ID != ipID {
			t.Errorf("%+v", server)
		}
		_, _, err := s.Server.DeleteWithResult(ctx, server)
		s.want("protected", err)
		s.cloud.Protect(m, false)
		r, _, err := s.Server.DeleteWithResult(ctx, server)
		s.want("", err)
		_, _, err = s.Server.DeleteWithResult(ctx, server)
		s.want("not_found", err)
		ips, _ := s.PrimaryIP.All(ctx)
		_, err = s.order("a", "cx23", "fsn1")
		s.want("", err)

		waitForAction(t, s.Client, r.Action, nil)
		volume, _, _ := s.Volume.GetByID(ctx, volumeID)
		floating, _, _ := s.FloatingIP.GetByID(ctx, ipID)
		snapshots, _ := s.Image.AllWithOpts(ctx, hcloud.ImageListOpts{Type: []hcloud.ImageType{"snapshot"}})
		if volume.Server != nil || floating.Server != nil || len(ips) != 1 || ips[0].AssigneeID != 0 || len(snapshots) != 1 || snapshots[0].CreatedFrom.ID != server.ID {
			t.Errorf("left: %+v %+v %+v %+v", volume, floating, ips, snapshots)
		}
	})
}

// greet makes a machine answer each connection to port 6443 with its name. It has its private addresses if it has cards.
func (s shop) greet(m *world.Machine) io.Closer {
	l, err := s.world.Net.Listen(netip.AddrPortFrom(m.IPv4, 6443).String())
	s.want("", err)
	s.world.Net.SetFilter(func(f world.Flow) bool { return f.To.Addr() == m.IPv4 || f.To.Addr() == m.PrivateNICs()[0].Address }, m.IPv4)
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			io.WriteString(conn, m.Name)
			conn.Close()
		}
	}()
	return l
}

func TestCloudLoadBalancerForwardsToHealthyTargets(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		lan := s.cloud.AddNetwork(s.token, "lan", "eu-central")
		id, address := s.cloud.AddLoadBalancer(s.token, "api", lan, 6443)
		r, err := s.order("private", "cx23", "fsn1", func(o *hcloud.ServerCreateOpts) { o.Networks = []*hcloud.Network{{ID: lan}} })
		if err != nil || r.NextActions[0].Command != "attach_to_network" || len(r.Server.PrivateNet) > 0 {
			t.Fatalf("%+v, %v", r, err)
		}
		private, public, metal := s.world.Machines()[0], s.cloud.OrderServer(s.token, "public", nil), addMachines(s.world, world.Dedicated, "login", 1)[0]
		s.greet(private)
		s.greet(metal)
		listener := s.greet(public)

		b, _, err := s.LoadBalancer.GetByName(ctx, "api")
		s.want("", err)
		add := func(m *world.Machine, usePrivateIP bool, code hcloud.ErrorCode) {
			t.Helper()
			_, _, err := s.LoadBalancer.AddServerTarget(ctx, b, hcloud.LoadBalancerAddServerTargetOpts{Server: &hcloud.Server{ID: m.Number}, UsePrivateIP: &usePrivateIP})
			s.want(code, err)
			s.pass(2 * time.Second)
		}
		add(public, true, "server_not_attached_to_network")
		add(public, false, "")
		add(private, true, "")
		add(private, true, "target_already_defined")
		_, _, err = s.LoadBalancer.AddIPTarget(ctx, b, hcloud.LoadBalancerAddIPTargetOpts{IP: public.IPv4.AsSlice()})
		s.want("cloud_resource_ip_not_allowed", err)
		_, _, err = s.LoadBalancer.AddIPTarget(ctx, b, hcloud.LoadBalancerAddIPTargetOpts{IP: metal.IPv4.AsSlice()})
		s.want("", err)

		answers := func(want ...string) {
			t.Helper()
			got := map[string]bool{}
			for range 3 {
				conn, err := s.world.Net.DialContext(ctx, "tcp", address.String()+":6443")
				s.want("", err)
				name, _ := io.ReadAll(conn)
				conn.Close()
				got[string(name)] = true
			}
			if !slices.Equal(slices.Sorted(maps.Keys(got)), want) {
				t.Errorf("answers from %v, want %q; targets %v", got, want, s.cloud.Targets(s.token, id))
			}
		}
		answers("")
		s.pass(time.Minute)
		answers("node-1", "private", "public")
		listener.Close()
		_, _, err = s.LoadBalancer.RemoveIPTarget(ctx, b, metal.IPv4.AsSlice())
		s.want("", err)
		answers("private")
		s.cloud.DeleteServer(private)
		if b, _, _ = s.LoadBalancer.GetByID(ctx, id); len(b.Targets) != 1 || b.Targets[0].HealthStatus[0].Status != "unhealthy" {
			t.Errorf("targets: %+v", b.Targets)
		}
	})
}
