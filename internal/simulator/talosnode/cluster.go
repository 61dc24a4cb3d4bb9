package talosnode

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Clusters holds the state that real nodes share through discovery, trustd and etcd's peer network.
type Clusters struct {
	mu    sync.Mutex
	byKey map[string]*clusterState
}

// NewClusters returns an empty registry. The zero value works too.
func NewClusters() *Clusters { return &Clusters{} }

// clusterState is the shared state of all nodes with the same cluster key. Clusters.mu guards it.
type clusterState struct {
	nodes            []*node              // running and configured
	byAddr           map[netip.Addr]*node // including private addresses
	apiServers       []*node              // nodes whose Kubernetes API is serving
	etcds            []*etcdCluster       // usually one; a mistaken bootstrap creates a second
	affiliates       map[*world.Machine]*affiliate
	discoveryVersion int // counts changes to affiliates
}

// affiliate is a node's discovery record. It outlives the node.
type affiliate struct {
	resources.Member
	address   netip.Addr
	kubeSpan  bool
	goneSince time.Time // zero while the node runs
}

type etcdCluster struct {
	id             uint64
	caFingerprint  string
	kubeStateKey   string // key of its Kubernetes state
	members        []*etcdMember
	term           uint64
	index          uint64
	leader         uint64
	hasSnapshot    bool // its Kubernetes state can be restored
	indexUpdatedAt time.Time

	alarms          map[uint64]bool // NOSPACE, by member
	storageMinor    int             // version of its data format: 6 for etcd 3.6
	downgradeTarget int             // 0: no downgrade
}

type etcdMember struct {
	id             uint64
	name           string // "" until a learner has started
	peerAddrs      []string
	learner        bool
	machine        *world.Machine // whose disk holds the data
	node           *node          // nil while the member is down
	dataLost       bool
	appliedAtStart uint64 // applied index when it last started
	startedAt      time.Time
	dbSize         int64 // file size in bytes
	minor          int   // version that last ran it: 6 for etcd 3.6
}

func (m *etcdMember) isUp() bool { return m.node != nil }

// clusterKey identifies the cluster that a config belongs to. The key survives CA rotation.
func clusterKey(cfg config.Provider) string {
	if cfg == nil {
		return ""
	}
	if id := cfg.DiscoveryIdentityConfig(); id != nil && id.ClusterID() != "" {
		return id.ClusterID()
	}
	return firstKubeCAFingerprint(cfg)
}

func firstKubeCAFingerprint(cfg config.Provider) string {
	if cfg == nil || cfg.K8sAPIServerCAConfig() == nil {
		return ""
	}
	if cas := cfg.K8sAPIServerCAConfig().AcceptedCAs(); len(cas) > 0 {
		return fingerprint(cas[0].Crt)
	}
	return ""
}

func fingerprint(pem []byte) string {
	sum := sha256.Sum256(pem)
	return hex.EncodeToString(sum[:8])
}

func etcdCAFingerprint(cfg config.Provider) string {
	if cfg == nil || cfg.Cluster() == nil || cfg.Cluster().Etcd() == nil || cfg.Cluster().Etcd().CA() == nil {
		return ""
	}
	return fingerprint(cfg.Cluster().Etcd().CA().Crt)
}

func (c *Clusters) stateFor(n *node) *clusterState {
	key := n.clusterKey()
	if c.byKey == nil {
		c.byKey = map[string]*clusterState{}
	}
	if c.byKey[key] == nil {
		c.byKey[key] = &clusterState{byAddr: map[netip.Addr]*node{}, affiliates: map[*world.Machine]*affiliate{}}
	}
	return c.byKey[key]
}

// clusterKey returns the cluster key of the node's config, cached per config.
func (n *node) clusterKey() string {
	cfg := n.config()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.clusterKeyConfig != cfg {
		n.clusterKeyConfig, n.cachedClusterKey = cfg, clusterKey(cfg)
	}
	return n.cachedClusterKey
}

// register adds a node to its cluster's discovery data.
func (c *Clusters) register(n *node) {
	record := &affiliate{Member: n.discoveryMember(), address: n.primaryAddress(), kubeSpan: n.net.Load().kubeSpan.enabled}
	n.discovered.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateFor(n)
	state.affiliates[n.machine] = record
	state.discoveryVersion++
	for _, a := range record.Addresses {
		state.byAddr[a] = n
	}
	if !slices.Contains(state.nodes, n) {
		state.nodes = append(state.nodes, n)
	}
}

// refreshNode updates a registered node's discovery data.
func (c *Clusters) refreshNode(n *node) {
	if slices.Contains(c.runningNodes(n), n) {
		c.register(n)
	}
}

