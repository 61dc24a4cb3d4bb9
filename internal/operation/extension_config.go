package operation

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// checkServiceConfigs refuses an extension whose service would wait for an ExtensionServiceConfig that config lacks. Talos' boot
// waits for every service: the node would stay in the stage "booting", and reboot after 70 minutes (StartAllServices in Talos).
func (r *Runner) checkServiceConfigs(ctx context.Context, s fleet.Server, config []byte, all []fleet.Extension) error {
	for _, e := range all {
		for _, name := range e.RequiredConfigs {
			if !hasServiceConfig(config, name) {
				return r.missingServiceConfigError(ctx, s, e, name)
			}
		}
	}
	return nil
}

// CheckServiceConfigsKept refuses a new machine config that drops an ExtensionServiceConfig while an own extension of the node
// waits for it at every boot.
func (r *Runner) CheckServiceConfigsKept(ctx context.Context, s fleet.Server, previous, next []byte) error {
	dropped := slices.DeleteFunc(machineconfig.ReadExtensionSupport(previous).Services, func(name string) bool { return hasServiceConfig(next, name) })
	if len(dropped) == 0 {
		return nil
	}
	boot, err := r.BootInfo(ctx, s)
	if err != nil {
		return err
	}
	for _, id := range boot.OwnExtensions {
		e, err := r.Store.Extension(ctx, id)
		if err != nil && fleet.KindOf(err) != fleet.NotFound { // another manager may have installed it
			return err
		}
		for _, name := range e.RequiredConfigs {
			if slices.Contains(dropped, name) {
				return r.extensionError(ctx, s, e, "keep that document while the node runs the extension",
					"%s would never finish its next boot: the new machine config lacks the ExtensionServiceConfig %s, and extension %s waits for it", s.Name, name, e.Name)
			}
		}
	}
	return nil
}

func hasServiceConfig(config []byte, name string) bool {
	return slices.Contains(machineconfig.ReadExtensionSupport(config).Services, name)
}

func (r *Runner) missingServiceConfigError(ctx context.Context, s fleet.Server, e fleet.Extension, name string) error {
	c, err := r.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	refused := fleet.Errorf(fleet.Refused, "%s would never finish booting with extension %s: service ext-%s waits for an ExtensionServiceConfig named %s, which its machine config lacks",
		s.Name, e.Name, name, name).WithCause(fleet.Cause{Code: fleet.CodeImage})

	if rendered, err := r.Renderer.MachineConfig(ctx, s); s.IsNode() && err == nil && hasServiceConfig(rendered.YAML, name) {
		return refused.WithHint("the saved machine config has it. Apply it first: %s", fleet.Command("cluster apply", c.Name))
	}
	add := fleet.ServiceConfigCommand(c.Name, name)
	if !s.IsNode() {
		return refused.WithHint("add it first: %s", add)
	}
	return refused.WithHint("add it first: %s. Then: %s", add, fleet.Command("cluster apply", c.Name))
}
