package machineconfig

import (
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
)

// ExtensionSupport lists the parts of a machine config that extension services wait for.
type ExtensionSupport struct {
	Services []string // services with an ExtensionServiceConfig
	Modules  []string // kernel modules that the config loads
}

// ReadExtensionSupport returns the zero value if the config cannot be parsed.
func ReadExtensionSupport(config []byte) (p ExtensionSupport) {
	c, err := configloader.NewFromBytes(config)
	if err != nil {
		return p
	}
	for _, s := range c.ExtensionServiceConfigs() {
		p.Services = append(p.Services, s.Name())
	}
	for _, m := range c.KernelModuleConfigs() {
		p.Modules = append(p.Modules, m.Name())
	}
	return p
}
