package page

import (
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
)

func TestActionsFollowTheStateOfAServer(t *testing.T) {
	for _, tc := range []struct {
		why          string
		change       func(*Subject)
		want, absent []string
	}{
		{"a healthy node", func(*Subject) {}, []string{"Reboot…", "Cordon", "Drain…", "Logs", "Remove node…"}, []string{"Power on", "Uncordon", "Install Talos…"}},
		{"off", func(s *Subject) { s.Server.Power = fleet.PowerOff }, []string{"Power on", "Replace server…"}, []string{"Reboot…", "Power off…"}},
		{"off and lost", func(s *Subject) {
			s.Server.Power, s.Server.State, s.Server.Lost.At = fleet.PowerOff, fleet.Known, time.Now()
		}, []string{"Boot rescue system…"}, []string{"Power on"}},
		{"lost, and in the rescue system", func(s *Subject) {
			s.Server.State, s.Server.Lost.At, s.InRescue = fleet.Known, time.Now(), true
		}, []string{"Power off…"}, []string{"Reboot…", "Exit rescue system…"}},
		{"cordoned", func(s *Subject) { s.Cordoned = true }, []string{"Uncordon"}, []string{"Cordon"}},
		{"busy", func(s *Subject) { s.Busy = true }, []string{"Logs"}, []string{"Reboot…"}},
	} {
		subject := Subject{Server: &fleet.Server{ID: "s1", Name: "db-1", Provider: fleet.HetznerCloud, Power: fleet.PowerOn, State: fleet.Ready}}
		tc.change(&subject)
		var labels []string
		for _, a := range Actions(t.Context(), subject) {
			labels = append(labels, a.Label)
		}
		for _, label := range slices.Concat(tc.want, tc.absent) {
			if slices.Contains(labels, label) != slices.Contains(tc.want, label) {
				t.Errorf("%s: got %q, want %q without %q", tc.why, labels, tc.want, tc.absent)
			}
		}
	}
}

func TestARemedyForSeveralServersSaysIfItsPageHasOnlyOne(t *testing.T) {
	remedy := condition.Remedy{Remedy: fleet.Command("server drain", "a"), Servers: []string{"a", "b"}, Label: "Drain both"}
	if a, _ := RemedyAction(t.Context(), remedy); a.Label != "Drain a…" || a.Href != "/servers/a/drain" {
		t.Errorf("got %+v", a)
	}
}

func TestRemedyActionPrefillsTheAdvisedOptions(t *testing.T) {
	for _, tc := range []struct {
		remedy    condition.Remedy
		href      string
		immediate bool
	}{
		{condition.Remedy{Remedy: fleet.Command("server reboot", "db-1", "--hard")}, "/servers/db-1/reboot?hard=true", false},
		{condition.Remedy{Remedy: fleet.Command("server power", "db-1", "on")}, "/servers/db-1/power?state=on", true},
		{condition.Remedy{Remedy: fleet.Command("server power", "db-1", "cycle")}, "/servers/db-1/power?state=cycle", false},
		{condition.Remedy{Remedy: fleet.Command("server power", "a", "b", "on"), Servers: []string{"a", "b"}}, "/power?server=a&server=b&state=on", true},
		{condition.Remedy{Remedy: fleet.Command("server reboot", "a", "--hard"), Servers: []string{"a", "b"}}, "/reboot?hard=true&server=a&server=b", false},
		{condition.Remedy{Remedy: fleet.Command("node service", "db-1", "restart", "kubelet")}, "/servers/db-1/services?do=restart&service=kubelet", true},
		{condition.Remedy{Remedy: fleet.Command("node service", "db-1", "restart", "etcd")}, "/servers/db-1/services", false},
		{condition.Remedy{Remedy: fleet.Command("node logs", "db-1", "etcd")}, "/servers/db-1/logs?log=etcd", false},
		{condition.Remedy{Remedy: fleet.Command("server uncordon", "db-1")}, "/servers/db-1/uncordon", true},
		{condition.Remedy{Remedy: fleet.Command("etcd defragment", "prod")}, "/clusters/prod/etcd/defragment", false},
		{condition.Remedy{Remedy: fleet.UnassignCommand("db-1")}, "/servers/db-1/release", false},
		{condition.Remedy{Remedy: fleet.Command("cluster firewall", "prod", "check")}, "/clusters/prod/firewall", false},
		{condition.Remedy{Remedy: fleet.Command("cluster firewall", "prod", "off")}, "/clusters/prod/firewall/off", false},
		{condition.Remedy{Remedy: fleet.Command("cluster firewall", "prod", "on", "--talos-only", "--port", "'a: tcp 1'")}, "/clusters/prod/firewall/on?port=a%3A+tcp+1&talos-only=true", false},
		{condition.Remedy{Remedy: fleet.Command("cluster workers", "prod", "--group", "ci", "--count", "3")}, "/clusters/prod/workers?count=3&group=ci", false},
		{condition.Remedy{Remedy: fleet.Command("server create", "", "--cluster", "prod")}, "/servers/create?cluster=prod", false},
		{condition.Remedy{Remedy: fleet.Command("account leftovers", "cloud")}, LeftoversURL, false},
		{condition.Remedy{Remedy: fleet.Command("cluster health", "prod")}, "/clusters/prod", false},
	} {
		if a, ok := RemedyAction(t.Context(), tc.remedy); !ok || a.Href != tc.href || a.Immediate != tc.immediate {
			t.Errorf("%s: got %+v, want %s, immediate %t", tc.remedy.Command, a, tc.href, tc.immediate)
		}
	}
}

func TestALoadBalancerIsOfferedUntilItIsTheEndpoint(t *testing.T) {
	c := fleet.Cluster{ID: "c1", Name: "prod", Endpoint: "https://192.0.2.1:6443", BootstrappedAt: time.Now()}
	isOffer := func(a Action) bool { return a.Label == "Add API load balancer…" }
	for balancer, want := range map[string]bool{"": true, "https://192.0.2.2:6443": true, c.Endpoint: false} {
		c.Cloud.Balancer.Endpoint = balancer
		if got := slices.ContainsFunc(Actions(t.Context(), Subject{Cluster: &c}), isOffer); got != want {
			t.Errorf("with the load balancer %q, offered is %t", balancer, got)
		}
	}
}

func TestAnAddonRemedyOpensItsChange(t *testing.T) {
	for _, action := range []string{"upgrade", "remove"} {
		got := remedyPage(fleet.Command("addon "+action, "prod", "hccm")).Value
		if want := "/clusters/prod/addons/change?do=" + action + "&name=hccm"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
