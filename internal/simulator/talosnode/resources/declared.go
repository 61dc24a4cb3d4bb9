package resources

import (
	"cmp"
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// Declaration is a partition that a config asks for, beside STATE and EPHEMERAL.
type Declaration struct {
	ID           string // of its volume: ETCD, s-swap, /dev/sdb-1
	Label        string // of its partition
	Size         int64  // 0: the rest of the disk
	Device       string // its disk, if machine.disks names one; else Provisioning selects it
	Provisioning config.VolumeProvisioningConfig
}

// Declared lists the partitions of ETCD, of swap and of machine.disks. Source: talos controllers/block/user_disk_config.go and
// internal/volumes/volumeconfig.
func Declared(cfg config.Config) (all []Declaration) {
	if cfg == nil || cfg.Machine() == nil {
		return nil
	}
	selected := func(id string, p config.VolumeProvisioningConfig) Declaration {
		size := cmp.Or(p.MaxSize().ValueOrZero(), p.MinSize().ValueOrZero(), 1<<30)
		return Declaration{ID: id, Label: id, Size: int64(size), Provisioning: p}
	}

	if v, ok := cfg.Volumes().ByName(constants.EtcdDataVolumeID); ok {
		p := v.Provisioning()
		if p.DiskSelector().IsPresent() || p.MinSize().IsPresent() || p.MaxSize().IsPresent() {
			all = append(all, selected(v.Name(), p))
		}
	}
	for _, v := range cfg.SwapVolumeConfigs() {
		all = append(all, selected(constants.SwapVolumePrefix+v.Name(), v.Provisioning()))
	}
	for _, d := range cfg.Machine().Disks() {
		for i, p := range d.Partitions() {
			// Real ones have no label, but the world finds partitions by theirs.
			all = append(all, Declaration{ID: fmt.Sprintf("%s-%d", d.Device(), i+1), Label: fmt.Sprintf("data-%d", i+1), Size: int64(p.Size()), Device: d.Device()})
		}
	}
	return all
}
