package talosnode

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// volumeManager is the volume state of one boot.
type volumeManager struct {
	mu      sync.Mutex
	specs   []volumeSpec
	placed  map[string]resources.Placement // by ID; nil until the boot reaches EPHEMERAL; replaced, never modified
	changed chan struct{}                  // closed when placed is replaced
}

func (vs *volumeManager) placements() map[string]resources.Placement {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return vs.placed
}

// provisionVolumes locates or creates the running config's volumes. A volume that is not ready blocks all later ones that do not
// exist yet. Source: fullyProvisionedWave in talos controllers/block/volume_manager.go.
func (n *node) provisionVolumes() {
	vs := &n.volumes
	vs.mu.Lock()
	defer vs.mu.Unlock()
	cfg, placed := n.config(), map[string]resources.Placement{}
	record := func(id string, p resources.Placement, err error) {
		if err != nil {
			p = resources.Placement{Phase: block.VolumePhaseFailed, Error: err.Error()}
			n.logToDmesg("volume %s: %v", id, err)
		}
		placed[id] = p
	}

	vs.specs = volumeSpecs(cfg)
	lastWave := math.MaxInt
	for _, v := range vs.specs {
		p, err := vs.placed[v.id], error(nil)
		if p.Phase != block.VolumePhaseReady {
			p, err = n.locateAndPrepareVolume(v)
		}
		if err == nil && p.Phase != block.VolumePhaseReady && v.wave <= lastWave {
			p, err = n.createVolume(v)
		}
		if record(v.id, p, err); placed[v.id].Phase != block.VolumePhaseReady {
			lastWave = v.wave - 1
		}
	}
	for _, v := range cfg.ExistingVolumeConfigs() {
		p, err := n.findExistingVolume(v.VolumeDiscovery().VolumeSelector())
		record(constants.ExistingVolumePrefix+v.Name(), p, err)
	}

	if vs.changed != nil {
		close(vs.changed)
	}
	vs.placed, vs.changed = placed, make(chan struct{})
	n.schedulePublish()
}

// reprovisionVolumes applies a new config once the boot has reached the volumes.
func (n *node) reprovisionVolumes() {
	if n.volumes.placements() != nil && n.installDisk() != nil {
		n.provisionVolumes()
	}
}

// awaitVolumes waits until the wanted volumes are ready. Talos has no timeout here; only a new config helps.
func (n *node) awaitVolumes(ctx context.Context, wanted func(volumeSpec) bool) error {
	vs := &n.volumes
	for {
		vs.mu.Lock()
		missing := slices.ContainsFunc(vs.specs, func(v volumeSpec) bool { return wanted(v) && vs.placed[v.id].Phase != block.VolumePhaseReady })
		changed := vs.changed
		vs.mu.Unlock()
		if !missing {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// awaitSystemVolumes provisions the volumes and waits for EPHEMERAL and the volumes that hold service data.
func (n *node) awaitSystemVolumes(ctx context.Context) error {
	if err := n.provisionState(); err != nil || n.installDisk() == nil {
		return err
	}
	n.provisionVolumes()
	return n.awaitVolumes(ctx, func(v volumeSpec) bool {
		return v.wave == block.WaveSystemDisk && v.id != constants.ImageCachePartitionLabel && (v.id != etcdLabel || n.isControlPlane())
	})
}

func (n *node) mountUserDisks(ctx context.Context) error {
	return n.awaitVolumes(ctx, func(v volumeSpec) bool { return v.device != "" })
}

// wipeVolume deletes a volume's data. Since Talos 1.12 it also removes the partition, so that the next boot can choose another
// size or disk. Source: talos internal/pkg/partition/wipe.go.
func (n *node) wipeVolume(id string) error {
	d, label := n.diskWithPartition(id), id
	if p := n.volumes.placements()[id]; p.Disk != "" {
		d, label = n.machine.Disk(p.Disk), p.Label
	}
	dropPartition := minorVersion(n.bootInfo.Version) >= 12
	switch {
	case d == nil:
		return fmt.Errorf("failed wiping partition %s: no such device", id)
	case label == "": // a whole disk
		d.Discard(0, d.SizeBytes)
		return errors.New("missing parent block device or partition index")
	case dropPartition && label != stateLabel && label != constants.MetaPartitionLabel: // these two keep their partitions
		return world.DropPartition(d, label)
	}
	return world.WipePartition(d, label)
}

// etcdVolumeLabel returns the label of the partition that holds etcd's data.
func (n *node) etcdVolumeLabel() string {
	if n.diskWithPartition(etcdLabel) != nil {
		return etcdLabel
	}
	return ephemeralLabel
}

// systemDisks returns the disks that a full reset wipes: every disk with one of Talos' own volumes. Source: talos
// pkg/machinery/resources/block/block.go, GetSystemDiskPaths.
func (n *node) systemDisks() []*world.Disk {
	all := []*world.Disk{n.installDisk(), n.diskWithPartition(ephemeralLabel), n.diskWithPartition(etcdLabel)}
	return slices.DeleteFunc(all, func(d *world.Disk) bool { return d == nil })
}
