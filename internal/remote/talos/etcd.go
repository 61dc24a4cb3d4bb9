package talos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"strconv"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

type EtcdMember struct {
	ID       uint64
	Hostname string // empty for a learner that has just joined
	Learner  bool
	Address  string // host of its etcd, and so of its Talos API; empty when Hostname is
}

// EtcdMembers lists the members of etcd as this control plane sees them. Before bootstrap the call hangs until ctx ends, so give
// it a deadline.
func (n *Node) EtcdMembers(ctx context.Context) ([]EtcdMember, error) {
	resp, err := n.c.EtcdMemberList(ctx, &machine.EtcdMemberListRequest{QueryLocal: true})
	if err != nil {
		return nil, n.wrapError("etcd members", err)
	}
	var out []EtcdMember
	for _, m := range resp.GetMessages() {
		for _, e := range m.GetMembers() {
			m := EtcdMember{ID: e.GetId(), Hostname: e.GetHostname(), Learner: e.GetIsLearner()}
			for _, rawURL := range append(e.GetClientUrls(), e.GetPeerUrls()...) {
				if u, err := url.Parse(rawURL); err == nil && m.Address == "" {
					m.Address = u.Hostname()
				}
			}
			out = append(out, m)
		}
	}
	return out, nil
}

// EtcdStatus is the status of a control plane's own etcd member.
type EtcdStatus struct {
	ID             uint64
	Leader         uint64 // 0: none is known
	Learner        bool
	Problems       []string    // "etcdserver: no leader"
	Alarms         []EtcdAlarm // of all members, as known to this one
	Term           uint64      // Raft term; changes with each election
	Index          uint64      // Raft index of the last known entry
	Applied        uint64      // Raft index of the last applied entry
	Size           int64       // database file size in bytes
	InUse          int64       // bytes that hold data
	Version        string      // of etcd: 3.6.12
	StorageVersion string      // version of the data format: 3.6.0
}

// EtcdAlarm is an alarm of an etcd member: NOSPACE, after which etcd accepts no writes, or CORRUPT.
type EtcdAlarm struct {
	Member uint64
	Kind   string
}

// alarmPattern matches an alarm in etcd's status. Parsing it avoids a second call, which would need a leader. Source: etcd
// server/etcdserver/api/v3rpc/maintenance.go.
var alarmPattern = regexp.MustCompile(`^memberID:(\d+) +alarm:(\w+)`)

// EtcdStatus queries the node's own member, which works without a quorum. If no member runs on the node, the call hangs until ctx ends.
func (n *Node) EtcdStatus(ctx context.Context) (EtcdStatus, error) {
	resp, err := n.c.EtcdStatus(ctx)
	if err != nil {
		return EtcdStatus{}, n.wrapError("etcd status", err)
	}
	for _, m := range resp.GetMessages() {
		s := m.GetMemberStatus()
		out := EtcdStatus{
			ID: s.GetMemberId(), Leader: s.GetLeader(), Learner: s.GetIsLearner(), Term: s.GetRaftTerm(), Index: s.GetRaftIndex(),
			Applied: s.GetRaftAppliedIndex(), Size: s.GetDbSize(), InUse: s.GetDbSizeInUse(), Version: s.GetProtocolVersion(), StorageVersion: s.GetStorageVersion(),
		}
		for _, text := range s.GetErrors() {
			if found := alarmPattern.FindStringSubmatch(text); found != nil {
				id, _ := strconv.ParseUint(found[1], 10, 64)
				out.Alarms = append(out.Alarms, EtcdAlarm{id, found[2]})
				continue
			}
			out.Problems = append(out.Problems, text)
		}
		return out, nil
	}
	return EtcdStatus{}, n.wrapError("etcd status", fmt.Errorf("the response is empty"))
}

// ForfeitEtcdLeadership hands leadership to another member and returns its name, or "" if this member was not the leader. If a
// member is down, the call hangs until ctx ends.
func (n *Node) ForfeitEtcdLeadership(ctx context.Context) (newLeader string, err error) {
	resp, err := n.c.EtcdForfeitLeadership(ctx, &machine.EtcdForfeitLeadershipRequest{})
	if err != nil {
		return "", n.wrapError("transfer etcd leadership", err)
	}
	for _, m := range resp.GetMessages() {
		newLeader = m.GetMember()
	}
	return newLeader, nil
}

