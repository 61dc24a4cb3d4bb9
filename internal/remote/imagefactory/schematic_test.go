package imagefactory

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/siderolabs/image-factory/pkg/schematic"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
)

func fullCustomization() fleet.Customization {
	return fleet.Customization{
		Extensions: []string{"siderolabs/gvisor", "siderolabs/zfs"}, KernelArgs: []string{"a=b", "-console"},
		Meta:       []fleet.MetaValue{{Key: 10, Value: "addresses: []\n"}, {Key: 12, Value: "x"}},
		Overlay:    fleet.Overlay{Name: "rpi_generic", Image: "siderolabs/sbc-raspberrypi", Options: map[string]any{"configTxt": "a"}},
		Bootloader: "sd-boot", SecureBoot: fleet.SecureBoot{WellKnownCertificates: true, EnrollKeys: "force"}, SectorSize: 4096, MachineConfig: "kind: HostnameConfig\n",
	}
}

func TestASchematicRoundTrips(t *testing.T) {
	for _, want := range []fleet.Customization{{}, fullCustomization()} {
		text, err := FormatSchematic(want)
		if err != nil {
			t.Fatal(err)
		}
		got, err := ParseSchematic(text)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
	if id, err := publicFactoryClient(t).SchematicID(mustFormatSchematic(t, fleet.Customization{Bootloader: "auto"})); err != nil || id != fleet.VanillaSchematic {
		t.Errorf("the boot loader that is chosen anyway: %s, %v", id, err)
	}
	if _, err := FormatSchematic(fleet.Customization{Bootloader: "lilo"}); fleet.KindOf(err) != fleet.Invalid {
		t.Error(err)
	}
}

func mustFormatSchematic(t *testing.T, c fleet.Customization) string {
	t.Helper()
	text, err := FormatSchematic(c)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// For the fields that the factory's module knows, it must compute the same ID.
func TestTheIDIsTheFactorys(t *testing.T) {
	old := fullCustomization()
	old.SecureBoot.EnrollKeys, old.SectorSize, old.MachineConfig = "", 0, ""
	text := mustFormatSchematic(t, old)
	theirs, err := schematic.Unmarshal([]byte(text))
	if err != nil {
		t.Fatal(err)
	}

	want, err := theirs.ID()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := publicFactoryClient(t).SchematicID("# written by hand\n" + text); err != nil || got != want {
		t.Errorf("got %s, want %s, %v", got, want, err)
	}

	c, _ := startFactory(t, factory.Options{})
	all := fullCustomization()
	id, err := c.CreateSchematic(t.Context(), mustFormatSchematic(t, all))
	if err != nil {
		t.Fatal(err)
	}

	back, err := c.Schematic(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := ParseSchematic(back); err != nil || cmp.Diff(all, got) != "" {
		t.Errorf("read back as %s, %v", back, err)
	}
}

// The IDs come from the tests of pkg/schematic in image-factory v1.5.0. The last two were computed with that package.
func TestIDsMatchTheFactorysTestVectors(t *testing.T) {
	c, _ := startFactory(t, factory.Options{})
	for text, want := range map[string]string{
		"customization: {extraKernelArgs: [noapic, nolapic]}":                                  "9cba8e32753f91a16c1837ab8abf356af021706ef284aef07380780177d9a06c",
		"customization: {meta: [{key: 10, value: foo}]}":                                       "d308a2a5ee2277bed5fbaa104fcbc8d59122abfa737df987a95b4ca763459a7f",
		"customization: {secureboot: {includeWellKnownCertificates: true}}":                    "fa8e05f142a851d3ee568eb0a8e5841eaf6b0ebc8df9a63df16ac5ed2c04f3e6",
		"customization: {diskImage: {sectorSize: 4096}}":                                       "92833e9ddd9bb9e11b2464fa5525429f01866306d52ebd882ee08d7918f6d1ea",
		"overlay: {name: rpi_generic, image: siderolabs/sbc-raspberrypi}":                      "ee21ef4a5ef808a9b7484cc0dda0f25075021691c8c09a276591eedb638ea1f9",
		"customization: {secureboot: {includeWellKnownCertificates: true, enrollKeys: force}}": "51e6baa0e88e8c3517231638007ba433f3fdde58a21c303221928f4cd7796036",
		`
customization:
  diskImage: {sectorSize: 4096}
  secureboot: {includeWellKnownCertificates: true, enrollKeys: manual}
  bootloader: sd-boot
  systemExtensions: {officialExtensions: [siderolabs/zfs]}
  meta: [{value: x, key: 12}]
  extraKernelArgs: [quiet]
  embeddedMachineConfiguration: "kind: HostnameConfig\n"
overlay: {options: {b: 1, a: x}, name: rpi_generic, image: siderolabs/sbc-raspberrypi}
`: "88609ace15bde7362ae44e68b64896cc6580408495cd8260edbd658af6dbbad8",
	} {
		if got, err := c.CreateSchematic(t.Context(), text); err != nil || got != want {
			t.Errorf("%s: got %s, want %s, %v", text, got, want, err)
		}
	}
}

func TestUnusableValuesAreRejected(t *testing.T) {
	for _, c := range []struct{ why, yaml, want, hint string }{
		{"a misspelt field", "customization:\n  kernelArgs: [a]\n", "line 2: unknown field kernelArgs", "extraKernelArgs"},
		{"another misspelt field", "customization:\n  systemExtentions: {}\n", "line 2: unknown field systemExtentions", "systemExtensions"},
		{"a field of nowhere", "customization:\n  zzz: 1\n", "unknown field zzz", "docs.siderolabs.com"},
		{"an owner", "owner: me\n", "owner", "remove it"},
		{"two arguments in one", "customization: {extraKernelArgs: ['quiet splash']}", `"quiet splash" is several arguments`, "a separate item"},
		{"an open quote", `customization: {extraKernelArgs: ['a="b c']}`, "has an unclosed quote", "close it"},
		{"no argument", "customization: {extraKernelArgs: ['-']}", "extraKernelArgs[0]: must not be empty", "remove it"},
		{"a line break", `customization: {extraKernelArgs: ["a\nb"]}`, "several arguments", "a separate item"},
		{"an extension without its folder", "customization: {systemExtensions: {officialExtensions: [gvisor]}}", `"gvisor" is not a valid extension name`, "siderolabs/gvisor"},
		{"an extension with a version", "customization: {systemExtensions: {officialExtensions: ['siderolabs/gvisor:v1']}}", "is not a valid extension name", "without a version"},
		{"an extension twice", "customization: {systemExtensions: {officialExtensions: [siderolabs/zfs, siderolabs/zfs]}}", "siderolabs/zfs is listed twice", "remove one"},
		{"META without a key", "customization: {meta: [{value: x}]}", "META has no key 0", "0xc to 0xe"},
		{"META twice", "customization: {meta: [{key: 12, value: x}, {key: 12, value: y}]}", "key 0xc is listed twice", "remove one"},
		{"keys that enrol how", "customization: {secureboot: {enrollKeys: always}}", `enrollKeys "always"`, "force"},
		{"odd sectors", "customization: {diskImage: {sectorSize: 1000}}", "sectorSize 1000", "4096"},
		{"the overlay has no name", "overlay: {image: x}\ncustomization: {}", "the overlay has no name", "rpi_generic"},
	} {
		err := publicFactoryClient(t).ValidateSchematic(c.yaml)
		if fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), c.want) || !strings.Contains(fleet.HintOf(err), c.hint) {
			t.Errorf("%s: %v (%s)", c.why, err, fleet.HintOf(err))
		}
	}
}
