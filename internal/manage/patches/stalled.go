package patches

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
)

// An extension service that waits for something that never comes stops Talos from finishing its boot, and Talos reboots after 70
// minutes (https://github.com/siderolabs/talos/issues/14373, while it is open). The `depends` section of each service in
// siderolabs/extensions lists what it waits for.

// extensionsNeedingConfig lists the extensions whose service waits for an ExtensionServiceConfig of the same name.
var extensionsNeedingConfig = []string{"bird2", "cloudflared", "lldpd", "nebula", "netbird", "newt", "nut-client", "tailscale", "zerotier"}

// extensionModules maps extensions to the kernel module that their service waits for. Nothing loads it automatically.
var extensionModules = map[string]string{
	"zfs":                      "zfs",
	"nvidia-container-toolkit": "nvidia", "nvidia-container-toolkit-lts": "nvidia", "nvidia-container-toolkit-production": "nvidia",
	"nvidia-fabricmanager": "nvidia", "nvidia-fabricmanager-lts": "nvidia", "nvidia-fabricmanager-production": "nvidia",
}

// StalledService describes an extension service that would wait forever, and how to fix that.
type StalledService struct{ Text, Hint string }

// FindStalledServices returns the extension services that would wait forever on an assigned server.
func (r *Renderer) FindStalledServices(ctx context.Context, s fleet.Server) (all []StalledService) {
	cfg, err := r.MachineConfig(ctx, s)
	if err != nil || cfg.Schematic.YAML == "" {
		return nil // the install reports this error itself
	}
	c, err := imagefactory.ParseSchematic(cfg.Schematic.YAML)
	if err != nil || len(c.Extensions) == 0 {
		return nil
	}

	support := machineconfig.ReadExtensionSupport(cfg.YAML)
	for _, extension := range c.Extensions {
		name := path.Base(extension)
		addStalled := func(what, hint string, args ...any) {
			all = append(all, StalledService{
				Text: fmt.Sprintf("the service of extension %s waits for %s: Talos never finishes booting, and reboots after 70 minutes", extension, what),
				Hint: fmt.Sprintf(hint, args...),
			})
		}
		if device := missingVirtualDevice(name, s); device != "" {
			addStalled(device, "remove it from this server's schematic: talos-manager server assign %s --schematic NAME", s.Ref())
		}
		if slices.Contains(extensionsNeedingConfig, name) && !slices.Contains(support.Services, name) {
			addStalled("its configuration", "add a patch with apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: %s, and its environment or configFiles", name)
		}
		if module := extensionModules[name]; module != "" && !slices.Contains(support.Modules, module) {
			addStalled("kernel module "+module+", which nothing loads",
				"load it: talos-manager patch add server/%s %s 'machine: {kernel: {modules: [{name: %s}]}}'", s.Ref(), module, module)
		}
	}

	return all
}

// missingVirtualDevice describes the virtual machine device that an extension waits for, or returns "" if the server may have
// it. A manually added server may be a virtual machine; its facts show that once it has been inspected.
func missingVirtualDevice(extension string, s fleet.Server) string {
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