// RemoveEtcdMember removes a member from etcd. The member's data becomes useless.
func (n *Node) RemoveEtcdMember(ctx context.Context, id uint64) error {
	return n.wrapError("remove an etcd member", n.c.EtcdRemoveMemberByID(ctx, &machine.EtcdRemoveMemberByIDRequest{MemberId: id}))
}

// DefragmentEtcd frees the unused space in the database of the node's own member. The member does not answer meanwhile.
func (n *Node) DefragmentEtcd(ctx context.Context) error {
	_, err := n.c.EtcdDefragment(ctx)
	return n.wrapError("defragment etcd", err)
}

// WipeEtcd deletes the node's etcd data and reboots it, so that it joins again. Unless etcd has its own partition, this wipes
// all of EPHEMERAL.
func (n *Node) WipeEtcd(ctx context.Context) error {
	const action = "delete etcd data"
	label := constants.EphemeralPartitionLabel
	hasPartition, err := n.hasEtcdPartition(ctx)
	if err != nil {
		return n.wrapError(action, err)
	}
	if hasPartition {
		label = constants.EtcdDataVolumeID
	}
	return n.sendReset(ctx, action, &machine.ResetRequest{Reboot: true, SystemPartitionsToWipe: []*machine.ResetPartitionSpec{{Label: label, Wipe: true}}})
}

func (n *Node) hasEtcdPartition(ctx context.Context) (bool, error) {
	volume, err := safe.StateGetByID[*block.VolumeStatus](ctx, n.c.COSI, constants.EtcdDataVolumeID)
	if state.IsNotFoundError(err) || status.Code(findStatusError(err)) == codes.PermissionDenied { // older versions do not know the type
		return false, nil
	}
	return err == nil && volume.TypedSpec().Location != "", err
}

// DisarmEtcdAlarms clears the alarms of all members. An alarm returns if its cause remains.
func (n *Node) DisarmEtcdAlarms(ctx context.Context) error {
	_, err := n.c.EtcdAlarmDisarm(ctx)
	return n.wrapError("disarm etcd alarms", err)
}

// ErrEtcdNotStarted is returned by a booting control plane, whose API answers before it starts etcd.
var ErrEtcdNotStarted = errors.New("etcd is not started yet")

// EtcdService returns the state of the node's etcd service and whether it has data. It uses only calls that never hang.
func (n *Node) EtcdService(ctx context.Context) (Service, error) {
	services, err := n.Services(ctx)
	if err != nil {
		return Service{}, err
	}
	for _, s := range services {
		if s.ID == "etcd" {
			s.HasData, err = n.hasEtcdData(ctx, s)
			return s, err
		}
	}
	return Service{}, fleet.Errorf(fleet.Unavailable, "node %s: %w", n.Address, ErrEtcdNotStarted)
}

// hasEtcdData checks etcd's data directory, as Talos does before a bootstrap. The service state is no guide: it is Failed, for
// example, after waiting half an hour to join.
func (n *Node) hasEtcdData(ctx context.Context, s Service) (bool, error) {
	const action = "etcd data"
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	files, err := n.c.LS(ctx, &machine.ListRequest{Root: constants.EtcdDataPath})
	for err == nil {
		var f *machine.FileInfo
		if f, err = files.Recv(); err == nil && f.GetRelativeName() != "." {
			return true, nil
		}
	}
	if !errors.Is(err, io.EOF) && !IsRejectedByNode(err) { // the directory does not exist before the first start
		return false, n.wrapError(action, err)
	}
	if !s.IsDown() || s.IsCrashLooping() {
		return false, nil
	}

	hasPartition, err := n.hasEtcdPartition(ctx) // the partition is mounted only while the service starts or runs
	if hasPartition {
		err = fmt.Errorf("etcd is %s, and its partition is not mounted: its contents are unknown until a reboot", s.State)
	}
	return false, n.wrapError(action, err)
}
