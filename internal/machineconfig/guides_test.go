package machineconfig

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// When an example from the guides is rejected, following the hint gives a working patch.
func TestHintsForTheGuidesWorkAsWritten(t *testing.T) {
	for _, tc := range []struct{ why, patch, want string }{
		{"a virtual address", "- op: add\n  path: /machine/network/interfaces/0/vip\n  value: {ip: 192.168.10.50}\n", "interfaces: [{interface: eth0, vip: {ip: 192.168.10.50}}]"},
		{"one more interface", "- op: add\n  path: /machine/network/interfaces/-\n  value: {interface: eth1, dhcp: true}\n", "interfaces: [{interface: eth1, dhcp: true}]"},
	} {
		in := newInput(t, "v1.13.9", "v1.36.3", fleet.ControlPlane, Patch{`config prod, patch "all"`, tc.patch})
		_, err := Render(in)
		_, merge, found := strings.Cut(fleet.HintOf(err), "creates missing fields: ")
		if !found || !strings.Contains(merge, tc.want) {
			t.Errorf("%s: %v (%s)", tc.why, err, fleet.HintOf(err))
			continue
		}
		in.Patches[0].Text = merge
		if text, err := Render(in); err != nil || !strings.Contains(string(text), "interface: eth") {
			t.Errorf("%s: %s: %v", tc.why, merge, err)
		}
	}
	for _, dots := range []string{"machine:\n  ...\n  sysctls: {a: b}\n", "machine:\n  sysctls: {a: b}\n  …\n"} {
		in := newInput(t, "v1.13.9", "v1.36.3", fleet.Worker, Patch{`config prod, patch "all"`, dots})
		expectError(t, "the line of what is left out", in, "is a placeholder for omitted lines", "remove line")
	}
}

func TestAPatchOfCommentsChangesNothing(t *testing.T) {
	config, err := Render(newInput(t, "v1.14.1", "v1.37.0", fleet.Worker, Patch{"empty", "# nothing for this node yet\n---\n"}))
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", "# nothing for this node yet\n---\n"} {
		if out, err := PatchFile(config, []Patch{{"p.yaml", text}}); err != nil || string(out) != string(config) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
