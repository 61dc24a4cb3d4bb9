package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func prefixes(text string) []netip.Prefix { return parseNetworks(splitList(text)) }

// bareFacts describes three control planes and two workers with Flannel, on public addresses.
func bareFacts() Facts {
	f := Facts{Cluster: "prod", Manager: Manager{Networks: prefixes("192.0.2.9")}, Pods: prefixes("10.244.0.0/16"), Flannel: 4789}
	for _, a := range prefixes("203.0.113.10 203.0.113.70 198.51.100.5") {
		f.Members = append(f.Members, Member{fleet.ControlPlane, []netip.Prefix{a}})
	}
	for _, a := range prefixes("198.51.100.20 192.0.2.77") {
		f.Members = append(f.Members, Member{fleet.Worker, []netip.Prefix{a}})
	}
	return f
}

// formatIngress returns a line for each rule, with letters for the sets of bareFacts.
func formatIngress(ingress fleet.Ingress) (lines []string) {
	for _, r := range ingress.Rules {
		line, from := Service{Protocol: r.Protocol, Ports: r.Ports}.PortsText()+" <-", slices.Clone(r.From)
		for _, set := range [][2]string{
			{"all", WordEverywhere}, {"C", "203.0.113.10 203.0.113.70 198.51.100.5"}, {"W", "198.51.100.20 192.0.2.77"}, {"M", "192.0.2.9"}, {"P", "10.244.0.0/16"}, {"V", "10.0.0.0/16"},
		} {
			rest := slices.DeleteFunc(slices.Clone(from), func(p netip.Prefix) bool { return slices.Contains(prefixes(set[1]), p) })
			if len(from)-len(rest) == len(prefixes(set[1])) {
				line, from = line+" "+set[0], rest
			}
		}
		for _, p := range from {
			line += " " + FormatNetwork(p)
		}
		lines = append(lines, line)
	}
	return lines
}

func TestTalosLetsInWhatTheClusterNeedsAndNothingElse(t *testing.T) {
	const talos, kubelet, flannel = "tcp 50000 <- C M; ", "tcp 10250 <- C W P; ", "udp 4789 <- C W"
	for _, c := range []struct {
		name                 string
		settings             fleet.FirewallSettings
		change               func(*Facts)
		worker, controlPlane string
		note                 string
	}{
		{
			name: "Flannel on public addresses", worker: talos + kubelet + flannel,
			controlPlane: "tcp 6443 <- all; " + talos + "tcp 2379-2380 <- C; tcp 50001 <- C W; " + kubelet + flannel,
		},
		{
			name: "Cilium on a private network shares documents",
			change: func(f *Facts) {
				f.Private, f.Flannel = prefixes("10.0.0.0/16")[0], 0
				f.Network = fleet.ClusterNetwork{Private: true, CNIs: []fleet.CNI{{Name: fleet.Cilium, TunnelPort: 8472, WireGuard: true}}}
			},
			worker:       talos + "tcp 4244,9962-9964,10250 <- P V; udp 8472,51871 <- V; tcp 4240,4250 <- V",
			controlPlane: "tcp 6443 <- all; " + talos + "tcp 2379-2380 <- C; tcp 4240,4250,50001 <- V; tcp 4244,9962-9964,10250 <- P V; udp 8472,51871 <- V",
		},
		{
			name:   "a private network that the nodes do not use alone",
			change: func(f *Facts) { f.Private = prefixes("10.0.0.0/16")[0] },
			worker: talos + "tcp 10250 <- C W P V; udp 4789 <- C W V",
		},
		{
			name: "with KubeSpan no rule names a worker", change: func(f *Facts) { f.KubeSpan, f.Tunneled = true, true },
			worker: talos + "tcp 10250 <- P; udp 51820 <- all", controlPlane: "tcp 6443,50001 <- all; " + talos + "tcp 10250 <- P; udp 51820 <- all", note: "trustd",
		},
		{name: "KubeSpan comes or goes", change: func(f *Facts) { f.KubeSpan = true }, worker: talos + kubelet + "udp 51820 <- all; " + flannel},
		{
			name: "the Kubernetes API from two offices", settings: fleet.FirewallSettings{Kubernetes: []string{"192.0.2.128/25", "2001:db8:7::/48"}},
			controlPlane: "tcp 6443 <- C W M P 192.0.2.128/25 2001:db8:7::/48; " + talos + "tcp 2379-2380 <- C; tcp 50001 <- C W; " + kubelet + flannel,
		},
		{
			name: "a manager that moves keeps both APIs", settings: fleet.FirewallSettings{Kubernetes: []string{WordNobody}},
			change:       func(f *Facts) { f.Manager = Manager{Everywhere(), "it moves"} },
			controlPlane: "tcp 6443,50000 <- all; tcp 2379-2380 <- C; tcp 50001 <- C W; " + kubelet + flannel, note: "Kubernetes APIs stay open to all",
		},
		{
			name: "Calico with VXLAN",
			change: func(f *Facts) {
				f.Flannel, f.Network.CNIs = 0, []fleet.CNI{{Name: fleet.Calico, TunnelPort: 4789}}
			},
			worker: talos + kubelet + flannel + "; tcp 179,5473 <- C W",
		},
		{
			name: "the next CNI is open beside the one that runs", settings: fleet.FirewallSettings{CNI: fleet.Cilium},
			worker: talos + "tcp 4244,9962-9964,10250 <- C W P; udp 4789,8472 <- C W; tcp 4240,4250 <- C W",
		},
		{
			name: "own ports are for workers", settings: fleet.FirewallSettings{Ports: []string{"ingress: tcp 443,30443", "metrics: tcp 9100 from cluster on all"}},
			worker:       talos + "tcp 9100,10250 <- C W P; " + flannel + "; tcp 443,30443 <- all",
			controlPlane: "tcp 6443 <- all; " + talos + "tcp 2379-2380 <- C; tcp 50001 <- C W; tcp 9100,10250 <- C W P; " + flannel,
		},
		{
			name: "control planes that run pods serve them too", settings: fleet.FirewallSettings{Ports: []string{"https"}}, change: func(f *Facts) { f.ControlPlanesRunPods = true },
			controlPlane: "tcp 443,6443 <- all; " + talos + "tcp 2379-2380 <- C; tcp 50001 <- C W; " + kubelet + flannel,
		},
		{
			name: "without workers the control planes serve them", settings: fleet.FirewallSettings{Ports: []string{"web"}}, change: func(f *Facts) { f.Members = f.Members[:3] },
			controlPlane: "tcp 80,443,6443 <- all; " + talos + "tcp 2379-2380,50001 <- C; tcp 10250 <- C P; udp 4789 <- C",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			facts := bareFacts()
			if c.settings.On = true; c.change != nil {
				c.change(&facts)
			}
			plan, err := NewPlan(c.settings, facts)
			if err != nil {
				t.Fatal(err)
			}
			for role, want := range map[fleet.Role]string{fleet.Worker: c.worker, fleet.ControlPlane: c.controlPlane} {
				if got := strings.Join(formatIngress(plan.Ingress().Of(role)), "; "); want != "" && got != want {
					t.Errorf("%s:\n got %s\nwant %s", role, got, want)
				}
			}
			if notes := strings.Join(plan.Notes, " "); !strings.Contains(notes, c.note) || c.note == "" && notes != "" {
				t.Errorf("notes: %q, want %q", notes, c.note)
			}
		})
	}
}

