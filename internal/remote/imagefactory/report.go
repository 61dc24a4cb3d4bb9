package imagefactory

import (
	"context"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/imager/quirks"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// CheckSupport reports which parts of a customization a Talos version lacks. It only contacts the factory for extensions and overlays.
func (c *Client) CheckSupport(ctx context.Context, custom fleet.Customization, version string) (client.SchematicReport, error) {
	r := client.SchematicReport{TalosVersion: versionTag(version)}
	if err := checkVersion(version); err != nil {
		return r, err
	}
	features := quirks.New(version)
	if custom.MachineConfig != "" && !features.SupportsEmbeddedConfig() {
		r.Missing = append(r.Missing, client.MissingPart{
			Kind: "feature", Name: "embeddedMachineConfiguration", Text: "embedded machine configs require Talos v1.12",
		})
	}

	if len(custom.Extensions) > 0 {
		offered, err := c.Extensions(ctx, version)
		if err != nil {
			return r, err
		}
		for _, name := range custom.Extensions {
			checkExtension(&r, name, offered)
		}
	}

	if custom.Overlay.Name == "" {
		return r, nil
	}
	if !features.SupportsOverlay() {
		r.Missing = append(r.Missing, client.MissingPart{
			Kind: "overlay", Name: custom.Overlay.Name, Text: "overlays require Talos v1.7",
		})
		return r, nil
	}

	offered, err := c.Overlays(ctx, version)
	if err != nil {
		return r, err
	}
	names := make([]string, 0, len(offered))
	for _, o := range offered {
		names = append(names, o.Name)
	}

	if !slices.Contains(names, custom.Overlay.Name) {
		r.Missing = append(r.Missing, client.MissingPart{
			Kind: "overlay", Name: custom.Overlay.Name, Nearest: fleet.SimilarWords(custom.Overlay.Name, names),
		})
	}
	return r, nil
}

func checkExtension(r *client.SchematicReport, name string, offered []client.Extension) {
	has := func(name string) bool {
		return name != "" && slices.ContainsFunc(offered, func(e client.Extension) bool { return e.Name == name })
	}
	newName := extensionAliases()[name]
	switch {
	case has(name):
		return
	case has(newName):
		r.Renamed = append(r.Renamed, client.RenamedExtension{From: name, To: newName})
		return
	}
	m := client.MissingPart{Kind: "extension", Name: name}
	for oldName, alias := range extensionAliases() {
		if alias == name && has(oldName) {
			m.Text, m.Nearest = "this version uses its old name", []string{oldName}
		}
	}
	if m.Nearest == nil {
		m.Nearest = similarExtensions(name, offered)
	}
	r.Missing = append(r.Missing, m)
}

// similarExtensions suggests offered extensions with a similar name. It compares the part after the slash, because all official
// extensions share a prefix.
func similarExtensions(name string, offered []client.Extension) []string {
	short := func(name string) string { return name[strings.LastIndex(name, "/")+1:] }
	full := map[string]string{}
	var names []string
	for _, e := range offered {
		full[short(e.Name)] = e.Name
		names = append(names, short(e.Name))
	}
	var all []string
	for _, n := range fleet.SimilarWords(short(name), names) {
		all = append(all, full[n])
	}
	if exact := full[short(name)]; exact != "" && exact != name { // same name under another prefix
		all = append([]string{exact}, all...)
	}
	return all
}

// extensionAliases maps old extension names to the new names that the factory resolves them to (image-factory v1.5.0
// internal/profile ExtensionNameAlias).
func extensionAliases() map[string]string {
	const prefix = "siderolabs/"
	all := map[string]string{}
	for oldName, newName := range map[string]string{
		"v4l-uvc":                        "v4l-uvc-drivers",
		"usb-modem":                      "usb-modem-drivers",
		"gasket":                         "gasket-driver",
		"talos-vmtoolsd":                 "vmtoolsd-guest-agent",
		"xe-guest-utilities":             "xen-guest-agent",
		"nvidia-container-toolkit":       "nvidia-container-toolkit-lts",
		"nvidia-open-gpu-kernel-modules": "nvidia-open-gpu-kernel-modules-lts",
		"nonfree-kmod-nvidia":            "nonfree-kmod-nvidia-lts",
		"nvidia-fabricmanager":           "nvidia-fabric-manager-lts",
		"i915-ucode":                     "i915",
		"amdgpu-firmware":                "amdgpu",
	} {
		all[prefix+oldName] = prefix + newName
	}
	return all
}

// UnsupportedError returns an error that lists what the report found missing, or nil if nothing is missing.
func UnsupportedError(action string, r client.SchematicReport) error {
	if len(r.Missing) == 0 {
		return nil
	}
	var texts, hints []string
	for _, m := range r.Missing {
		text := m.Kind + " " + m.Name
		if m.Text != "" {
			text += " (" + m.Text + ")"
		}
		texts = append(texts, text)
		if len(m.Nearest) > 0 {
			hints = append(hints, "instead of "+m.Name+" try "+strings.Join(m.Nearest, ", "))
		}
	}
	err := fleet.Errorf(fleet.Invalid, "%s: for Talos %s, the Image Factory has no %s", action, r.TalosVersion, strings.Join(texts, ", "))
	if len(hints) == 0 {
		return err.WithHint("list available extensions: %s", fleet.Command("schematic extensions", "", "--talos-version", r.TalosVersion))
	}
	return err.WithHint("%s", strings.Join(hints, "; "))
}
