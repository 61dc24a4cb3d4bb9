package talosnode

import (
	"slices"
	"time"
)

// Sizes of a member's database in bytes. Kubernetes' initial writes are compacted minutes later, but the file keeps its peak
// size until it is defragmented.
const (
	databaseInUse = 6 << 20
	databasePeak  = 20 << 20
	databaseQuota = 2 << 30 // etcd's default
)

const (
	writesPerSecond  = 10   // of a small Kubernetes
	catchUpPerSecond = 2000 // applied by a member that was down
)

// advanceIndex adds the writes since the last call. Writes happen only while there is a quorum.
func (e *etcdCluster) advanceIndex(n *node) {
	second, now := n.world.RealDuration(time.Second), time.Now()
	if !e.ensureLeader() || e.indexUpdatedAt.IsZero() {
		e.indexUpdatedAt = now
		return
	}
	if writes := now.Sub(e.indexUpdatedAt) * writesPerSecond / second; writes > 0 {
		e.index += uint64(writes)
		e.indexUpdatedAt = now
	}
}

// alarmedMembers returns the members whose database is or was full.
func (e *etcdCluster) alarmedMembers() (all []uint64) {
	for _, m := range e.members {
		if m.dbSize >= databaseQuota {
			if e.alarms == nil {
				e.alarms = map[uint64]bool{}
			}
			e.alarms[m.id] = true
		}
	}
	for id := range e.alarms {
		all = append(all, id)
	}
	slices.Sort(all)
	return all
}

// start marks the member as running on n.
func (m *etcdMember) start(e *etcdCluster, n *node) {
	m.node, m.name, m.startedAt, m.minor = n, n.hostname(), time.Now(), n.etcdMinor()
	e.updateStorageVersion()
}

func (m *etcdMember) stop(e *etcdCluster, n *node) {
	e.advanceIndex(n)
	m.appliedAtStart, m.node = m.appliedIndex(e), nil
}

// appliedIndex returns how many changes a member has applied. A restarted member catches up gradually.
func (m *etcdMember) appliedIndex(e *etcdCluster) uint64 {
	if m.node == nil {
		return m.appliedAtStart
	}
	return min(e.index, m.appliedAtStart+uint64(time.Since(m.startedAt)*catchUpPerSecond/m.node.world.RealDuration(time.Second)))
}
