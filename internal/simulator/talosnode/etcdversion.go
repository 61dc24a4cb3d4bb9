package talosnode

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// etcd's data has a storage version that older releases cannot read. The version rises when the last member is upgraded.
// Lowering it requires enabling a downgrade first (go.etcd.io/etcd server/etcdserver/version).

// etcdMinor returns the etcd 3.x minor that this Talos version uses by default.
func (n *node) etcdMinor() int {
	switch m := minorVersion(n.bootInfo.Version); {
	case m >= 14:
		return 7
	case m >= 11:
		return 6
	}
	return 5
}

func (n *node) etcdVersion() string {
	return map[int]string{5: "3.5.21", 6: "3.6.12", 7: "3.7.0"}[n.etcdMinor()]
}

// storageVersion returns the version of the data format, or "" for etcd 3.5, which does not report it.
func (e *etcdCluster) storageVersion() string {
	if e.storageMinor < 6 {
		return ""
	}
	return fmt.Sprintf("3.%d.0", e.storageMinor)
}

// updateStorageVersion raises the storage version to the lowest member version, or completes a downgrade.
func (e *etcdCluster) updateStorageVersion() {
	lowest, highest := 99, 0
	for _, m := range e.members {
		lowest, highest = min(lowest, m.minor), max(highest, m.minor)
	}
	switch {
	case e.downgradeTarget != 0 && highest <= e.downgradeTarget:
		e.downgradeTarget = 0 // the downgrade is complete
	case e.downgradeTarget == 0 && lowest > e.storageMinor && lowest < 99:
		e.storageMinor = lowest
	}
}

// waitUntilRunnable waits until this node's etcd accepts its flags and can read the data. Talos keeps restarting it meanwhile.
func (s *etcdService) waitUntilRunnable(ctx context.Context, e *etcdCluster) bool {
	n := s.node
	for logged := false; ; logged = true {
		var binaryTooOld bool
		n.env.Clusters.withLock(func() { binaryTooOld = e.storageMinor > n.etcdMinor() })
		switch flag := s.unknownFlag(); {
		case !binaryTooOld && flag == "":
			return true
		case !logged && flag != "":
			n.log("etcd", "flag provided but not defined: -%s", flag)
		case !logged:
			n.log("etcd", "invalid downgrade; server version is lower than determined cluster version")
		}
		if !n.sleep(ctx, joinRetryInterval) {
			return false
		}
	}
}

var majorMinorPattern = regexp.MustCompile(`^\d+\.\d+$`)

func (ms *machineServer) EtcdDowngradeValidate(ctx context.Context, in *machine.EtcdDowngradeValidateRequest) (*machine.EtcdDowngradeValidateResponse, error) {
	downgrade, err := ms.withValidDowngrade(ctx, "etcd downgrade validate", in.GetVersion(), func(*etcdCluster, int) {})
	if err != nil {
		return nil, err
	}
	return &machine.EtcdDowngradeValidateResponse{Messages: []*machine.EtcdDowngradeValidate{{ClusterDowngrade: downgrade}}}, nil
}

// EtcdDowngradeEnable implements machine.MachineServiceServer. The data is downgraded at once, and each member when it starts an
// older etcd.
func (ms *machineServer) EtcdDowngradeEnable(ctx context.Context, in *machine.EtcdDowngradeEnableRequest) (*machine.EtcdDowngradeEnableResponse, error) {
	downgrade, err := ms.withValidDowngrade(ctx, "etcd downgrade enable", in.GetVersion(), func(e *etcdCluster, to int) { e.storageMinor, e.downgradeTarget = to, to })
	if err != nil {
		return nil, err
	}
	return &machine.EtcdDowngradeEnableResponse{Messages: []*machine.EtcdDowngradeEnable{{ClusterDowngrade: downgrade}}}, nil
}

func (ms *machineServer) EtcdDowngradeCancel(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdDowngradeCancelResponse, error) {
	e, _, err := ms.waitForOwnEtcd(ctx, "etcd downgrade cancel")
	if err != nil {
		return nil, err
	}
	downgrade := &machine.EtcdClusterDowngrade{}
	ms.node.env.Clusters.withLock(func() {
		e.downgradeTarget = 0
		e.updateStorageVersion()
		downgrade.ClusterVersion = fmt.Sprintf("3.%d", e.storageMinor)
	})
	return &machine.EtcdDowngradeCancelResponse{Messages: []*machine.EtcdDowngradeCancel{{ClusterDowngrade: downgrade}}}, nil
}

// withValidDowngrade calls do if etcd can be downgraded to version, which must be one minor lower.
func (ms *machineServer) withValidDowngrade(ctx context.Context, method, version string, do func(*etcdCluster, int)) (*machine.EtcdClusterDowngrade, error) {
	if !ms.node.isControlPlane() {
		return nil, controlPlaneOnlyError(method)
	}
	if !majorMinorPattern.MatchString(version) {
		return nil, status.Error(codes.InvalidArgument, "version should be in MAJOR.MINOR format")
	}
	e, _, err := ms.waitForOwnEtcd(ctx, method)
	if err != nil {
		return nil, err
	}

	downgrade := &machine.EtcdClusterDowngrade{}
	ms.node.env.Clusters.withLock(func() {
		downgrade.ClusterVersion = fmt.Sprintf("3.%d", e.storageMinor)
		switch {
		case e.downgradeTarget != 0:
			err = errors.New("etcdserver: cluster has a downgrade job in progress")
		case version != fmt.Sprintf("3.%d", e.storageMinor-1):
			err = errors.New("etcdserver: invalid downgrade target version")
		default:
			do(e, e.storageMinor-1)
		}
	})
	return downgrade, err
}
