package talosnode

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	blockconfig "github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// volumeSpec is a volume other than STATE that a config requests.
type volumeSpec struct {
	block.PartitionSpec

	id        string // EPHEMERAL, u-data, /dev/sdb-1
	wave      int
	selector  cel.Expression // zero: the system disk
	wholeDisk bool
	raw       bool   // gets no file system
	device    string // for a partition from machine.disks
	index     int    // its partition number, from 1
}

// volumeSpecs returns a config's volumes in the order in which Talos creates them. Source: talos
// controllers/block/user_disk_config.go, controllers/block/internal/volumes/volumeconfig and
// controllers/cri/image_cache_config.go.
func volumeSpecs(cfg config.Config) []volumeSpec {
	all := slices.Concat(systemVolumes(cfg), userVolumes(cfg))
	for _, d := range cfg.Machine().Disks() {
		for i, p := range d.Partitions() {
			all = append(all, volumeSpec{
				id: fmt.Sprintf("%s-%d", d.Device(), i+1), wave: block.WaveLegacyUserDisks + i, device: d.Device(), index: i + 1,
				// Real ones have no label, but package world finds partitions by label.
				PartitionSpec: block.PartitionSpec{Label: fmt.Sprintf("data-%d", i+1), MinSize: p.Size(), MaxSize: p.Size()},
			})
		}
	}

	// Source: CompareVolumeConfigs in controllers/block/internal/volumes/volumes.go.
	grows := map[bool]int{true: 1}
	slices.SortFunc(all, func(a, b volumeSpec) int {
		return cmp.Or(cmp.Compare(a.wave, b.wave), cmp.Compare(grows[a.Grow], grows[b.Grow]),
			cmp.Compare(cmp.Or(a.MaxSize, math.MaxUint64), cmp.Or(b.MaxSize, math.MaxUint64)), cmp.Compare(a.id, b.id))
	})
	return all
}

func systemVolumes(cfg config.Config) (all []volumeSpec) {
	for _, id := range append([]string{ephemeralLabel}, config.PromotableSystemVolumeNames...) {
		v, _ := cfg.Volumes().ByName(id)
		if p := v.Provisioning(); id == ephemeralLabel || blockconfig.ProvisioningRequested(p) {
			d := newVolumeSpec(id, block.WaveSystemDisk, p, 2<<30)
			d.Grow = p.Grow().ValueOr(id == ephemeralLabel)
			all = append(all, d)
		}
	}

	v, ok := cfg.Volumes().ByName(constants.ImageCachePartitionLabel)
	if cache := cfg.ImageCacheConfig(); ok && cache != nil && cache.LocalEnabled() {
		d := newVolumeSpec(v.Name(), block.WaveSystemDisk, v.Provisioning(), 500<<20)
		d.MaxSize, d.RelativeMaxSize, d.NegativeMaxSize = v.Provisioning().MaxSize().ValueOr(1<<30), 0, false
		all = append(all, d)
	}
	return all
}

func userVolumes(cfg config.Config) (all []volumeSpec) {
	const defaultMinSize = 100 << 20
	for _, v := range cfg.UserVolumeConfigs() {
		d := newVolumeSpec(constants.UserVolumePrefix+v.Name(), block.WaveUserVolumes, v.Provisioning(), defaultMinSize)
		if v.Type().ValueOrZero() == block.VolumeTypeDisk {
			d.wholeDisk, d.Grow = true, true
		}
		if v.Type().ValueOrZero() != block.VolumeTypeDirectory {
			all = append(all, d)
		}
	}
	for _, v := range cfg.RawVolumeConfigs() {
		d := newVolumeSpec(constants.RawVolumePrefix+v.Name(), block.WaveUserVolumes, v.Provisioning(), defaultMinSize)
		d.raw, d.NegativeMaxSize = true, false // Talos drops the sign for raw volumes
		all = append(all, d)
	}
	for _, v := range cfg.SwapVolumeConfigs() {
		all = append(all, newVolumeSpec(constants.SwapVolumePrefix+v.Name(), block.WaveUserVolumes, v.Provisioning(), defaultMinSize))
	}
	return all
}

func newVolumeSpec(id string, wave int, p config.VolumeProvisioningConfig, defaultMinSize uint64) volumeSpec {
	return volumeSpec{id: id, wave: wave, selector: p.DiskSelector().ValueOrZero(), PartitionSpec: block.PartitionSpec{
		Label: id, MinSize: p.MinSize().ValueOr(defaultMinSize), Grow: p.Grow().ValueOrZero(),
		MaxSize: p.MaxSize().ValueOrZero(), RelativeMaxSize: p.RelativeMaxSize().ValueOrZero(), NegativeMaxSize: p.MaxSizeNegative(),
	}}
}
