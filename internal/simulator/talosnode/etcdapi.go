package talosnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

var (
	errNoLeader         = errors.New("etcdserver: no leader")
	errUnhealthy        = errors.New("etcdserver: unhealthy cluster")
	errNotEnoughMembers = errors.New("etcdserver: re-configuration failed due to not enough started members")
	errNoMember         = errors.New("etcdserver: member not found")
	errNotServing       = errors.New("etcd does not serve")
)

func controlPlaneOnlyError(method string) error {
	return status.Errorf(codes.Unimplemented, "%s is only available on control plane nodes", method)
}

// waitForAnyEtcd returns an etcd of the cluster, reached through any control plane. As on a real node, it blocks until one
// answers or the client gives up.
func (ms *machineServer) waitForAnyEtcd(ctx context.Context, method string) (*etcdCluster, error) {
	if !ms.node.isControlPlane() {
		return nil, controlPlaneOnlyError(method)
	}
	ctx, cancel := ms.node.world.HangContext(ctx)
	defer cancel()
	for {
		if e := ms.node.env.Clusters.anyRunningEtcd(ms.node); e != nil {
			return e, nil
		}
		if !ms.node.sleep(ctx, retryInterval) {
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
}

// waitForOwnEtcd blocks until this node's etcd member is running.
func (ms *machineServer) waitForOwnEtcd(ctx context.Context, method string) (*etcdCluster, *etcdMember, error) {
	if !ms.node.isControlPlane() {
		return nil, nil, controlPlaneOnlyError(method)
	}
	ctx, cancel := ms.node.world.HangContext(ctx)
	defer cancel()
	for {
		if e, m := ms.node.etcd.runningMembership(); e != nil {
			return e, m, nil
		}
		if !ms.node.sleep(ctx, retryInterval) {
			return nil, nil, status.FromContextError(ctx.Err()).Err()
		}
	}
}

// EtcdMemberList implements machine.MachineServiceServer. After a mistaken second bootstrap it reports either etcd at random.
func (ms *machineServer) EtcdMemberList(ctx context.Context, in *machine.EtcdMemberListRequest) (*machine.EtcdMemberListResponse, error) {
	e, err := ms.waitForAnyEtcd(ctx, "member list")
	if err == nil && in.GetQueryLocal() {
		e, _, err = ms.waitForOwnEtcd(ctx, "member list")
	}
	if err != nil {
		return nil, err
	}

	list := &machine.EtcdMembers{}
	ms.node.env.Clusters.withLock(func() {
		if !e.ensureLeader() {
			err = status.Error(codes.Unknown, errNoLeader.Error())
			return
		}
		for _, m := range e.members {
			x := &machine.EtcdMember{Id: m.id, Hostname: m.name, IsLearner: m.learner}
			for _, a := range m.peerAddrs {
				x.PeerUrls = append(x.PeerUrls, "https://"+net.JoinHostPort(a, "2380"))
				if m.name != "" {
					x.ClientUrls = append(x.ClientUrls, "https://"+net.JoinHostPort(a, "2379"))
				}
			}
			list.Members = append(list.Members, x)
			list.LegacyMembers = append(list.LegacyMembers, m.name)
		}
	})

	if err != nil {
		return nil, err
	}
	return &machine.EtcdMemberListResponse{Messages: []*machine.EtcdMembers{list}}, nil
}

// EtcdStatus implements machine.MachineServiceServer. It returns this member's own view, with or without quorum.
func (ms *machineServer) EtcdStatus(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdStatusResponse, error) {
	e, m, err := ms.waitForOwnEtcd(ctx, "etcd status")
	if err != nil {
		return nil, err
	}
	s := &machine.EtcdMemberStatus{ProtocolVersion: ms.node.etcdVersion(), MemberId: m.id, DbSizeInUse: databaseInUse}
	full := ms.node.machine.TakeFault(func(f *world.Faults) *int { return &f.EtcdFull })
	ms.node.env.Clusters.withLock(func() {
		if full {
			m.dbSize = databaseQuota
		}
		e.advanceIndex(ms.node)
		if !e.ensureLeader() {
			s.Errors = []string{errNoLeader.Error()}
		}
		for _, id := range e.alarmedMembers() {
			s.Errors = append(s.Errors, fmt.Sprintf("memberID:%d alarm:NOSPACE ", id))
		}
		s.Leader, s.RaftTerm, s.RaftIndex, s.RaftAppliedIndex, s.IsLearner = e.leader, e.term, e.index, m.appliedIndex(e), m.learner
		s.DbSize, s.StorageVersion = m.dbSize, e.storageVersion()
	})
	return &machine.EtcdStatusResponse{Messages: []*machine.EtcdStatus{{MemberStatus: s}}}, nil
}

// checkRemoval applies etcd's strict reconfiguration check to the removal of a member.
func (e *etcdCluster) checkRemoval(id uint64) error {
	m := e.findMember(id)
	switch {
	case !e.ensureLeader():
		return errNoLeader
	case m == nil:
		return errNoMember
	case m.learner:
		return nil
	}

	started, voters := 0, 0
	for _, x := range e.members {
		if x.id != id && !x.learner {
			voters++
			if x.name != "" {
				started++
			}
		}
	}

	up, _ := e.countVoters()
	switch {
	case started < voters/2+1:
		return errNotEnoughMembers
	case m.isUp() && up-1 < 1+voters/2:
		return errUnhealthy
	}
	return nil
}

func (ms *machineServer) removeEtcdMember(e *etcdCluster, id uint64) (err error) {
	ms.node.env.Clusters.withLock(func() {
		if err = e.checkRemoval(id); err == nil {
			e.removeMember(id)
		}
	})
	if err != nil {
		err = fmt.Errorf("failed to remove member %d: %w", id, err)
	}
	return err
}

func (ms *machineServer) EtcdRemoveMemberByID(ctx context.Context, in *machine.EtcdRemoveMemberByIDRequest) (*machine.EtcdRemoveMemberByIDResponse, error) {
	e, err := ms.waitForAnyEtcd(ctx, "etcd remove member")
	if err != nil {
		return nil, err
	}
	if err := ms.removeEtcdMember(e, in.GetMemberId()); errors.Is(err, errNoMember) {
		return nil, status.Error(codes.NotFound, err.Error())
	} else if err != nil {
		return nil, fmt.Errorf("failed to remove member: %w", err)
	}
	return &machine.EtcdRemoveMemberByIDResponse{Messages: []*machine.EtcdRemoveMemberByID{{}}}, nil
}

// leave removes this node from its etcd. It retries for 5 minutes while the cluster is unhealthy.
func (s *etcdService) leave(ctx context.Context) error {
	e, m := s.runningMembership()
	if e == nil {
		return errNotServing
	}
	if m.learner { // Talos learns a member's ID only once it is healthy
		return errors.New("failed to leave cluster: failed to get local etcd member ID: resource Members.etcd.talos.dev(etcd/local@undefined) doesn't exist")
	}
	ctx, cancel := context.WithTimeout(ctx, s.node.world.RealDuration(5*time.Minute))
	defer cancel()
	for {
		err := s.node.api.server.removeEtcdMember(e, m.id)
		if err == nil || errors.Is(err, errNoMember) {
			return nil
		}
		if !errors.Is(err, errUnhealthy) || !s.node.sleep(ctx, 10*time.Second) {
			return fmt.Errorf("failed to leave cluster: 1 error(s) occurred:\n\t%w", err)
		}
	}
}

// EtcdLeaveCluster implements machine.MachineServiceServer. It also stops the etcd service and deletes its data.
func (ms *machineServer) EtcdLeaveCluster(ctx context.Context, _ *machine.EtcdLeaveClusterRequest) (*machine.EtcdLeaveClusterResponse, error) {
	if _, _, err := ms.waitForOwnEtcd(ctx, "etcd leave"); err != nil {
		return nil, err
	}
	if err := ms.node.etcd.leave(ctx); err != nil {
		return nil, err
	}
	ms.node.services.stop(ctx, "etcd")
	if err := ms.node.writeFile(ms.node.etcdVolumeLabel(), etcdFile, nil); err != nil {
		return nil, err
	}
	return &machine.EtcdLeaveClusterResponse{Messages: []*machine.EtcdLeaveCluster{{}}}, nil
}

// EtcdForfeitLeadership implements machine.MachineServiceServer. It hangs while a member is down (recorded).
func (ms *machineServer) EtcdForfeitLeadership(ctx context.Context, _ *machine.EtcdForfeitLeadershipRequest) (*machine.EtcdForfeitLeadershipResponse, error) {
	e, m, err := ms.waitForOwnEtcd(ctx, "etcd forfeit leadership")
	if err != nil {
		return nil, err
	}
	name, hangs := "", false
	ms.node.env.Clusters.withLock(func() {
		up, all := e.countVoters()
		switch {
		case !e.ensureLeader():
			err = errors.New("failed to forfeit leadership: failed to list etcd members: " + errNoLeader.Error())
		case all == 1:
			err = errors.New("failed to forfeit leadership: cannot forfeit leadership, only one member")
		case e.leader != m.id:
		case up < all:
			hangs = true
		default:
			name, err = e.transferLeadership(m.id)
		}
	})
	if hangs {
		ctx, cancel := ms.node.world.HangContext(ctx)
		defer cancel()
		<-ctx.Done()
		return nil, status.FromContextError(ctx.Err()).Err()
	}

	if err != nil {
		return nil, err
	}
	return &machine.EtcdForfeitLeadershipResponse{Messages: []*machine.EtcdForfeitLeadership{{Member: name}}}, nil
}

// transferLeadership picks the first other member in the list, as Talos does, whether or not that member can lead.
func (e *etcdCluster) transferLeadership(from uint64) (string, error) {
	for _, m := range e.members {
		switch {
		case m.id == from:
			continue
		case m.learner:
			return "", errors.New("failed to forfeit leadership: etcdserver: bad leader transferee")
		}
		e.leader = m.id
		e.term++
		return m.name, nil
	}
	return "", nil
}

func (ms *machineServer) EtcdAlarmList(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdAlarmListResponse, error) {
	e, err := ms.waitForEtcdLeader(ctx, "etcd alarm list")
	if err != nil {
		return nil, err
	}
	list := &machine.EtcdAlarm{}
	ms.node.env.Clusters.withLock(func() { list.MemberAlarms = alarmsToProto(e.alarmedMembers()) })
	return &machine.EtcdAlarmListResponse{Messages: []*machine.EtcdAlarm{list}}, nil
}

// EtcdAlarmDisarm implements machine.MachineServiceServer. An alarm comes back if its cause remains.
func (ms *machineServer) EtcdAlarmDisarm(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdAlarmDisarmResponse, error) {
	e, err := ms.waitForEtcdLeader(ctx, "etcd alarm disarm")
	if err != nil {
		return nil, err
	}
	list := &machine.EtcdAlarmDisarm{}
	ms.node.env.Clusters.withLock(func() {
		list.MemberAlarms = alarmsToProto(e.alarmedMembers())
		e.alarms = nil
	})
	return &machine.EtcdAlarmDisarmResponse{Messages: []*machine.EtcdAlarmDisarm{list}}, nil
}

func alarmsToProto(alarmed []uint64) (all []*machine.EtcdMemberAlarm) {
	for _, id := range alarmed {
		all = append(all, &machine.EtcdMemberAlarm{MemberId: id, Alarm: machine.EtcdMemberAlarm_NOSPACE})
	}
	return all
}

// waitForEtcdLeader blocks until this node's etcd has a leader or the call ends.
func (ms *machineServer) waitForEtcdLeader(ctx context.Context, method string) (*etcdCluster, error) {
	e, _, err := ms.waitForOwnEtcd(ctx, method)
	for err == nil && !ms.node.env.Clusters.hasQuorum(e) {
		if !ms.node.sleep(ctx, retryInterval) {
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
	return e, err
}

func (ms *machineServer) EtcdDefragment(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdDefragmentResponse, error) {
	_, m, err := ms.waitForOwnEtcd(ctx, "etcd defragment")
	if err != nil {
		return nil, err
	}
	if err := ms.node.sleepOrErr(ctx, defragmentTime); err != nil {
		return nil, status.FromContextError(err).Err()
	}
	ms.node.env.Clusters.withLock(func() { m.dbSize = databaseInUse })
	return &machine.EtcdDefragmentResponse{Messages: []*machine.EtcdDefragment{{}}}, nil
}

// EtcdRecover implements machine.MachineServiceServer. It stores an uploaded snapshot for Bootstrap.
func (ms *machineServer) EtcdRecover(in grpc.ClientStreamingServer[common.Data, machine.EtcdRecoverResponse]) error {
	if ms.node.diskWithPartition(ephemeralLabel) == nil {
		return status.Error(codes.FailedPrecondition, "etcd service is not ready for recovery yet")
	}
	if !ms.node.isControlPlane() {
		return controlPlaneOnlyError("etcd recover")
	}
	var data []byte
	for {
		part, err := in.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		data = append(data, part.GetBytes()...)
	}
	if err := ms.node.writeFile(ephemeralLabel, snapshotFile, data); err != nil {
		return fmt.Errorf("error writing snapshot: %w", err)
	}
	return in.SendAndClose(&machine.EtcdRecoverResponse{Messages: []*machine.EtcdRecover{{}}})
}
