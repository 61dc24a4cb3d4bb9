package fleet

import "testing"

func TestCompareImage(t *testing.T) {
	const hello1, hello2 = "hello.1111111111111111", "hello.2222222222222222"
	gpu := WantedImage{SchematicName: "gpu", PlainSchematic: "g", Extensions: []string{"siderolabs/iscsi-tools", "siderolabs/nvidia"}}
	iscsi := &NodeImage{Schematic: "i", PlainSchematic: "i", Extensions: []string{"siderolabs/iscsi-tools"}}
	for _, c := range []struct {
		reason string
		seen   *NodeImage
		wanted WantedImage
		want   string
	}{
		{"never seen", nil, WantedImage{PlainSchematic: "g", OwnExtensions: []string{hello1}}, ""},
		{"only the install's argument differs", &NodeImage{Schematic: "x", PlainSchematic: "g"}, gpu, ""},
		{"the factory has not answered", &NodeImage{Schematic: "x"}, gpu, ""},
		{"the settings name no schematic", iscsi, WantedImage{}, ""},
		{"not from the factory, and nothing is wanted", &NodeImage{}, WantedImage{SchematicName: "empty", PlainSchematic: VanillaSchematic}, ""},
		{"not from the factory", &NodeImage{}, gpu, "lacks schematic gpu (iscsi-tools, nvidia)"},
		{"an official extension is missing", iscsi, gpu, "lacks schematic gpu (nvidia)"},
		{"one too many", iscsi, WantedImage{SchematicName: "empty", PlainSchematic: VanillaSchematic}, "runs a schematic other than empty"},
		{"a config's installer replaces the schematic", &NodeImage{}, WantedImage{PlainSchematic: "g", Installer: "r.example:5000/a:v1.14.1"}, ""},
		{"it may be a mirror of the factory's image", iscsi, WantedImage{Installer: "r.example:5000/a:v1.14.1"}, ""},
		{"built by a user", &NodeImage{Custom: true}, gpu, ""},
		{"we installed a user's image", &NodeImage{Installer: "r/a:v1.14.1"}, gpu, ""},
		{"we installed the official image", &NodeImage{Installer: officialInstaller + ":v1.14.1"}, gpu, "lacks schematic gpu (iscsi-tools, nvidia)"},
		{"the official installer is the vanilla schematic", &NodeImage{Schematic: "x", PlainSchematic: VanillaSchematic, Installer: "r/" + VanillaSchematic}, WantedImage{Installer: officialInstaller + ":v1.14.1"}, ""},
		{"the official installer has no extensions", iscsi, WantedImage{Installer: officialInstaller + ":v1.14.1"}, "runs an image other than " + officialInstaller},
		{"we installed the config's image", &NodeImage{Schematic: "i", Installer: "r/a:v1.13.0"}, WantedImage{Installer: "r/a:v1.14.1"}, ""},
		{"we installed another", &NodeImage{Installer: "r/b:v1.14.1"}, WantedImage{Installer: "r/a:v1.14.1"}, "runs an image other than r/a"},
		{"the config names a factory image", &NodeImage{Schematic: "x", PlainSchematic: VanillaSchematic}, WantedImage{Installer: "r/" + VanillaSchematic + ":v1.14.1"}, ""},
		{"an own extension was lost", iscsi, WantedImage{OwnExtensions: []string{hello1}}, "lacks extension hello"},
		{"other files", &NodeImage{OwnExtensions: []string{hello1}}, WantedImage{OwnExtensions: []string{hello2}}, "runs a different version of extension hello"},
		{"an own extension was removed", &NodeImage{OwnExtensions: []string{hello1}}, WantedImage{}, "still runs extension hello"},
	} {
		d := CompareImage(c.seen, c.wanted)
		if got := d.Summary(); got != c.want || d.IsZero() != (c.want == "") {
			t.Errorf("%s: got %q (zero: %t), want %q", c.reason, got, d.IsZero(), c.want)
		}
	}
}
