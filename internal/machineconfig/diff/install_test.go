package diff_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// An installed node never reads its install section again, so it does not count as a difference.
func TestInstallSettingsOfANodeArePreserved(t *testing.T) {
	const (
		factory    = "factory.talos.dev/metal-installer/" + fleet.VanillaSchematic
		extensions = "factory.talos.dev/installer/ce4c980550dd2ab1b17bbf2b08801c7eb59418eafe8f279833297925d67c7515"
		hostname   = "\n---\napiVersion: v1alpha1\nkind: HostnameConfig\n"
	)
	field := func(install string) string { return "machine: {type: worker, install: " + install + "}" }
	document := func(image string) string {
		return "machine: {type: worker}\n---\napiVersion: v1alpha1\nkind: UnattendedInstallConfig\ninstaller: {image: '" + image + "'}\nprovisioning: {diskSelector: {match: disk.rotational}}"
	}
	for _, tc := range []struct {
		why, runs, made string
		differs         string // empty if nothing differs
	}{
		{"the installer of another time", field("{disk: /dev/sda, image: 'ghcr.io/siderolabs/installer:v1.11.2', wipe: false}"), field("{image: '" + factory + ":v1.11.6'}"), ""},
		{"ours knows the disk", field("{image: 'ghcr.io/siderolabs/installer:v1.11.2'}"), field("{diskSelector: {wwid: naa.5}, image: 'ghcr.io/siderolabs/installer:v1.11.2'}"), ""},
		{"the node says nothing", "machine: {type: worker}", field("{image: 'ghcr.io/siderolabs/installer:v1.11.2'}"), ""},
		{"the same extensions", field("{image: '" + extensions + ":v1.10.0'}"), field("{image: '" + strings.Replace(extensions, "installer", "metal-installer", 1) + ":v1.11.6'}"), ""},
		{"other extensions", field("{image: '" + extensions + ":v1.11.6'}"), field("{image: '" + factory + ":v1.11.6'}"), ""},
		{"somebody's own installer", field("{image: 'registry:5000/installer:v1.11.6'}"), field("{image: '" + factory + ":v1.11.6'}"), ""},
		{"kernel arguments", field("{disk: /dev/sda, extraKernelArgs: [a=1]}"), field("{extraKernelArgs: [a=2]}"), "machine.install.extraKernelArgs"},
		{"ours needs no document", document(factory + ":v1.14.0"), "machine: {type: worker}", ""},
		{"ours has one", "machine: {type: worker}", document(factory + ":v1.14.0"), ""},
		{"both have one", document(factory + ":v1.14.0"), strings.Replace(document(factory+":v1.14.1"), "disk.rotational", "system_disk", 1), ""},
		{"the node makes its own name", "machine: {type: worker}", "machine: {type: worker, network: {hostname: a}}", ""},
		{"Talos makes its name", "machine: {type: worker}" + hostname + "auto: stable", "machine: {type: worker}" + hostname + "auto: 'off'\nhostname: a", ""},
		{"it has its name from a field", "machine: {type: worker, network: {hostname: a}}", "machine: {type: worker}" + hostname + "auto: 'off'\nhostname: a", ""},
		{"it has another name", "machine: {type: worker, network: {hostname: b}}", "machine: {type: worker, network: {hostname: a}}", "machine.network.hostname"},
		{"a patch renames it", "machine: {type: worker}" + hostname + "auto: stable", "machine: {type: worker}" + hostname + "auto: 'off'\nhostname: b", "hostname: b"},
		{"with other extensions", document(factory + ":v1.14.0"), document(extensions + ":v1.14.0"), ""},
	} {
		got, err := diff.PreserveInstall([]byte(versionLine+tc.runs), []byte(versionLine+tc.made), "a")
		if err != nil {
			t.Fatal(tc.why, err)
		}
		d, err := diff.Compare([]byte(versionLine+tc.runs), got, nil)
		if text := diff.Format(d, nil); err != nil || d.Empty() != (tc.differs == "") || !strings.Contains(text, tc.differs) {
			t.Errorf("%s: %v\n%s", tc.why, err, text)
		}
	}
}
