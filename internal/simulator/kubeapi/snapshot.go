package kubeapi

import "maps"

// snapshot is the content of a store at one version. Entries never change, so it shares them with the store.
type snapshot struct {
	version uint64
	objects map[*resource]map[string]*storedObject
}

// Snapshot saves the state of a cluster and returns an ID for Restore.
func (k *Kubernetes) Snapshot(clusterName string) int {
	return k.getOrCreateCluster(clusterName).backend.snapshot()
}

func (s *store) snapshot() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.snapshotIsCurrent {
		s.snapshots, s.snapshotIsCurrent = append(s.snapshots, snapshot{s.version, cloneObjects(s.objects)}), true
	}
	return len(s.snapshots) - 1
}

// Restore resets a cluster to a snapshot. Resource versions go back too, because Talos restores without etcd's --bump-revision.
// Watches end, and a watch that resumes from a later version misses all changes until the cluster reaches that version. Running
// kubelets do not register again.
func (k *Kubernetes) Restore(clusterName string, snapshotID int) {
	c := k.getOrCreateCluster(clusterName)
	c.backend.restore(snapshotID)
	c.membersMu.Lock()
	clear(c.missedHeartbeats) // a new node controller gives each node the full grace period
	c.membersMu.Unlock()
	c.wake()
}

func (s *store) restore(snapshotID int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if snapshotID >= len(s.snapshots) { // the snapshot is from another world
		return
	}
	from := s.snapshots[snapshotID]
	s.objects, s.history, s.snapshotIsCurrent = cloneObjects(from.objects), nil, false
	clear(s.sorted)
	s.version, s.compactedTo = from.version, from.version
	for res := range s.lastChange {
		s.lastChange[res] = s.version
	}
	close(s.restored)
	s.restored = make(chan struct{})
}

// nextRestore returns a channel that is closed at the next restore.
func (s *store) nextRestore() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.restored
}

func cloneObjects(objects map[*resource]map[string]*storedObject) map[*resource]map[string]*storedObject {
	clone := map[*resource]map[string]*storedObject{}
	for res, entries := range objects {
		clone[res] = maps.Clone(entries)
	}
	return clone
}
