package hetzner_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// serveEcho makes addr return what it is sent.
func serveEcho(t *testing.T, w *world.World, addr string) {
	t.Helper()
	l, err := w.Net.Listen(addr)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go io.Copy(c, c)
		}
	}()
}

// tryDial returns a new connection, or nil if its packets are dropped.
func tryDial(t *testing.T, w *world.World, from, addr string) net.Conn {
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	c, err := w.Net.Dialer(netip.MustParseAddr(from))(ctx, "tcp", addr)
	if err != nil {
		return nil
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func echoes(c net.Conn) bool {
	c.SetDeadline(time.Now().Add(time.Millisecond))
	c.Write([]byte{1})
	_, err := c.Read(make([]byte, 8))
	return err == nil
}

// robotRules turns "a=b c=d; e=f" into the parameters of accepting rules.
func robotRules(direction, rules string) (params []string) {
	for i, rule := range strings.Split(rules, ";") {
		if !strings.Contains(rule, "action=") {
			rule += " action=accept"
		}
		for field := range strings.FieldsSeq(rule) {
			params = append(params, fmt.Sprintf("rules[%s][%d][%s", direction, i, strings.Replace(field, "=", "]=", 1)))
		}
	}
	return params
}

func TestRobotFiltersEachPacketAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := world.New(world.Options{})
		t.Cleanup(w.Close)
		_, c := newTestRobot(t, w, hetzner.RobotOptions{})
		addMachines(w, world.Dedicated, user, 1)
		const ssh, ssh6 = "203.0.113.10:22", "[2001:db8:10:20::1]:22"
		for _, addr := range []string{ssh, ssh6, "factory.sim:80"} {
			serveEcho(t, w, addr)
		}
		old, changes := tryDial(t, w, "192.0.2.1", ssh), make(chan bool, 1)
		w.Net.OnRulesChanged(func(*world.Machine) { changes <- true })
		probe := func() (open string) {
			for i, ok := range []bool{
				tryDial(t, w, "192.0.2.1", ssh) != nil, tryDial(t, w, "192.0.2.66", ssh) != nil, tryDial(t, w, "2001:db8:9::9", ssh6) != nil,
				tryDial(t, w, "203.0.113.10", "factory.sim:80") != nil, echoes(old),
			} {
				if ok {
					open += []string{"manager ", "stranger ", "ipv6 ", "out ", "old "}[i]
				}
			}
			return strings.TrimSpace(open)
		}

		const manager, answers = "ip_version=ipv4 protocol=tcp dst_port=22 src_ip=192.0.2.1/32", "dst_port=1024-65535 tcp_flags=ack"
		for _, tc := range []struct{ input, output, filterIPv6, want string }{
			{manager, "", "false", "manager ipv6 old"},
			{manager + ";" + answers, "", "true", "manager out old"},
			{answers, "", "true", "out"},
			{"tcp_flags=ack", "", "true", "out old"},
			{"ip_version=ipv4 src_ip=192.0.2.1 action=discard;", "", "true", "stranger ipv6 out"},
			{"", "dst_port=80", "true", "out"},
		} {
			before := probe()
			params := append(robotRules("input", tc.input), robotRules("output", tc.output)...)
			if r := c.call("POST", "/firewall/321", append(params, "status=active", "filter_ipv6="+tc.filterIPv6)...); r.status != 202 {
				t.Fatalf("%s: %s", tc.input, r.body)
			}
			if got := probe(); got != before {
				t.Errorf("%q in process: open for %q, before for %q", tc.input, got, before)
			}
			<-changes
			if got := probe(); got != tc.want {
				t.Errorf("%q, out %q: open for %q, want %q", tc.input, tc.output, got, tc.want)
			}
		}

		for _, bad := range []string{
			"dst_port=90-80", "dst_port=65536", "dst_port=80,443", "ip_version=4", "tcp_flags=established", "ip_version=ipv4 protocol=udp tcp_flags=ack",
			"ip_version=ipv6 src_ip=2001:db8::/32", "src_ip=192.0.2.1", "ip_version=ipv4 src_ip=host", strings.Repeat(";", 10),
		} {
			c.mustFail(400, "INVALID_INPUT", "POST", "/firewall/321", append(robotRules("input", bad), "status=active")...)
		}
	})
}

func tcpRule(port string, sources ...string) hcloud.FirewallRule {
	r := hcloud.FirewallRule{Direction: hcloud.FirewallRuleDirectionIn, Protocol: hcloud.FirewallRuleProtocolTCP, Port: &port}
	for _, s := range sources {
		ip, network, _ := net.ParseCIDR(s)
		r.SourceIPs = append(r.SourceIPs, net.IPNet{IP: ip, Mask: network.Mask})
	}
	return r
}

func TestCloudFirewallsAddUpAndKeepConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := world.New(world.Options{Speed: 100})
		t.Cleanup(w.Close)
		_, c, _ := newTestCloud(t, w, hetzner.CloudOptions{})
		addMachines(w, world.Cloud, hetzner.Token("one"), 1)
		const ssh = "203.0.113.10:22"
		serveEcho(t, w, ssh)
		serveEcho(t, w, "factory.sim:80")
		old := tryDial(t, w, "192.0.2.66", ssh)
		server := []hcloud.FirewallResource{{Type: "server", Server: &hcloud.FirewallResourceServer{ID: 321}}}
		check := func(when string, manager, stranger bool) {
			t.Helper()
			if m, s := tryDial(t, w, "192.0.2.1", ssh) != nil, tryDial(t, w, "192.0.2.66", ssh) != nil; m != manager || s != stranger || !echoes(old) {
				t.Errorf("%s: open for the manager %t, for a stranger %t, for an old connection %t", when, m, s, echoes(old))
			}
		}
		wait := func(actions []*hcloud.Action, _ *hcloud.Response, err error) {
			t.Helper()
			if err != nil || c.Action.WaitFor(ctx, actions...) != nil {
				t.Fatal(actions, err)
			}
		}
		refused := func(code hcloud.ErrorCode, err error) {
			t.Helper()
			if !hcloud.IsError(err, code) {
				t.Errorf("got %v, want %s", err, code)
			}
		}
		create := func(name string, to []hcloud.FirewallResource, rules ...hcloud.FirewallRule) (hcloud.FirewallCreateResult, error) {
			r, _, err := c.Firewall.Create(ctx, hcloud.FirewallCreateOpts{Name: name, Labels: map[string]string{"for": name}, Rules: rules, ApplyTo: to})
			return r, err
		}

		first, err := create("first", server)
		if s := mustGetServer(t, c, "321"); err != nil || s.PublicNet.Firewalls[0].Status != hcloud.FirewallStatusPending {
			t.Fatal(s.PublicNet.Firewalls, err)
		}
		check("pending", true, true)
		wait(first.Actions, nil, nil)
		check("without rules", false, false)
		if s := mustGetServer(t, c, "321"); s.PublicNet.Firewalls[0].Status != hcloud.FirewallStatusApplied || tryDial(t, w, "203.0.113.10", "factory.sim:80") == nil {
			t.Errorf("it is %s, or closes the way out", s.PublicNet.Firewalls[0].Status)
		}
		wait(c.Firewall.SetRules(ctx, first.Firewall, hcloud.FirewallSetRulesOpts{Rules: []hcloud.FirewallRule{tcpRule("22", "192.0.2.1/32")}}))
		check("with a rule", true, false)
		second, err := create("second", []hcloud.FirewallResource{{Type: "label_selector", LabelSelector: &hcloud.FirewallResourceLabelSelector{Selector: "!x"}}},
			tcpRule("20-30", "192.0.2.64/26"))
		wait(second.Actions, nil, err)
		check("with two firewalls", true, true)
		if found, err := c.Firewall.AllWithOpts(ctx, hcloud.FirewallListOpts{ListOpts: hcloud.ListOpts{LabelSelector: "for=second"}}); err != nil || len(found) != 1 {
			t.Errorf("by label: %v, %v", found, err)
		}

		_, err = create("first", nil)
		refused(hcloud.ErrorCodeUniquenessError, err)
		_, _, err = c.Firewall.ApplyResources(ctx, first.Firewall, server)
		refused(hcloud.ErrorCodeFirewallAlreadyApplied, err)
		_, err = c.Firewall.Delete(ctx, first.Firewall)
		refused(hcloud.ErrorCodeResourceInUse, err)
		var many []string
		for i := range 101 {
			many = append(many, fmt.Sprintf("192.0.2.%d/32", i))
		}
		for _, bad := range []hcloud.FirewallRule{tcpRule("22", "192.0.2.1/24"), tcpRule("22"), tcpRule("80,443", "::/0"), tcpRule("22", many...)} {
			_, err = create("bad", nil, bad)
			refused(hcloud.ErrorCodeInvalidInput, err)
		}
		var large []hcloud.FirewallRule
		for port := range 6 {
			large = append(large, tcpRule(fmt.Sprint(port+1), many[:100]...))
		}
		_, err = create("large", nil, large...)
		refused(hcloud.ErrorCodeResourceLimitExceeded, err)

		wait(c.Firewall.RemoveResources(ctx, first.Firewall, server))
		check("with the second alone", false, true)
		for _, f := range []*hcloud.Firewall{first.Firewall, second.Firewall} {
			if _, err := c.Firewall.Delete(ctx, f); err != nil {
				t.Error(err)
			}
		}
		w.Sleep(ctx, time.Minute)
		check("with none", true, true)
		for i := range 6 {
			if _, err = create(fmt.Sprint("f", i), server); (err != nil) != (i == 5) {
				t.Errorf("firewall %d of a server: %v", i+1, err)
			}
		}
	})
}
