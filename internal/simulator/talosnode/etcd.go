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

// etcdData is what the disk holds of an etcd member.
type etcdData struct {
	Etcd   uint64 `json:"etcd"`
	Member uint64 `json:"member"`
}

// etcdService is the service etcd of one node.
//
//	no data: wait for Bootstrap, or for an etcd of the cluster that takes a learner --> learner --> voter
//	data:    member again
//
// Talos gives up on an etcd without an image, and on one that nobody takes. It is Failed then, until Bootstrap or the next boot.
type etcdService struct {
	node *node

	mu        sync.Mutex
	etcd      *etcd
	member    *member
	requested bool      // Bootstrap was called in this boot
	joined    bool      // this start made it a learner; no other start promotes it
	since     time.Time // when the quorum was lost
}

func newEtcdService(n *node) *etcdService { return &etcdService{node: n} }

// definition of the service. Bootstrap loads it anew; nil: it was not called.
func (s *etcdService) definition(bootstrap *machine.BootstrapRequest) definition {
	n := s.node
	return definition{
		id: "etcd", process: true, started: inContainer("etcd"), settles: etcdHealthTime,
		waits: `Waiting for volumes /var/lib, ETCD to be mounted, service "cri" to be "up", time sync, network, etcd spec`,
		wait:  n.awaitEtcdSpec,
		prepare: func(ctx context.Context) error {
			return s.prepare(ctx, bootstrap)
		},
		work:   s.work,
		health: s.health,
	}
}

// asked says that the boot does not wait for a service any more: Bootstrap was called.
func (s *etcdService) asked(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return id == "etcd" && s.requested
}

func (s *etcdService) data() *etcdData {
	raw := s.node.file(s.node.etcdVolume(), etcdFile)
	if len(raw) == 0 {
		return nil
	}
	d := &etcdData{}
	if json.Unmarshal(raw, d) != nil {
		return nil
	}
	return d
}

func (s *etcdService) keep(e *etcd, m *member) error {
	raw, err := json.Marshal(etcdData{Etcd: e.id, Member: m.id})
	if err != nil {
		return err
	}
	return s.node.setFile(s.node.etcdVolume(), etcdFile, raw)
}

// prepare finds out which member this node is.
func (s *etcdService) prepare(ctx context.Context, bootstrap *machine.BootstrapRequest) error {
	if !s.node.sleep(ctx, s.node.machine.Faulty().EtcdTime) {
		return ctx.Err()
	}
	if s.node.machine.TakeFault(func(f *world.Faults) *int { return &f.EtcdImageGone }) {
		if err := s.node.pass(ctx, imageGiveUp); err != nil {
			return err
		}
		return fmt.Errorf("failed to pull image \"registry.k8s.io/etcd:v%s\": not found", s.node.etcdVersion())
	}
	for bootstrap == nil && s.node.env.Clusters.cutOffFromEtcd(s.node) {
		if !s.node.rest(ctx, joinTime) {
			return ctx.Err()
		}
	}
	if d := s.data(); d != nil {
		e, m := s.node.env.Clusters.find(s.node, d.Etcd, d.Member)
		if m == nil {
			return errors.New("the member has been permanently removed from the cluster")
		}
		s.attach(e, m, false)
		return nil
	}
	s.forget()
	if bootstrap != nil {
		return s.bootstrap(bootstrap)
	}
	for late := time.Now().Add(s.node.w.Real(joinGiveUp)); time.Now().Before(late); {
		e, m, err := s.node.env.Clusters.addLearner(s.node)
		if m != nil && s.node.machine.TakeFault(func(f *world.Faults) *int { return &f.EtcdAlone }) { // Talos found a folder, and etcd no data in it
			return s.bootstrap(&machine.BootstrapRequest{})
		}
		if m != nil {
			s.attach(e, m, true)
			return s.keep(e, m)
		}
		if err != nil {
			s.node.log("etcd", "retrying error: %v", err)
		}
		if !s.node.sleep(ctx, joinTime) {
			return ctx.Err()
		}
	}
	return errors.New("failed to build initial etcd cluster: failed to build cluster arguments: 1 error(s) occurred:\n\ttimeout")
}

// forget throws away what other nodes remember of data this disk does not hold any more.
func (s *etcdService) forget() {
	for _, kube := range s.node.env.Clusters.lost(s.node.machine) {
		if k := s.node.env.Kubernetes; k != nil {
			k.DeleteCluster(kube)
		}
	}
}

// bootstrap makes a new etcd, empty or with what was uploaded. That is gone then.
func (s *etcdService) bootstrap(in *machine.BootstrapRequest) error {
	kube, index := "", uint64(0)
	if in.GetRecoverEtcd() {
		snapshot := s.node.file(ephemeral, snapshotFile)
		if snapshot == nil {
			return errors.New("error verifying snapshot: stat /var/lib/etcd.snapshot: no such file or directory")
		}
		if err := checkSnapshot(snapshot, in.GetRecoverSkipHashCheck()); err != nil {
			return err
		}
		kube, index = s.node.restore(snapshot)
		if err := s.node.setFile(ephemeral, snapshotFile, nil); err != nil {
			return err
		}
	}
	e, m := s.node.env.Clusters.bootstrap(s.node, kube, index)
	s.attach(e, m, false)
	return s.keep(e, m)
}

func (s *etcdService) attach(e *etcd, m *member, joined bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.etcd, s.member, s.joined, s.since = e, m, joined, time.Time{}
}