// unregister removes a node that has stopped. Its affiliate stays until it expires.
func (c *Clusters) unregister(n *node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isSelf := func(o *node) bool { return o == n }
	for _, state := range c.byKey {
		state.nodes = slices.DeleteFunc(state.nodes, isSelf)
		state.apiServers = slices.DeleteFunc(state.apiServers, isSelf)
		maps.DeleteFunc(state.byAddr, func(_ netip.Addr, o *node) bool { return o == n })
		if x := state.affiliates[n.machine]; x != nil && x.goneSince.IsZero() {
			x.goneSince = time.Now()
			state.discoveryVersion++
		}
	}
}

// setKubeAPIServing records whether a node's Kubernetes API is serving.
func (c *Clusters) setKubeAPIServing(n *node, serving bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateFor(n)
	state.apiServers = slices.DeleteFunc(state.apiServers, func(o *node) bool { return o == n })
	if serving {
		state.apiServers = append(state.apiServers, n)
	}
}

func (c *Clusters) runningNodes(n *node) []*node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]*node(nil), c.stateFor(n).nodes...)
}

// discoveryVersion returns a counter that increases when the discovery data changes, or the state of a tunnel may have.
func (c *Clusters) discoveryVersion(n *node) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.net.Load().kubeSpan.enabled {
		return c.stateFor(n).discoveryVersion + n.world.Net.RulesVersion()
	}
	return c.stateFor(n).discoveryVersion
}

// discoveredMembers returns the running and the recently stopped nodes.
func (c *Clusters) discoveredMembers(n *node) []affiliate {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []affiliate
	state := c.stateFor(n)
	for m, a := range state.affiliates {
		if !a.goneSince.IsZero() && time.Since(a.goneSince) > n.world.RealDuration(discoveryTTL) {
			delete(state.affiliates, m)
			continue
		}
		list = append(list, *a)
	}
	slices.SortFunc(list, func(a, b affiliate) int { return a.address.Compare(b.address) })
	return list
}

// findTrustdCA returns the machine CA of a control plane whose trustd is running and whose CA the node trusts.
func (c *Clusters) findTrustdCA(n *node) *x509.PEMEncodedCertificateAndKey {
	for _, other := range c.runningNodes(n) {
		if other.services.isUp("trustd") {
			if ca := other.config().Machine().Security().IssuingCA(); ca != nil && n.trustsCA(ca.Crt) {
				return ca
			}
		}
	}
	return nil
}

// findKubeCA returns the Kubernetes CA and its key, for signing kubelet certificates.
func (c *Clusters) findKubeCA(n *node) *x509.PEMEncodedCertificateAndKey {
	for _, other := range c.runningNodes(n) {
		if cfg := other.config(); cfg.K8sAPIServerCAConfig() != nil {
			if ca := cfg.K8sAPIServerCAConfig().IssuingCA(); ca != nil {
				return ca
			}
		}
	}
	return nil
}

// markDataLost records that a machine's EPHEMERAL is gone, and removes every etcd that has no data left. It returns the keys of
// the Kubernetes states that cannot be restored.
func (c *Clusters) markDataLost(m *world.Machine) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var lostKeys []string
	for _, state := range c.byKey {
		remaining := state.etcds[:0]
		for _, e := range state.etcds {
			if e.markDataLost(m) {
				if !e.hasSnapshot {
					lostKeys = append(lostKeys, e.kubeStateKey)
				}
				continue
			}
			remaining = append(remaining, e)
		}
		state.etcds = remaining
	}
	return lostKeys
}

// markDataLost marks the stopped members on m, and reports whether no member has data left.
func (e *etcdCluster) markDataLost(m *world.Machine) bool {
	hasData := false
	for _, x := range e.members {
		if x.machine == m && x.node == nil {
			x.dataLost = true
		}
		hasData = hasData || !x.dataLost
	}
	return !hasData
}

// bootstrapEtcd creates an etcd cluster with n as its only member. kubeStateKey and index give its initial Kubernetes state and raft index.
func (c *Clusters) bootstrapEtcd(n *node, kubeKey string, index uint64) (*etcdCluster, *etcdMember) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateFor(n)
	e := &etcdCluster{id: rand.Uint64(), caFingerprint: etcdCAFingerprint(n.config()), term: 2, index: max(index, 8), kubeStateKey: kubeKey, storageMinor: n.etcdMinor()}
	if e.kubeStateKey == "" {
		e.kubeStateKey = n.config().K8sClusterConfig().ClusterName() + "/" + hex.EncodeToString(bigEndianBytes(e.id))
	}
	m := &etcdMember{id: rand.Uint64(), name: n.hostname(), peerAddrs: n.peerAddresses(), machine: n.machine, dbSize: databasePeak}
	e.members = []*etcdMember{m}
	e.leader = m.id
	state.etcds = append(state.etcds, e)
	return e, m
}

