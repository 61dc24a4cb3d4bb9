package fleet

import "testing"

func TestAConfigIsPushedOnlyWhereTheServerCannotReachTheManager(t *testing.T) {
	t.Parallel()
	const public, public6, private = "95.216.0.10", "2a01:4f8::2", "192.168.1.20"
	for _, tc := range []struct {
		why, manager, server string
		want                 Delivery
	}{
		{"no HOST", "", public, Push},
		{"no HOST, and a simulated server", "", "198.18.0.2", Push},
		{"a public name", "https://manager.example.com", public, Pull},
		{"a public name, and a server at home", "https://manager.example.com", private, Pull},
		{"a public address", "http://95.216.0.1:8080", public6, Pull},
		{"localhost", "http://LocalHost.:8080", public, Push},
		{"a name below localhost", "https://manager.localhost", private, Push},
		{"loopback", "http://[::1]:8080", public6, Push},
		{"loopback, and a server at home", "http://127.0.0.1:8080", private, Push},
		{"the listening address", "http://0.0.0.0:8080", public, Push},
		{"a private address", "https://10.0.0.2", public, Push},
		{"a private address in IPv6 form", "https://[::ffff:10.0.0.2]", public, Push},
		{"a unique local address", "https://[fd00::1]", public6, Push},
		{"a VPN", "https://100.101.102.103", public, Push},
		{"multicast DNS", "http://laptop.local:8080", public, Push},
		{"a name without a domain", "http://laptop:8080", public, Push},
		{"a public name that contains a private one", "https://manager.local.example.com", public, Pull},
		{"both in a private network", "http://192.168.1.2:8080", private, Pull},
		{"both in a private network, by name", "http://laptop.lan:8080", private, Pull},
		{"the demo", "http://127.0.0.1:8080", "198.18.0.2", Pull},
		{"the exposed demo", "http://127.0.0.1:8080", "127.18.0.2", Pull},
		{"a simulated server without IPv4", "http://127.0.0.1:8080", "2001:db8::2", Pull},
	} {
		if got := DefaultDelivery(tc.manager, Server{IPv4: tc.server}); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.why, got, tc.want)
		}
	}
}

func TestAServerInAPrivateNetworkPullsFromAPrivateHost(t *testing.T) {
	t.Parallel()
	for _, s := range []Server{{Assignment: Assignment{PrivateIP: "10.0.0.5"}}, {InNetwork: true}, {VSwitchID: "1"}, {Provider: Manual}} {
		s.IPv4 = "95.216.0.10"
		for manager, want := range map[string]Delivery{"https://10.0.0.2": Pull, "https://manager.internal": Pull, "http://127.0.0.1:8080": Push, "": Push} {
			if got := DefaultDelivery(manager, s); got != want {
				t.Errorf("HOST %q: %s, want %s for %+v", manager, got, want, s)
			}
		}
	}
}
