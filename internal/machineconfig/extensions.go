package machineconfig

import (
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
)

// ExtensionSupport lists the parts of a machine config that extension services wait for.
type ExtensionSupport struct {
	Services []string // services with an ExtensionServiceConfig
	Modules  []string // kernel modules that the config loads
}

// ReadExtensionSupport returns the zero value if the config cannot be parsed.
func ReadExtensionSupport(config []byte) (support ExtensionSupport) {
	c, err := parse.Config(config)
	if err != nil {
		return support
	}
	for _, s := range c.ExtensionServiceConfigs() {
		support.Services = append(support.Services, s.Name())
	}
	for _, m := range c.KernelModuleConfigs() {
		support.Modules = append(support.Modules, m.Name())
	}
	return support
}
