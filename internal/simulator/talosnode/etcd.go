package talosnode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// etcdData is an etcd member's data on disk.
type etcdData struct {
	Etcd   uint64 `json:"etcd"`
	Member uint64 `json:"member"`
}

// etcdService is one node's etcd service.
//
//	no data: wait for Bootstrap, or for an etcd of the cluster that accepts a learner --> learner --> voter
//	data:    resume as the same member
//
// Talos gives up if the image is missing or no etcd accepts the node. The service then stays Failed until Bootstrap or the next boot.
type etcdService struct {
	node *node

	mu                 sync.Mutex
	etcd               *etcdCluster
	member             *etcdMember
	bootstrapRequested bool // in this boot
	joinedAsLearner    bool // in this start; a later start does not promote it
	quorumLostAt       time.Time
}

func newEtcdService(n *node) *etcdService { return &etcdService{node: n} }

// definition returns the service definition. Bootstrap reloads the service with its request; otherwise bootstrap is nil.
func (s *etcdService) definition(bootstrap *machine.BootstrapRequest) serviceDef {
	n := s.node
	return serviceDef{
		id: "etcd", isProcess: true, startMessage: containerStartMessage("etcd"), firstCheckDelay: etcdHealthTime,
		waitMessage: `Waiting for volumes /var/lib, ETCD to be mounted, service "cri" to be "up", time sync, network, etcd spec`,
		wait:        n.awaitEtcdSpec,
		prepare: func(ctx context.Context) error {
			return s.prepare(ctx, bootstrap)
		},
		work:   s.run,
		health: s.checkHealth,
	}
}

// isBootstrapping reports whether id is etcd and Bootstrap has been called. The boot then no longer waits for the service.
func (s *etcdService) isBootstrapping(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return id == "etcd" && s.bootstrapRequested
}

func (s *etcdService) readData() *etcdData {
	raw := s.node.readFile(s.node.etcdVolumeLabel(), etcdFile)
	if len(raw) == 0 {
		return nil
	}
	d := &etcdData{}
	if json.Unmarshal(raw, d) != nil {
		return nil
	}
	return d
}

func (s *etcdService) writeData(e *etcdCluster, m *etcdMember) error {
	raw, err := json.Marshal(etcdData{Etcd: e.id, Member: m.id})
	if err != nil {
		return err
	}
	return s.node.writeFile(s.node.etcdVolumeLabel(), etcdFile, raw)
}

// prepare determines this node's member: it resumes from disk, bootstraps, or joins as a learner.
func (s *etcdService) prepare(ctx context.Context, bootstrap *machine.BootstrapRequest) error {
	if !s.node.sleep(ctx, s.node.machine.CurrentFaults().EtcdStartTime) {
		return ctx.Err()
	}
	if s.node.machine.TakeFault(func(f *world.Faults) *int { return &f.EtcdPullFails }) {
		if err := s.node.sleepOrErr(ctx, imagePullTimeout); err != nil {
			return err
		}
		return fmt.Errorf("failed to pull image \"registry.k8s.io/etcd:v%s\": not found", s.node.etcdVersion())
	}
	for bootstrap == nil && s.node.env.Clusters.isCutOffFromEtcd(s.node) {
		if !s.node.sleepPollInterval(ctx, joinRetryInterval) {
			return ctx.Err()
		}
	}
	if d := s.readData(); d != nil {
		e, m := s.node.env.Clusters.findEtcdMember(s.node, d.Etcd, d.Member)
		if m == nil {
			return errors.New("the member has been permanently removed from the cluster")
		}
		s.setMembership(e, m, false)
		return nil
	}
	s.handleDataLoss()
	if bootstrap != nil {
		return s.bootstrap(bootstrap)
	}
	for deadline := time.Now().Add(s.node.world.RealDuration(joinTimeout)); time.Now().Before(deadline); {
		e, m, err := s.node.env.Clusters.addLearner(s.node)
		if m != nil && s.node.machine.TakeFault(func(f *world.Faults) *int { return &f.EtcdJoinCrashes }) { // Talos found the directory, but etcd no data in it
			return s.bootstrap(&machine.BootstrapRequest{})
		}
		if m != nil {
			s.setMembership(e, m, true)
			return s.writeData(e, m)
		}
		if err != nil {
			s.node.log("etcd", "retrying error: %v", err)
		}
		if !s.node.sleep(ctx, joinRetryInterval) {
			return ctx.Err()
		}
	}
	return errors.New("failed to build initial etcd cluster: failed to build cluster arguments: 1 error(s) occurred:\n\ttimeout")
}

