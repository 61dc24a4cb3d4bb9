package firewall_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
)

// providerCase changes a cluster of three control planes and two workers with Flannel on public addresses.
type providerCase func(*fleet.FirewallSettings, *firewall.Facts)

func prefixList(texts ...string) (all []netip.Prefix) {
	for _, text := range texts {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}

func providerPlan(t *testing.T, changes ...providerCase) firewall.Plan {
	t.Helper()
	s := fleet.FirewallSettings{On: true}
	f := firewall.Facts{Flannel: 4789, Pods: prefixList("10.244.0.0/16"), Manager: firewall.Manager{Networks: prefixList("192.0.2.9/32")}, Members: []firewall.Member{
		{Role: fleet.ControlPlane, Addresses: prefixList("203.0.113.10/32", "203.0.113.70/32", "198.51.100.5/32")},
		{Role: fleet.Worker, Addresses: prefixList("198.51.100.20/32", "192.0.2.77/32")},
	}}
	for _, change := range changes {
		change(&s, &f)
	}
	p, err := firewall.NewPlan(s, f)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func onCilium(_ *fleet.FirewallSettings, f *firewall.Facts) {
	f.Flannel, f.Network.CNIs = 0, []fleet.CNI{{Name: fleet.Cilium, TunnelPort: 8472}}
}

func onNativeRouting(_ *fleet.FirewallSettings, f *firewall.Facts) {
	f.Flannel, f.Network.CNIs = 0, []fleet.CNI{{Name: fleet.Cilium}}
}

func onUnknownCNI(_ *fleet.FirewallSettings, f *firewall.Facts) { f.Flannel, f.Network.CNIs = 0, nil }

func onKubeSpan(_ *fleet.FirewallSettings, f *firewall.Facts) { f.KubeSpan, f.Tunneled = true, true }

func onVSwitch(_ *fleet.FirewallSettings, f *firewall.Facts) {
	f.Private, f.Network.Private = netip.MustParsePrefix("10.0.0.0/16"), true
}

func onIPv6Replica(_ *fleet.FirewallSettings, f *firewall.Facts) {
	f.Manager.Networks = append(f.Manager.Networks, prefixList("2001:db8:9::9/128")...)
}

func onThreeReplicas(_ *fleet.FirewallSettings, f *firewall.Facts) {
	f.Manager.Networks = append(f.Manager.Networks, prefixList("192.0.2.19/32", "192.0.2.29/32")...)
}

func onManyPodNetworks(_ *fleet.FirewallSettings, f *firewall.Facts) {
	f.Network.Pods = prefixList("10.200.0.0/16", "10.210.0.0/16", "172.20.0.0/16")
}

func onNineOffices(s *fleet.FirewallSettings, _ *firewall.Facts) {
	for i := range 9 {
		s.Kubernetes = append(s.Kubernetes, fmt.Sprintf("198.18.%d.0/24", 2*i))
	}
}

func onOwnPorts(lines ...string) providerCase {
	return func(s *fleet.FirewallSettings, _ *firewall.Facts) { s.Ports = lines }
}

func onWorkers(n int) providerCase {
	return func(_ *fleet.FirewallSettings, f *firewall.Facts) {
		for i := range n {
			f.Members = append(f.Members, firewall.Member{Role: fleet.Worker, Addresses: prefixList(fmt.Sprintf("198.19.%d.7/32", i))})
		}
	}
}

func TestProviderRules(t *testing.T) {
	const (
		r3       = "icmp; tcp 1024-65535 ack; udp 32768-65535; "
		answers6 = "; tcp 1024-65535 ack from all IPv6; udp 32768-65535 from all IPv6"
		planes   = "198.51.100.5, 203.0.113.10, 203.0.113.70"
	)
	worker, plane := firewall.Situation{Role: fleet.Worker}, firewall.Situation{Role: fleet.ControlPlane}
	type on = []providerCase
	for _, c := range []struct {
		why       string
		provider  fleet.Provider
		situation firewall.Situation
		changes   on
		want      string // "from all IPv4" is left out
		note      string
	}{
		{"a worker on public addresses", fleet.HetznerRobot, worker, nil, r3 + "tcp 10250; tcp 50000; udp 4789", "only Talos filters it"},
		{"its control plane", fleet.HetznerRobot, plane, nil, r3 + "tcp 2379-2380; tcp 6443; tcp 10250; tcp 50000-50001; udp 4789", "KubeSpan or a vSwitch"},
		{
			"a private network takes one rule", fleet.HetznerRobot, plane,
			on{onCilium, onVSwitch},
			r3 + "everything from 10.0.0.0/16; tcp 6443; tcp 50000 from 192.0.2.9" + answers6 + "; tcp 6443 from all IPv6", "QUIC",
		},
		{
			"pods without a tunnel take another", fleet.HetznerRobot, worker,
			on{onNativeRouting, onVSwitch},
			r3 + "everything from 10.0.0.0/16; everything from 10.244.0.0/16; tcp 50000 from 192.0.2.9" + answers6, "",
		},
		{"a worker with KubeSpan", fleet.HetznerRobot, worker, on{onKubeSpan, onWorkers(40)}, r3 + "tcp 50000 from 192.0.2.9" + answers6, ""},
		{
			"its control plane", fleet.HetznerRobot, plane,
			on{onKubeSpan, onWorkers(40)},
			"icmp; tcp 1024-65535 ack from everywhere; udp 32768-65535; tcp 6443; tcp 50000 from 192.0.2.9; tcp 50001; " +
				"udp 32768-65535 from all IPv6; tcp 6443 from all IPv6; tcp 50001 from all IPv6", "",
		},
		{
			"Cilium fills nine rules", fleet.HetznerRobot, plane,
			on{onCilium, onWorkers(40)},
			r3 + "tcp 2379-2380; tcp 4240-4250; tcp 6443; tcp 9962-10250; tcp 50000-50001; udp 8472", "opens all of tcp 4240-4250, tcp 9962-10250",
		},
		{
			"its ranges are joined to make room for an ingress controller", fleet.HetznerRobot, plane,
			on{onCilium, onOwnPorts("web on all")},
			r3 + "tcp 80; tcp 443; tcp 2379-6443; tcp 9962-10250; tcp 50000-50001; udp 8472", "Talos closes the ports in between",
		},
		{
			"with Flannel too", fleet.HetznerRobot, plane,
			on{onOwnPorts("web on all")},
			r3 + "tcp 80; tcp 443; tcp 2379-2380; tcp 6443-10250; tcp 50000-50001; udp 4789", "opens all of tcp 6443-10250",
		},
		{
			"but not across the NodePorts", fleet.HetznerRobot, plane,
			on{onCilium, onOwnPorts("web on all", "mail: tcp 25,587 on all")},
			"the custom rules for control planes do not fit into the Robot firewall: of its 10 rules, the cluster uses 6 and SSH one, but they need 4", "",
		},
		{"its workers have room", fleet.HetznerRobot, worker, on{onCilium, onOwnPorts("web")}, r3 + "tcp 80; tcp 443; tcp 4240-4250; tcp 9962-10250; tcp 50000; udp 8472", ""},
		{
			"nine offices are one rule", fleet.HetznerRobot, plane,
			on{onNineOffices},
			r3 + "tcp 2379-2380; tcp 6443; tcp 10250; tcp 50000-50001; udp 4789", "tcp 6443, tcp 10250, tcp 50000-50001, udp 4789 to any source; only Talos restricts",
		},
		{
			"a replica with IPv6 only", fleet.HetznerRobot, worker,
			on{onKubeSpan, onIPv6Replica},
			r3 + "tcp 50000 from 192.0.2.9" + answers6 + "; tcp 50000 from all IPv6", "opens tcp 50000 to all of IPv6",
		},
		{
			"maintenance mode is closed to strangers", fleet.HetznerRobot,
			firewall.Situation{Role: fleet.ControlPlane, Phase: firewall.Installing},
			nil,
			r3 + "tcp 2379-2380; tcp 6443; tcp 10250; tcp 50000 from 192.0.2.9; tcp 50001; udp 4789; tcp 22 from 192.0.2.9", "",
		},
		{
			"people reach a rescue system without IPv4", fleet.HetznerRobot,
			firewall.Situation{Role: fleet.Worker, Phase: firewall.InRescue, IPv6Only: true},
			on{onKubeSpan},
			r3 + "tcp 50000 from 192.0.2.9" + answers6 + "; tcp 22 from all IPv6", "",
		},
		{
			"the Cloud sees no private network", fleet.HetznerCloud, plane,
			on{onVSwitch},
			"icmp from everywhere; tcp 6443 from everywhere; tcp 50000 from 192.0.2.9", "",
		},
		{
			"the Cloud names sources while it can", fleet.HetznerCloud,
			firewall.Situation{Role: fleet.Worker, Phase: firewall.Installing},
			on{onWorkers(96)},
			"icmp from everywhere; tcp 50000 from 192.0.2.9, " + planes + "; tcp 10250 from everywhere; udp 4789 from everywhere; tcp 22 from 192.0.2.9",
			"opens tcp 10250, udp 4789 to any source",
		},
		{"a server that was added by address has no provider", fleet.Manual, worker, nil, "", ""},
	} {
		rules, err := providerPlan(t, c.changes...).ForProvider(c.provider, c.situation)
		var lines []string
		for _, r := range rules.Rules {
			lines = append(lines, strings.TrimSuffix(r.String(), " from all IPv4"))
		}
		if err != nil {
			lines = []string{err.Error()}
		}
		if got := strings.Join(lines, "; "); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.why, got, c.want)
		}
		if notes := strings.Join(rules.Notes, "\n"); !strings.Contains(notes, c.note) {
			t.Errorf("%s: the notes lack %q:\n%s", c.why, c.note, notes)
		}
	}
}

