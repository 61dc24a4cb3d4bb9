package talosnode

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/extensions/services"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// The boot waits for the services of extensions as for any other. So a service that never starts keeps the node in the stage
// "booting" until bootTimeout, and then the node reboots. These services have no health check: one that
// crashes after its start does not delay the boot. Source: talos StartAllServices and services.Extension.

// officialServices names the service of each official extension that has one here. They start without a config.
var officialServices = map[string]string{
	"iscsi-tools": "iscsid", "qemu-guest-agent": "qemu-guest-agent", "vmtoolsd-guest-agent": "talos-vmtoolsd", "hello-world-service": "hello-world",
	"tailscale": "tailscale", "nut-client": "nut-client", "newt": "newt", "cloudflared": "cloudflared", "zerotier": "zerotier", "netbird": "netbird",
}

// extensionServices returns the services of the installed extensions. Of two with the same name, the first counts.
func (n *node) extensionServices() (list []serviceDef) {
	add := func(s world.ExtensionService) {
		if !slices.ContainsFunc(list, func(d serviceDef) bool { return d.id == "ext-"+s.Name }) {
			list = append(list, n.extensionService(s))
		}
	}
	for _, e := range n.bootInfo.OwnExtensions {
		for _, s := range e.Services {
			add(s)
		}
	}
	for _, layer := range n.bootInfo.Layers()[:len(n.bootInfo.Extensions)] {
		if name, ok := officialServices[layer.Metadata.Name]; ok {
			add(world.ExtensionService{Name: name, Entrypoint: "/usr/local/bin/" + name})
		}
	}
	return list
}

func (n *node) extensionService(s world.ExtensionService) serviceDef {
	id := "ext-" + s.Name
	return serviceDef{
		id: id, isProcess: true, controllable: true, noHealthCheck: true, startMessage: containerStartMessage(id),
		waitMessage: `Waiting for service "containerd" to be "up"`,
		wait: func(ctx context.Context, report func(string)) bool {
			return n.waitForDependencies(ctx, s, report)
		},
		work: func(ctx context.Context) {
			n.log(id, "%s started", s.Entrypoint)
			for ctx.Err() == nil && n.machine.CurrentFaults().CrashingService == id {
				n.services.crashOnce(ctx, id, s.Entrypoint+" started")
			}
		},
	}
}

func (n *node) waitForDependencies(ctx context.Context, s world.ExtensionService, report func(string)) bool {
	reported := ""
	return n.services.waitUntil(ctx, func() bool {
		var unmet []string
		for _, d := range s.Depends {
			if text := n.unmetDependency(s.Name, d); text != "" {
				unmet = append(unmet, text)
			}
		}
		if text := strings.Join(unmet, ", "); text != "" && text != reported {
			reported = text
			report("Waiting for " + text)
		}
		return len(unmet) == 0
	})
}

// unmetDependency describes a dependency in Talos' words, or returns "" if it is met. Files, the network and the time always are.
func (n *node) unmetDependency(name string, d services.Dependency) string {
	switch {
	case d.Service != "" && !n.services.isUp(d.Service):
		return fmt.Sprintf(`service %q to be "up"`, d.Service)
	case d.Configuration && serviceConfigs(n.config())[name] == nil:
		return "extension service config"
	}
	return ""
}

// serviceConfigs returns the ExtensionServiceConfig documents by name.
func serviceConfigs(cfg config.Provider) map[string]any {
	if cfg == nil {
		return nil
	}
	documents := map[string]any{}
	for _, d := range cfg.ExtensionServiceConfigs() {
		documents[d.Name()] = d
	}
	return documents
}

// reconfigureExtensions restarts the services whose document changed or was removed. A first document only ends the wait of a
// service; it does not restart a running one (talos ExtensionServiceController).
func (n *node) reconfigureExtensions(old, next config.Provider) {
	before, after := serviceConfigs(old), serviceConfigs(next)
	if len(before) == 0 && len(after) == 0 {
		return
	}
	for _, d := range n.extensionServices() {
		name := strings.TrimPrefix(d.id, "ext-")
		if _, loaded := n.services.snapshot(d.id); !loaded || reflect.DeepEqual(before[name], after[name]) {
			continue
		}
		if before[name] != nil {
			n.services.stop(n.ctx, d.id)
		}
		n.services.start(d)
	}
	n.services.wakeWaiters()
}
