package machineconfig

//lint:file-ignore SA1019 machine.disks is deprecated, and still in use

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	blockconfig "github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

const (
	mib = 1 << 20
	gib = 1 << 30

	ephemeralLabel     = constants.EphemeralPartitionLabel
	systemDiskSelector = "system_disk"
)

// volume is a partition or whole disk that a config requests.
type volume struct {
	block.PartitionSpec

	name            string // for messages, such as "RawVolumeConfig blocks"
	selector        string
	wave            int
	blocksBoot      bool
	wholeDisk       bool
	partitionNumber int // 1-based, for machine.disks; other volumes are found by label
}

// requestedVolumes returns the volumes of a config in the order in which Talos creates them. Source: CompareVolumeConfigs and
// volumeconfig in talos internal/app/machined/pkg/controllers/block/internal/volumes.
func requestedVolumes(c config.Config) []volume {
	all := slices.Concat(systemVolumes(c), userVolumes(c), machineDiskVolumes(c))
	growRank := func(v volume) int {
		if v.Grow {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(all, func(a, b volume) int {
		return cmp.Or(cmp.Compare(a.wave, b.wave), cmp.Compare(growRank(a), growRank(b)),
			cmp.Compare(cmp.Or(a.MaxSize, math.MaxUint64), cmp.Or(b.MaxSize, math.MaxUint64)), cmp.Compare(a.Label, b.Label))
	})
	return all
}

func newVolume(name, label string, wave int, p config.VolumeProvisioningConfig, minSize uint64) volume {
	v := volume{name: name, selector: systemDiskSelector, wave: wave, PartitionSpec: block.PartitionSpec{
		Label: label, MinSize: p.MinSize().ValueOr(minSize), Grow: p.Grow().ValueOr(label == ephemeralLabel),
		MaxSize: p.MaxSize().ValueOrZero(), RelativeMaxSize: p.RelativeMaxSize().ValueOrZero(), NegativeMaxSize: p.MaxSizeNegative(),
	}}
	if selector, ok := p.DiskSelector().Get(); ok {
		v.selector = selector.String()
	}
	return v
}

func systemVolumes(c config.Config) (all []volume) {
	for _, label := range append([]string{ephemeralLabel}, config.PromotableSystemVolumeNames...) {
		doc, _ := c.Volumes().ByName(label)
		if label == ephemeralLabel || blockconfig.ProvisioningRequested(doc.Provisioning()) {
			v := newVolume(label, label, block.WaveSystemDisk, doc.Provisioning(), 2*gib)
			v.blocksBoot = label != constants.EtcdDataVolumeID || c.Machine().Type().IsControlPlane()
			all = append(all, v)
		}
	}

	// Source: talos internal/app/machined/pkg/controllers/cri/image_cache_config.go.
	doc, declared := c.Volumes().ByName(constants.ImageCachePartitionLabel)
	if cache := c.ImageCacheConfig(); declared && cache != nil && cache.LocalEnabled() {
		v := newVolume(doc.Name(), doc.Name(), block.WaveSystemDisk, doc.Provisioning(), 500*mib)
		v.MaxSize, v.RelativeMaxSize, v.NegativeMaxSize = doc.Provisioning().MaxSize().ValueOr(gib), 0, false
		all = append(all, v)
	}
	return all
}

func userVolumes(c config.Config) (all []volume) {
	add := func(kind, prefix, name string, p config.VolumeProvisioningConfig) *volume {
		all = append(all, newVolume(kind+" "+name, prefix+name, block.WaveUserVolumes, p, 100*mib))
		return &all[len(all)-1]
	}
	for _, doc := range c.UserVolumeConfigs() {
		if kind := doc.Type().ValueOrZero(); kind != block.VolumeTypeDirectory {
			v := add(blockconfig.UserVolumeConfigKind, constants.UserVolumePrefix, doc.Name(), doc.Provisioning())
			v.wholeDisk = kind == block.VolumeTypeDisk
			v.Grow = v.Grow || v.wholeDisk
		}
	}
	for _, doc := range c.RawVolumeConfigs() {
		// Talos drops the sign of a negative maxSize for this kind.
		add(blockconfig.RawVolumeConfigKind, constants.RawVolumePrefix, doc.Name(), doc.Provisioning()).NegativeMaxSize = false
	}
	for _, doc := range c.SwapVolumeConfigs() {
		add(blockconfig.SwapVolumeConfigKind, constants.SwapVolumePrefix, doc.Name(), doc.Provisioning())
	}
	return all
}

// kernelDevicePath matches the device paths that the manager knows for a server's disks. It excludes symlinks and arrays.
var kernelDevicePath = regexp.MustCompile(`^/dev/(sd|vd|xvd|nvme)[a-z0-9]+$`)

// machineDiskVolumes returns the partitions in machine.disks. Source: talos
// internal/app/machined/pkg/controllers/block/user_disk_config.go.
func machineDiskVolumes(c config.Config) (all []volume) {
	for _, d := range c.Machine().Disks() {
		selector := fmt.Sprintf("%q in disk.symlinks", d.Device())
		if kernelDevicePath.MatchString(d.Device()) {
			selector = fmt.Sprintf("disk.dev_path == %q", d.Device())
		}
		for i, p := range d.Partitions() {
			all = append(all, volume{
				name: d.Device() + " of machine.disks", selector: selector, wave: block.WaveLegacyUserDisks + i, blocksBoot: true, partitionNumber: i + 1,
				PartitionSpec: block.PartitionSpec{MinSize: max(p.Size(), mib), MaxSize: p.Size()},
			})
		}
	}
	return all
}
