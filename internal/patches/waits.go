package patches

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/imagefactory"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// A service of an extension that waits for something that never comes keeps Talos from ending its boot, and after 70 minutes Talos
// reboots, as long as https://github.com/siderolabs/talos/issues/14373 is open. What they wait for stands in `depends` of their services in
// siderolabs/extensions.

// configured are the extensions whose service waits for an ExtensionServiceConfig of its name.
var configured = []string{"bird2", "cloudflared", "lldpd", "nebula", "netbird", "newt", "nut-client", "tailscale", "zerotier"}

// driven are the extensions whose service waits for a module of the kernel, which nothing loads by itself.
var driven = map[string]string{
	"zfs":                      "zfs",
	"nvidia-container-toolkit": "nvidia", "nvidia-container-toolkit-lts": "nvidia", "nvidia-container-toolkit-production": "nvidia",
	"nvidia-fabricmanager": "nvidia", "nvidia-fabricmanager-lts": "nvidia", "nvidia-fabricmanager-production": "nvidia",
}

// Waiting is a service that would wait for ever, and what to do about it.
type Waiting struct{ Text, Hint string }

// Waits says which services of extensions would wait for ever on an assigned server, and what to do.
func (r *Renderer) Waits(ctx context.Context, s fleet.Server) (all []Waiting) {
	made, err := r.MachineConfig(ctx, s)
	if err != nil || made.Schematic.YAML == "" {
		return nil // an install says why itself
	}
	c, err := imagefactory.ParseSchematic(made.Schematic.YAML)
	if err != nil || len(c.Extensions) == 0 {
		return nil
	}

	has := machineconfig.ReadExtensionSupport(made.YAML)
	for _, extension := range c.Extensions {
		name := path.Base(extension)
		never := func(what, hint string, args ...any) {
			all = append(all, Waiting{
				Text: fmt.Sprintf("the service of extension %s waits for %s: Talos never ends its boot, and reboots after 70 minutes", extension, what),
				Hint: fmt.Sprintf(hint, args...),
			})
		}
		if device := deviceOf(name, s); device != "" {
			never(device, "leave it out of the schematic of this server: talos-manager server assign %s --schematic NAME", s.Name)
		}
		if slices.Contains(configured, name) && !slices.Contains(has.Services, name) {
			never("its configuration", "add a patch with apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: %s, and its environment or configFiles", name)
		}
		if module := driven[name]; module != "" && !slices.Contains(has.Modules, module) {
			never("module "+module+" of the kernel, which nothing loads",
				"have it loaded: talos-manager patch add server/%s %s 'machine: {kernel: {modules: [{name: %s}]}}'", s.Name, module, module)
		}
	}

	return all
}

// deviceOf is a device of virtual machines that an extension's service waits for, if the server has none. Servers that were added
// by hand may be virtual machines: they say so once they were looked at.
func deviceOf(extension string, s fleet.Server) string {
	switch extension {
	case "qemu-guest-agent":
		virtual := s.Provider == fleet.HetznerCloud || s.Provider == fleet.Manual && (s.Facts.At.IsZero() || strings.Contains(s.Facts.Manufacturer, "QEMU"))
		if !virtual {
			return "/dev/virtio-ports/org.qemu.guest_agent.0, which only virtual machines have"
		}
	case "hyperv-guest-agent":
		if s.Provider != fleet.Manual || !s.Facts.At.IsZero() && !strings.Contains(s.Facts.Manufacturer, "Microsoft") {
			return "/dev/vmbus/hv_kvp, which only Hyper-V has"
		}
	}
	return ""
}
