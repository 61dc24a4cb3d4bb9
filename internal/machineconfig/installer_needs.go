package machineconfig

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// HasTPMKey reports whether a machine config encrypts a volume with a key in the TPM. Such a key needs a signed image.
func HasTPMKey(machineConfig []byte) (bool, error) {
	c, err := loadConfig(machineConfig)
	if err != nil {
		return false, err
	}
	var all []config.EncryptionConfig
	if m := c.Machine(); m != nil {
		all = append(all, m.SystemDiskEncryption().Get(constants.StatePartitionLabel), m.SystemDiskEncryption().Get(constants.EphemeralPartitionLabel))
	}
	for _, doc := range c.Documents() {
		if volume, ok := doc.(interface {
			Encryption() config.EncryptionConfig
		}); ok {
			all = append(all, volume.Encryption())
		}
	}
	return slices.ContainsFunc(all, func(e config.EncryptionConfig) bool {
		return e != nil && slices.ContainsFunc(e.Keys(), func(k config.EncryptionKey) bool { return k.TPM() != nil })
	}), nil
}

// HasRegistryMirror reports whether a machine config has a mirror for exactly this registry.
func HasRegistryMirror(machineConfig []byte, registry string) (bool, error) {
	c, err := loadConfig(machineConfig)
	if err != nil {
		return false, err
	}
	return c.RegistryMirrorConfigs()[registry] != nil, nil
}

// InstallKernelArgs returns machine.install.extraKernelArgs.
func InstallKernelArgs(machineConfig []byte) ([]string, error) {
	c, err := loadConfig(machineConfig)
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 configs from before Talos 1.14 have it
	if raw := c.RawV1Alpha1(); raw != nil && raw.MachineConfig != nil && raw.MachineConfig.MachineInstall != nil {
		//lint:ignore SA1019 as above
		return raw.MachineConfig.MachineInstall.InstallExtraKernelArgs, nil
	}
	return nil, nil
}

// HasInstallExtensions reports whether a machine config has machine.install.extensions.
func HasInstallExtensions(machineConfig []byte) (bool, error) {
	c, err := loadConfig(machineConfig)
	if err != nil {
		return false, err
	}
	raw := c.RawV1Alpha1()
	//lint:ignore SA1019 configs from before Talos 1.10 have it
	return raw != nil && raw.MachineConfig != nil && raw.MachineConfig.MachineInstall != nil && len(raw.MachineConfig.MachineInstall.InstallExtensions) > 0, nil
}