func TestPlansThatWouldNotHoldAreRefused(t *testing.T) {
	for want, network := range map[string]fleet.ClusterNetwork{
		"uses IP-in-IP":                        {CNIs: []fleet.CNI{{Name: fleet.Calico, Unsupported: "IP-in-IP"}}},
		"load balancer hides client addresses": {Balancer: true},
	} {
		facts := bareFacts()
		facts.Network = network
		if _, err := NewPlan(fleet.FirewallSettings{On: true, Kubernetes: []string{"192.0.2.1"}}, facts); fleet.KindOf(err) != fleet.Refused || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if plan, err := NewPlan(fleet.FirewallSettings{Kubernetes: []string{"192.0.2.1"}}, facts); err != nil || plan.IsOn() {
			t.Errorf("%s: it cannot be switched off: %v", want, err)
		}
	}
}

func TestTheRulesOfAThousandNodesStaySmall(t *testing.T) {
	scattered := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{198, 18, byte(i / 50), byte(i % 50 * 4)}) }
	for _, c := range []struct {
		name    string
		address func(int) netip.Addr
		change  func(*Facts)
		most    int // networks in all rules of a control plane
	}{
		{"a private network", scattered, func(f *Facts) { f.Private, f.Network.Private = prefixes("10.0.0.0/16")[0], true }, 13},
		{"KubeSpan", scattered, func(f *Facts) { f.KubeSpan, f.Tunneled = true, true }, 9},
		{"neighbours", func(i int) netip.Addr { return netip.AddrFrom4([4]byte{198, 18, byte(i >> 8), byte(i)}) }, func(*Facts) {}, 43},
		{"public addresses far apart cannot share a network", scattered, func(*Facts) {}, 3025},
	} {
		facts := bareFacts()
		for i := range 1000 {
			facts.Members = append(facts.Members, Member{fleet.Worker, []netip.Prefix{Single(c.address(i))}})
		}
		c.change(&facts)
		plan, err := NewPlan(fleet.FirewallSettings{On: true}, facts)
		networks := 0
		for _, r := range plan.Ingress().ControlPlanes.Rules {
			networks += len(r.From)
		}
		if err != nil || networks == 0 || networks > c.most {
			t.Errorf("%s: %d networks, want at most %d; %v", c.name, networks, c.most, err)
		}
		if plan.Allows(fleet.ControlPlane, fleet.TCP, KubeletPort, netip.MustParseAddr("198.18.3.233")) {
			t.Errorf("%s: a neighbour is let in", c.name)
		}
	}
}