// handleDataLoss records that this disk no longer holds etcd data, and deletes any Kubernetes state that is lost with it.
func (s *etcdService) handleDataLoss() {
	for _, kube := range s.node.env.Clusters.markDataLost(s.node.machine) {
		if k := s.node.env.Kubernetes; k != nil {
			k.DeleteCluster(kube)
		}
	}
}

// bootstrap creates an etcd, either empty or from the uploaded snapshot, which it then deletes.
func (s *etcdService) bootstrap(in *machine.BootstrapRequest) error {
	kube, index := "", uint64(0)
	if in.GetRecoverEtcd() {
		snapshot := s.node.readFile(ephemeralLabel, snapshotFile)
		if snapshot == nil {
			return errors.New("error verifying snapshot: stat /var/lib/etcd.snapshot: no such file or directory")
		}
		if err := checkSnapshot(snapshot, in.GetRecoverSkipHashCheck()); err != nil {
			return err
		}
		kube, index = s.node.restoreKubeSnapshot(snapshot)
		if err := s.node.writeFile(ephemeralLabel, snapshotFile, nil); err != nil {
			return err
		}
	}
	e, m := s.node.env.Clusters.bootstrapEtcd(s.node, kube, index)
	s.setMembership(e, m, false)
	return s.writeData(e, m)
}

func (s *etcdService) setMembership(e *etcdCluster, m *etcdMember, joinedAsLearner bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.etcd, s.member, s.joinedAsLearner, s.quorumLostAt = e, m, joinedAsLearner, time.Time{}
}

// stopMember takes the member down abruptly, like a power cut.
func (s *etcdService) stopMember() {
	e, m := s.membership()
	s.node.env.Clusters.withLock(func() {
		if m != nil && m.node == s.node {
			m.stop(e, s.node)
		}
	})
}

// run is the running etcd process. It starts the member and gets a learner promoted.
func (s *etcdService) run(ctx context.Context) {
	n := s.node
	e, m := s.membership()
	var learner bool
	if !s.waitUntilRunnable(ctx, e) {
		return
	}
	n.env.Clusters.withLock(func() {
		if learner = m.learner; !learner {
			m.start(e, n)
		}
	})
	if learner && n.sleep(ctx, learnerNameTime) {
		n.env.Clusters.withLock(func() { m.start(e, n) })
	}
	defer s.stopMember()

	s.mu.Lock()
	joined := s.joinedAsLearner
	s.mu.Unlock()
	stuck := learner && n.machine.TakeFault(func(f *world.Faults) *int { return &f.EtcdStaysLearner })
	if learner && joined && !stuck { // a learner whose join was cut off by a power loss stays a learner
		s.promote(ctx, e, m)
	}
	<-ctx.Done()
}

// promote makes the learner a voter once it has caught up, 7 to 34 s after it was added, if there is a leader. Talos tries for 10 minutes.
func (s *etcdService) promote(ctx context.Context, e *etcdCluster, m *etcdMember) {
	n := s.node
	ctx, cancel := context.WithTimeout(ctx, n.world.RealTimeout(promoteTimeout))
	defer cancel()
	wait := learnerTime + time.Duration(rand.N(int64(12*time.Second)))
	for n.sleep(ctx, wait) {
		done := false
		n.env.Clusters.withLock(func() {
			if e.ensureLeader() {
				m.learner, done = false, true
				e.index++
			}
		})
		if done {
			return
		}
		wait = 5 * time.Second
	}
}

func (s *etcdService) membership() (*etcdCluster, *etcdMember) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.etcd, s.member
}

