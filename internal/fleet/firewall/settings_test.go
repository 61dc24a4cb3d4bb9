package firewall

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestSettingsAreReadAsPeopleWriteThem(t *testing.T) {
	got, err := Normalize(fleet.FirewallSettings{
		Kubernetes: []string{" 192.0.2.0/24,\r\n2001:DB8::9/128", "192.0.2.0/24"}, Talos: []string{"Nobody"}, Manager: []string{"measured"},
		Ports: []string{"Web", "", "nodeports from 192.0.2.9/32", "db : TCP/5433, 5432  from cluster, 10.0.0.0/8 on all", "dns:udp 53 from everywhere on workers"},
	})
	want := fleet.FirewallSettings{
		Kubernetes: []string{"192.0.2.0/24", "2001:db8::9"},
		Ports:      []string{"web: tcp 80,443", "nodeports: tcp+udp 30000-32767 from 192.0.2.9", "db: tcp 5432-5433 from cluster,10.0.0.0/8 on all", "dns: udp 53"},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v", got, err)
	}
	if again, err := Normalize(got); err != nil || !reflect.DeepEqual(again, want) {
		t.Errorf("a second time: %+v, %v", again, err)
	}
}

func TestShortPortsGetAName(t *testing.T) {
	for short, want := range map[string]string{
		"80": "tcp-80: tcp 80", "443/TCP": "tcp-443: tcp 443", "tcp 443": "tcp-443: tcp 443", "udp/53": "udp-53: udp 53",
		"https: 443/tcp": "https: tcp 443", "80, 443": "tcp-80-and-443: tcp 80,443", "80: tcp 8080": "80: tcp 8080",
		"8000-8100/tcp+udp from 2001:db8::/32 on all": "tcp-udp-8000-8100: tcp+udp 8000-8100 from 2001:db8::/32 on all",
	} {
		got, err := Normalize(fleet.FirewallSettings{Ports: []string{short}})
		if err != nil || got.Ports[0] != want || !strings.HasPrefix(want, PortName(short)+":") {
			t.Errorf("%s is %q with the name %s, %v", short, got.Ports, PortName(short), err)
		}
	}
	for _, ambiguous := range []string{"udp:53", "80:8080", "tcp 53/udp", "0"} {
		if got, err := Normalize(fleet.FirewallSettings{Ports: []string{ambiguous}}); err == nil {
			t.Errorf("%s is accepted as %q", ambiguous, got.Ports)
		}
	}
}

func TestBadSettingsAreRefusedWithTheCause(t *testing.T) {
	type settings = fleet.FirewallSettings
	for want, s := range map[string]settings{
		"use 10.0.0.9 or 10.0.0.0/24":      {Talos: []string{"10.0.0.9/24"}},
		`"office" is not an IP address`:    {Talos: []string{"office"}},
		`"0.0.0.0" is not an IP address`:   {Kubernetes: []string{"0.0.0.0"}},
		`"nobody" is not an IP address`:    {Manager: []string{"nobody"}},
		"cannot be combined":               {Kubernetes: []string{"everywhere", "192.0.2.9"}},
		"the limit is 100":                 {Talos: slices.Repeat([]string{"192.0.2.9"}, 101)},
		"invalid custom rule":              {Ports: []string{"tunnel: gre 1"}},
		`"70000" is not a port`:            {Ports: []string{"big: tcp 70000"}},
		`"443-80" is not a port`:           {Ports: []string{"back: tcp 443-80"}},
		"is not a DNS label":               {Ports: []string{"<b>: tcp 80"}},
		"are named web":                    {Ports: []string{"web", "web: tcp 8080"}},
		"is longer than":                   {Ports: []string{strings.Repeat("a", 1<<20)}},
		`does not support the CNI "weave"`: {CNI: "weave"},
	} {
		_, err := Normalize(s)
		if fleet.KindOf(err) != fleet.Invalid || fleet.HintOf(err) == "" || !strings.Contains(err.Error()+fleet.HintOf(err), want) {
			t.Errorf("got %v (%s), want %q", err, fleet.HintOf(err), want)
		}
	}
}
