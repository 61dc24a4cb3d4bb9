package firewall

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestACNIWithATunnelAndDirectRoutesGetsBoth(t *testing.T) {
	f := bareFacts()
	f.Flannel, f.KubeSpan = 0, true
	f.Network.CNIs = []fleet.CNI{{Name: fleet.Calico, TunnelPort: 4789, WireGuard: true}, {Name: fleet.Calico}}
	p, err := NewPlan(fleet.FirewallSettings{On: true}, f)
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, s := range p.Workers {
		if s.Title == "Calico" {
			got = append(got, s.PortsText())
		}
	}
	if want := []string{"udp 4789,51820-51821", "tcp 179,5473"}; !slices.Equal(got, want) || !slices.Equal(p.Pods, f.Pods) {
		t.Errorf("got %q and the pod networks %v, want %q and %v", got, p.Pods, want, f.Pods)
	}
	if notes := strings.Join(p.Notes, " "); strings.Count(notes, "Calico's WireGuard and KubeSpan both use UDP port 51820") != 1 {
		t.Errorf("the notes are %q", notes)
	}
}