// detach takes the member down, as a power cut does.
func (s *etcdService) detach() {
	e, m := s.own()
	s.node.env.Clusters.with(func() {
		if m != nil && m.node == s.node {
			m.stop(e, s.node)
		}
	})
}

// work is what the running process does: it votes, and a learner becomes a voter.
func (s *etcdService) work(ctx context.Context) {
	n := s.node
	e, m := s.own()
	var learner bool
	if !s.runnable(ctx, e) {
		return
	}
	n.env.Clusters.with(func() {
		if learner = m.learner; !learner {
			m.start(e, n)
		}
	})
	if learner && n.sleep(ctx, learnerNameTime) {
		n.env.Clusters.with(func() { m.start(e, n) })
	}
	defer s.detach()

	s.mu.Lock()
	joined := s.joined
	s.mu.Unlock()
	stuck := learner && n.machine.TakeFault(func(f *world.Faults) *int { return &f.EtcdStuck })
	if learner && joined && !stuck { // one that lost its power before stays a learner
		s.promote(ctx, e, m)
	}
	<-ctx.Done()
}

// promote makes the learner a voter once it has caught up: 7 to 34 s after it was added, if a leader agrees. Talos tries for 10 minutes.
func (s *etcdService) promote(ctx context.Context, e *etcd, m *member) {
	n := s.node
	ctx, cancel := context.WithTimeout(ctx, n.w.Real(promoteTime))
	defer cancel()
	wait := learnerTime + time.Duration(rand.N(int64(12*time.Second)))
	for n.sleep(ctx, wait) {
		done := false
		n.env.Clusters.with(func() {
			if e.quorum() {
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

func (s *etcdService) own() (*etcd, *member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.etcd, s.member
}

// serving gives this node's etcd if its process runs.
func (s *etcdService) serving() (*etcd, *member) {
	e, m := s.own()
	up := false
	s.node.env.Clusters.with(func() { up = m != nil && m.node == s.node && e.member(m.id) != nil })
	if !up {
		return nil, nil
	}
	return e, m
}

// health is the check of Talos: a read through the leader.
func (s *etcdService) health() error {
	e, m := s.own()
	var learner, quorum, old bool
	s.node.env.Clusters.with(func() {
		learner, quorum = m.learner, e.quorum() && e.member(m.id) != nil
		old = e.schema > s.node.etcdMinor()
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case old:
		return errors.New("dial tcp 127.0.0.1:2379: connect: connection refused")
	case learner:
		return errors.New("etcdserver: rpc not supported for learner")
	case quorum:
		s.since = time.Time{}
		return nil
	case s.since.IsZero():
		s.since = time.Now()
	}
	if v, _ := s.node.services.get("etcd"); v.healthy && time.Since(s.since) < s.node.w.Real(quorumFailing) {
		return nil
	}
	return errors.New("context deadline exceeded")
}

// Bootstrap implements machine.MachineServiceServer. It asks only this node: on a control plane that has not
// joined yet it makes a second etcd, with a second Kubernetes, of the same cluster.
func (v *server) Bootstrap(ctx context.Context, in *machine.BootstrapRequest) (*machine.BootstrapResponse, error) {
	n := v.node
	// A real node waits 1 s for its container runtime, which is up by then where its disk takes no time. It is
	// recorded that Bootstrap is accepted as soon as the API answers, so wait for what a disk takes here.
	wait, cancel := context.WithTimeout(ctx, max(n.w.Real(10*time.Second), 100*time.Millisecond))
	defer cancel()

	busy := n.machine.TakeFault(func(f *world.Faults) *int { return &f.NotNow })
	if busy || !n.services.until(wait, func() bool { return n.services.up("cri") }) {
		return nil, status.Error(codes.FailedPrecondition, "bootstrap is not available yet")
	}
	if !n.controlPlane() {
		return nil, onlyControlPlane("bootstrap")
	}

	if etcdCA(n.config()) == "" {
		return nil, status.Error(codes.InvalidArgument, "etcd is not configured, bootstrap is not possible")
	}
	v.bootstrapping.Lock()
	defer v.bootstrapping.Unlock()

	if n.etcd.data() != nil {
		return nil, status.Error(codes.AlreadyExists, "etcd data directory is not empty")
	}
	n.services.stop(ctx, "etcd")
	if n.etcd.data() != nil { // it joined while it was being stopped
		n.services.start(n.etcd.definition(nil))
		return nil, status.Error(codes.Unknown, "etcd data directory is not empty")
	}

	n.etcd.mu.Lock()
	n.etcd.requested = true
	n.etcd.mu.Unlock()
	if s := n.services.find("etcd"); s != nil {
		n.services.say(s, "Finished", "Bootstrap requested")
	}
	n.services.start(n.etcd.definition(in))
	return &machine.BootstrapResponse{Messages: []*machine.Bootstrap{{}}}, nil
}

// leaveForGood is the task of a graceful reset: leave the etcd cluster, stop, and throw the data away. Where the service does not run, it
// does nothing and says nothing: the member stays in the others' lists.
func (s *etcdService) leaveForGood(ctx context.Context) error {
	service, _ := s.node.services.get("etcd")
	if s.data() == nil || !slices.Contains([]string{"Running", "Stopping", "Failed"}, service.state) {
		return nil
	}
	if err := s.leave(ctx); err != nil {
		return err
	}
	if err := s.node.pass(ctx, leaveTime); err != nil {
		return err
	}
	s.node.services.stop(ctx, "etcd")
	return s.node.setFile(s.node.etcdVolume(), etcdFile, nil)
}
