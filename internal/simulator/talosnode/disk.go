package talosnode

import "github.com/talos-manager/talos-manager/internal/simulator/world"

// Partitions and the files that a node stores on them. The files survive reboots and power cuts.
const (
	stateLabel     = "STATE"
	ephemeralLabel = "EPHEMERAL"
	etcdLabel      = "ETCD"

	configFile = "config.yaml" // on STATE
	etcdFile   = "etcd.json"   // on ETCD, or else EPHEMERAL; identifies the etcd and the member
)

// findSystemDisk returns the disk that the machine boots from. It reads the boot data only if several disks have a META partition.
func (s *system) findSystemDisk() *world.Disk {
	var found *world.Disk
	for _, d := range s.machine.Disks {
		if !world.HasPartition(d, "META") {
			continue
		}
		if found != nil {
			found, _, _ = world.FindBootDisk(s.machine)
			break
		}
		found = d
	}
	return found
}

// installDisk returns the disk that Talos is installed on, or nil if it has been wiped.
func (n *node) installDisk() *world.Disk {
	if n.bootDisk == nil || !world.HasPartition(n.bootDisk, "META") {
		return nil
	}
	return n.bootDisk
}

func (n *node) diskWithPartition(label string) *world.Disk {
	for _, d := range n.machine.Disks {
		if world.HasPartition(d, label) {
			return d
		}
	}
	return nil
}

// readFile returns a file from a partition, or nil if it does not exist.
func (n *node) readFile(label, name string) []byte {
	d := n.diskWithPartition(label)
	if d == nil {
		return nil
	}
	data, err := world.ReadFile(d, label, name)
	if err != nil {
		n.logToDmesg("%s: %v", label, err)
	}
	return data
}

// writeFile writes a file to a partition, if the partition exists. Nil data removes the file.
func (n *node) writeFile(label, name string, data []byte) error {
	d := n.diskWithPartition(label)
	if d == nil {
		return nil // wiped: nothing to write to
	}
	return world.WriteFile(d, label, name, data)
}

// provisionState creates STATE, which a node needs to store its first config.
func (n *node) provisionState() error {
	d := n.installDisk()
	if d == nil {
		return nil
	}
	return world.EnsureStatePartitions(d, false)
}

// setMeta writes a META value, or deletes it if value is nil.
func (n *node) setMeta(key uint8, value *string) error {
	d := n.installDisk()
	if d == nil {
		return world.ErrNoTalos
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if value == nil {
		delete(n.meta, key)
	} else {
		n.meta[key] = *value
	}
	return world.WriteMeta(d, n.meta)
}