// addLearner adds n as a learner to an etcd of its cluster, or returns nil if none can accept it now. Like Talos, it first
// removes a member with the same name, running or not. A member with the same address and another name causes an error. etcd
// accepts one learner at a time, and none while a voter is down.
func (c *Clusters) addLearner(n *node) (*etcdCluster, *etcdMember, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.stateFor(n).etcds {
		if e.caFingerprint != etcdCAFingerprint(n.config()) || !e.ensureLeader() {
			continue
		}
		for _, m := range e.members {
			if m.name == n.hostname() && e.checkRemoval(m.id) == nil {
				e.removeMember(m.id)
				break
			}
		}

		peerAddrs := n.peerAddresses()
		if i := slices.IndexFunc(e.members, func(m *etcdMember) bool {
			return slices.ContainsFunc(peerAddrs, func(u string) bool { return slices.Contains(m.peerAddrs, u) })
		}); i >= 0 {
			if old := e.members[i]; old.learner && old.name == "" { // n itself, from an interrupted attempt
				old.machine, old.dataLost = n.machine, false
				return e, old, nil
			}
			return nil, nil, fmt.Errorf("member already exists with the same peer URLs %q, but is not a learner: etcdserver: Peer URLs already exists", peerAddrs)
		}
		if up, all := e.countVoters(); up < all || e.hasLearner() {
			continue
		}
		m := &etcdMember{id: rand.Uint64(), peerAddrs: peerAddrs, machine: n.machine, learner: true, dbSize: databasePeak}
		e.members = append(e.members, m)
		e.index++
		return e, m, nil
	}
	return nil, nil, nil
}

// findEtcdMember returns the member whose data a node holds, or nil if it has been removed.
func (c *Clusters) findEtcdMember(n *node, etcdID, memberID uint64) (*etcdCluster, *etcdMember) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.stateFor(n).etcds {
		if e.id != etcdID {
			continue
		}
		for _, m := range e.members {
			if m.id == memberID {
				return e, m
			}
		}
	}
	return nil, nil
}

// anyRunningEtcd returns the etcd of a random running voter in n's cluster, because a client may ask any control plane.
func (c *Clusters) anyRunningEtcd(n *node) *etcdCluster {
	c.mu.Lock()
	defer c.mu.Unlock()
	var running []*etcdCluster
	for _, e := range c.stateFor(n).etcds {
		for _, m := range e.members {
			if m.isUp() && !m.learner {
				running = append(running, e)
			}
		}
	}
	if len(running) == 0 {
		return nil
	}
	return running[rand.N(len(running))]
}

func (c *Clusters) withLock(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *Clusters) hasQuorum(e *etcdCluster) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return e != nil && e.ensureLeader()
}

// canWriteThrough reports whether e accepts writes through member m. A removed member cannot write.
func (c *Clusters) canWriteThrough(e *etcdCluster, m *etcdMember) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return e != nil && e.ensureLeader() && e.findMember(m.id) != nil
}

func (e *etcdCluster) hasLearner() bool {
	for _, m := range e.members {
		if m.learner {
			return true
		}
	}
	return false
}

func (e *etcdCluster) countVoters() (up, all int) {
	for _, m := range e.members {
		if m.learner {
			continue
		}
		all++
		if m.isUp() {
			up++
		}
	}
	return up, all
}

// ensureLeader reports whether a majority of voters is up. It elects a new leader if needed, and clears the leader without a quorum.
func (e *etcdCluster) ensureLeader() bool {
	up, all := e.countVoters()
	if up*2 <= all {
		e.leader = 0
		return false
	}
	for _, m := range e.members {
		if m.id == e.leader && m.isUp() {
			return true
		}
	}
	for _, m := range e.members {
		if m.isUp() && !m.learner {
			e.leader = m.id
			e.term++
			return true
		}
	}
	return false
}

func (e *etcdCluster) removeMember(id uint64) {
	for i, m := range e.members {
		if m.id == id {
			e.members = append(e.members[:i:i], e.members[i+1:]...)
			e.index++
			return
		}
	}
}

func (e *etcdCluster) findMember(id uint64) *etcdMember {
	for _, m := range e.members {
		if m.id == id {
			return m
		}
	}
	return nil
}

func bigEndianBytes(v uint64) []byte {
	b := make([]byte, 8)
	for i := range b {
		b[i] = byte(v >> (56 - 8*i))
	}
	return b
}