func TestAJoinChangesNothingAtRobot(t *testing.T) {
	for _, role := range []fleet.Role{fleet.Worker, fleet.ControlPlane} {
		before, _ := providerPlan(t).ForProvider(fleet.HetznerRobot, firewall.Situation{Role: role})
		after, _ := providerPlan(t, onWorkers(3)).ForProvider(fleet.HetznerRobot, firewall.Situation{Role: role})
		if !before.IsOn() || !reflect.DeepEqual(before, after) {
			t.Errorf("%s: %v became %v", role, before, after)
		}
	}
}

func TestProvidersLetInWhatThePlanDoesWithinTheirLimits(t *testing.T) {
	all := []providerCase{onCilium, onNativeRouting, onUnknownCNI, onKubeSpan, onVSwitch, onIPv6Replica, onThreeReplicas, onManyPodNetworks, onNineOffices, onWorkers(90), onOwnPorts("web")}
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		p := providerPlan(t, slices.DeleteFunc(slices.Clone(all), func(providerCase) bool { return random.IntN(3) > 0 })...)
		provider, role := []fleet.Provider{fleet.HetznerRobot, fleet.HetznerRobot, fleet.HetznerCloud}[seed%3], []fleet.Role{fleet.Worker, fleet.ControlPlane}[seed%2]
		if _, err := p.ForProvider(provider, firewall.Situation{Role: role}); err != nil && slices.ContainsFunc(p.Services(role), func(s firewall.Service) bool { return s.Own }) {
			continue
		}

		for _, phase := range []firewall.Phase{firewall.Running, firewall.Installing, firewall.InRescue} {
			rules, err := p.ForProvider(provider, firewall.Situation{Role: role, Phase: phase})
			if err != nil {
				t.Fatalf("seed %d, phase %d: %v", seed, phase, err)
			}
			effective := 0
			for _, r := range rules.Rules {
				effective += len(r.From)
			}
			if provider == fleet.HetznerRobot && len(rules.Rules) > 10 || effective > 500 {
				t.Errorf("seed %d: too many rules: %v", seed, rules.Rules)
			}
			if rules.Allows(fleet.TCP, 22, netip.MustParseAddr("192.0.2.9")) != (phase != firewall.Running) {
				t.Errorf("seed %d: SSH is wrong in phase %d: %v", seed, phase, rules.Rules)
			}
			for _, s := range p.Services(role) {
				needed := s.Other
				if !s.Internal && phase == firewall.Running {
					needed = slices.Concat(needed, s.Nodes)
				}
				for _, from := range needed {
					for _, ports := range s.Ports {
						if isSeen := provider == fleet.HetznerRobot || !from.Addr().IsPrivate(); isSeen && !rules.Allows(s.Protocol, ports.Last, from.Addr()) {
							t.Errorf("seed %d: %s is closed to %s: %v", seed, s.Name, from, rules.Rules)
						}
					}
				}
			}
		}
	}
}