// runningMembership returns this node's etcd and member if the process is running, or else nil.
func (s *etcdService) runningMembership() (*etcdCluster, *etcdMember) {
	e, m := s.membership()
	up := false
	s.node.env.Clusters.withLock(func() { up = m != nil && m.node == s.node && e.findMember(m.id) != nil })
	if !up {
		return nil, nil
	}
	return e, m
}

// checkHealth is Talos' health check: a read through the leader.
func (s *etcdService) checkHealth() error {
	e, m := s.membership()
	var learner, quorum, binaryTooOld bool
	s.node.env.Clusters.withLock(func() {
		learner, quorum = m.learner, e.ensureLeader() && e.findMember(m.id) != nil
		binaryTooOld = e.storageMinor > s.node.etcdMinor()
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case binaryTooOld:
		return errors.New("dial tcp 127.0.0.1:2379: connect: connection refused")
	case learner:
		return errors.New("etcdserver: rpc not supported for learner")
	case quorum:
		s.quorumLostAt = time.Time{}
		return nil
	case s.quorumLostAt.IsZero():
		s.quorumLostAt = time.Now()
	}
	if v, _ := s.node.services.snapshot("etcd"); v.healthy && time.Since(s.quorumLostAt) < s.node.world.RealDuration(quorumHealthDelay) {
		return nil
	}
	return errors.New("context deadline exceeded")
}

// Bootstrap implements machine.MachineServiceServer. It checks only this node, so on a control plane that has not joined yet it
// creates a second etcd and a second Kubernetes in the same cluster.
func (ms *machineServer) Bootstrap(ctx context.Context, in *machine.BootstrapRequest) (*machine.BootstrapResponse, error) {
	n := ms.node
	// A real node waits 1 s for its container runtime, which is enough with a fast disk. Recordings show that Bootstrap is
	// accepted as soon as the API answers, so also allow for the simulated disk time.
	wait, cancel := context.WithTimeout(ctx, max(n.world.RealDuration(10*time.Second), 100*time.Millisecond))
	defer cancel()

	busy := n.machine.TakeFault(func(f *world.Faults) *int { return &f.BusyRejections })
	if busy || !n.services.waitUntil(wait, func() bool { return n.services.isUp("cri") }) {
		return nil, status.Error(codes.FailedPrecondition, "bootstrap is not available yet")
	}
	if !n.isControlPlane() {
		return nil, controlPlaneOnlyError("bootstrap")
	}

	if etcdCAFingerprint(n.config()) == "" {
		return nil, status.Error(codes.InvalidArgument, "etcd is not configured, bootstrap is not possible")
	}
	ms.bootstrapMu.Lock()
	defer ms.bootstrapMu.Unlock()

	if n.etcd.readData() != nil {
		return nil, status.Error(codes.AlreadyExists, "etcd data directory is not empty")
	}
	n.services.stop(ctx, "etcd")
	if n.etcd.readData() != nil { // it joined while it was being stopped
		n.services.start(n.etcd.definition(nil))
		return nil, status.Error(codes.Unknown, "etcd data directory is not empty")
	}

	n.etcd.mu.Lock()
	n.etcd.bootstrapRequested = true
	n.etcd.mu.Unlock()
	if s := n.services.find("etcd"); s != nil {
		n.services.setState(s, "Finished", "Bootstrap requested")
	}
	n.services.start(n.etcd.definition(in))
	return &machine.BootstrapResponse{Messages: []*machine.Bootstrap{{}}}, nil
}

// leaveAndWipe is the task of a graceful reset: it leaves the etcd cluster, stops the service and deletes the data. If the
// service is not running it silently does nothing, and the member stays in the others' lists.
func (s *etcdService) leaveAndWipe(ctx context.Context) error {
	service, _ := s.node.services.snapshot("etcd")
	if s.readData() == nil || !slices.Contains([]string{"Running", "Stopping", "Failed"}, service.state) {
		return nil
	}
	if err := s.leave(ctx); err != nil {
		return err
	}
	if err := s.node.sleepOrErr(ctx, leaveTime); err != nil {
		return err
	}
	s.node.services.stop(ctx, "etcd")
	return s.node.writeFile(s.node.etcdVolumeLabel(), etcdFile, nil)
}
